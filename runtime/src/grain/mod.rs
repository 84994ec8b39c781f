//! What users write against: the [`Grain`] trait, its contexts (`create`, `ctx`, `key`, `place`) and the `exclusive`
//! wrapper. A turn can `send`, `save` early, `spawn` work, and set a `timer` or a `method_timer`. Generated code calls
//! `complete`, and `ending` has the rules for that. `beside` serves stored tasks. A method can answer `later`, after a `wait`.

pub mod beside;
mod complete;
pub(crate) mod create;
pub(crate) mod ctx;
pub(crate) mod ending;
pub(crate) mod exclusive;
mod key;
pub(crate) mod later;
pub(crate) mod method_timer;
pub(crate) mod place;
mod save;
pub(crate) mod send;
mod spawn;
pub(crate) mod timer;
mod upgrade;
pub(crate) mod wait;

use std::future::Future;

use crate::{
    Create, Ctx, PackedMemory,
    activation::{
        indexes::DeclaredIndex,
        options::{EndReason, GrainOptions},
    },
    calling::Hosted,
    state::persistent::Persist,
};

/// Runs messages on a grain. Generated as `impl<G: PlayerGrain> Dispatch<G> for Player`, which the
/// orphan rule allows because the marker type is local.
///
/// By hand, write both methods as `async fn`: only a panic of the returned future is caught.
pub trait Dispatch<G: Grain>: Hosted {
    /// An exclusive turn. Generated: `let r = g.add_gold(ctx, args).await; ctx.complete(g, reply, r).await`.
    fn write(g: &mut G, ctx: &Ctx<G>, msg: Self::Msg) -> impl Future<Output = ()> + Send;
    /// A shared turn. Generated: `let r = g.gold(ctx, args).await; ctx.complete_shared(reply, r).await`.
    fn read(g: &G, ctx: &Ctx<G>, msg: Self::Msg) -> impl Future<Output = ()> + Send;
}

/// A grain type: the state of one grain, and how it starts and ends. Its methods are in the generated trait of its
/// service.
///
/// Grains are `Send + Sync`: `&self` turns overlap on one task. Wrap a field that is not `Sync`
/// (`RefCell`, a SQLite connection) in [`crate::Exclusive`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a grain",
    label = "implement `Grain` for it",
    note = "a grain is `Send + Sync + 'static`; wrap a field that is not `Sync` in `millet::Exclusive`"
)]
pub trait Grain: Sized + Send + Sync + 'static {
    /// The generated marker type of the one service this grain answers to.
    type Service: Dispatch<Self>;

    /// Whether a grain takes its memory along when it moves. [`migrates!`](crate::migrates) writes this and both hooks.
    const MIGRATES: bool = false;

    /// Makes the wrong one of `int_key` and `text_key` a build error. Only the derive sets it: a released program may
    /// have such a call in a branch that never runs.
    #[doc(hidden)]
    const CHECKS_KEY_KIND: bool = false;

    /// Its `#[index]` attributes. Only the derive sets it.
    #[doc(hidden)]
    const INDEXES: &'static [DeclaredIndex] = &[];

    /// Ownership, placement, bounds. Called once, when the type is registered.
    fn options() -> GrainOptions {
        GrainOptions::default()
    }

    /// Makes the grain, before its state is loaded: declare states with `c.state("name")`, take
    /// resources with `c.resource()`.
    fn create(c: &mut Create<'_, Self>) -> Self;

    /// Visits every [`crate::Persistent`] field. Write `millet::states!(profile, inventory);` in the impl.
    fn persist(&mut self, _p: &mut Persist<'_>) {}

    /// Runs once after the state is loaded, before the first turn. An error goes to every waiting
    /// caller as `ActivateFailed`, and the next try waits (1 s, doubling up to 30 s).
    fn activate(&mut self, ctx: &Ctx<Self>) -> impl Future<Output = Result<(), String>> + Send {
        ctx.any.act.host.note_empty_activate();
        async { Ok(()) }
    }

    /// Runs before an orderly end, not after a panic or a lost lease. Its changes to states are saved. After a
    /// minute it is dropped, and the activation ends as after a panic.
    fn deactivate(&mut self, _ctx: &Ctx<Self>, _why: EndReason) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Packs the fields that go along, after `deactivate`. After an error or a panic the grain moves without them.
    fn pack_memory(&mut self, _memory: &mut PackedMemory) -> Result<(), String> {
        Ok(())
    }

    /// Unpacks them on the new node, before `activate`. After an error or a panic the grain is made anew without them.
    fn unpack_memory(&mut self, _memory: &PackedMemory) -> Result<(), String> {
        Ok(())
    }
}
