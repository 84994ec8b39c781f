//! A grain without its Rust type.
//!
//! Everything that runs a grain is compiled once, in this crate. It holds a `Box<dyn AnyGrain>`, and a [`GrainTable`] for
//! what a type can do without a grain. `turns::erase` implements both for every [`Grain`](crate::Grain), and that is
//! about all the code that a user's crate gets for one more grain type.

use std::{any::Any, sync::Arc};

use millet_commit::fields::field::Visitor;
use millet_core::{BootTime, BoxFuture, Key};

use super::{
    Batch, any_ctx::AnyCtx, indexes::DeclaredIndex, memory::PackedMemory, options::EndReason, slots::Slot,
    source::Source,
};
use crate::calling::{message::Message, service::ServiceTable};

/// A piece of work that runs as an exclusive turn.
pub(crate) type Work = Box<dyn for<'a> FnOnce(&'a mut dyn AnyGrain, &'a AnyCtx) -> BoxFuture<'a, ()> + Send>;

/// What a timer runs.
pub(crate) type Fire =
    Box<dyn for<'a> Fn(&'a mut dyn AnyGrain, &'a AnyCtx) -> BoxFuture<'a, ()> + Send + Sync>;

/// The methods of [`Grain`](crate::Grain) and [`Dispatch`](crate::Dispatch), where they are documented. A message is one
/// of the grain's service, and its header has gone into the context.
pub(crate) trait AnyGrain: Any + Send + Sync {
    fn write<'a>(&'a mut self, ctx: &'a AnyCtx, message: Box<Message>) -> BoxFuture<'a, ()>;
    fn read<'a>(&'a self, ctx: &'a AnyCtx, message: Box<Message>) -> BoxFuture<'a, ()>;
    /// Runs turns for as long as `turns` has plain ones. One future holds each method's in turn.
    fn write_each<'a>(&'a mut self, turns: &'a mut dyn PlainTurns) -> BoxFuture<'a, ()>;
    /// The run of an exclusive turn that finds the grain idle. Its future holds the method's, which saves an allocation.
    fn run_alone(
        self: Box<Self>,
        ctx: AnyCtx,
        message: &mut Message,
        began: BootTime,
    ) -> BoxFuture<'static, ()>;
    fn persist(&mut self, see: Visitor<'_>);
    /// Whether a turn that ends now has something to save or to arm.
    fn is_dirty(&mut self) -> bool;
    fn activate<'a>(&'a mut self, ctx: &'a AnyCtx) -> BoxFuture<'a, Result<(), String>>;
    fn deactivate<'a>(&'a mut self, ctx: &'a AnyCtx, why: EndReason) -> BoxFuture<'a, ()>;
    fn pack_memory(&mut self, memory: &mut PackedMemory) -> Result<(), String>;
    fn unpack_memory(&mut self, memory: &PackedMemory) -> Result<(), String>;
}

/// Exclusive turns with nothing around them that follow one another in a run.
pub(crate) trait PlainTurns: Send {
    /// The turn that is due, and the messages that wait behind it.
    fn current(&mut self) -> (&AnyCtx, &mut Message, &mut Batch);
    /// Ends that turn, whose method has taken the message's contents. True if another plain turn is due.
    fn goes_on(&mut self, has_panicked: bool) -> bool;
}

/// A new grain, and the states that it has declared.
pub(crate) type Made = (Box<dyn AnyGrain>, Vec<Arc<Slot>>);

/// The constants and functions of a grain type.
#[derive(Clone, Copy)]
pub(crate) struct GrainTable {
    pub(crate) service: &'static ServiceTable,
    pub(crate) migrates: bool,
    pub(crate) indexes: &'static [DeclaredIndex],
    pub(crate) create: fn(&Key, &dyn Source) -> Made,
}
