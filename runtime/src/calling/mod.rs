//! How a grain is called, and the traits that generated code implements.
//!
//! - The typed reference is in `refs`. Messages and results travel `erased`, and only the table of their `service` knows
//!   their types. An `address` is the part of a reference that can be stored.
//! - `any_ref` sends a `message` with its `header` through a `binding`. `slot` packs the arguments, and `origin` is what a
//!   nested call inherits.
//! - A `reply` goes to a local caller's `answer` or to a `wire_reply`, and `wait` waits for it. `hangup` says
//!   that the caller has gone.
//! - `tell` sends tells to other nodes, and `receipt` answers theirs.
//! - `detached` calls from outside a turn, `many` calls several grains at once, and `routed` finds the key in the
//!   arguments. `grains` makes references outside of any grain.
//! - `rings` finds calls that wait for each other, and `retrying` sends a call again.
//! - `stored` encodes the arguments of calls that run later, and checks the results of marked methods.
//!
//! For each service `stub-gen` emits a marker type (`Service` + `Hosted`), a zero-size type for each method (`Method`),
//! the trait that users implement, a message enum, a typed reference (`From<GrainRef<S>>`), and
//! `impl<G: PlayerGrain> Dispatch<G> for Player`. Generated code is minimal and calls ordinary functions.

pub(crate) mod address;
mod answer;
pub(crate) mod any_ref;
pub(crate) mod binding;
pub(crate) mod detached;
pub(crate) mod erased;
pub(crate) mod grains;
pub(crate) mod hangup;
pub(crate) mod header;
pub(crate) mod many;
pub(crate) mod message;
pub(crate) mod origin;
pub(crate) mod receipt;
pub(crate) mod refs;
pub(crate) mod reply;
mod retrying;
pub(crate) mod rings;
pub(crate) mod routed;
pub(crate) mod service;
#[doc(hidden)]
pub mod slot;
pub(crate) mod stored;
pub(crate) mod tell;
pub(crate) mod wait;
pub(crate) mod wire_reply;

use bytes::Bytes;
use millet_core::{ErrorKind, Method, MethodId, MethodInfo, PlatformError, Service, marks::Fingerprint};
use reply::Reply;
use wire_reply::WireReply;

use crate::GrainRef;

/// A service that this process can host: its mailbox carries `Msg`, a plain enum with one variant per
/// method, each holding the arguments and a [`Reply`]. Arguments above 128 bytes are boxed.
pub trait Hosted: Service {
    /// The message enum.
    type Msg: Send + 'static;
    /// The typed reference.
    type Ref: From<GrainRef<Self>> + Clone + Send + Sync + 'static;
    /// The types of a Rust-first interface's methods, in the order of [`Service::METHODS`].
    #[doc(hidden)]
    const SIGNATURES: &'static [millet_codec::manifest::signature::Signature] = &[];
    /// Each method with `#[once(argument)]`, and that argument as a manifest names it.
    #[doc(hidden)]
    const ONCE_BY: &'static [(&'static str, &'static str)] = &[];

    /// Builds a message from wire form. On failure the reply handle comes back beside the error, so
    /// that the caller gets an answer.
    fn decode(method: MethodId, args: Bytes, reply: WireReply) -> Result<Self::Msg, (ErrorKind, WireReply)>;
    /// Which method a message calls.
    fn info(msg: &Self::Msg) -> &'static MethodInfo;
    /// Puts a message back into wire form, for a grain that is elsewhere.
    ///
    /// # Errors
    /// `TooLarge`, as for any call.
    fn encode(msg: Self::Msg) -> Result<(MethodId, Bytes), ErrorKind>;
    /// Answers a message that will not run.
    fn reject(msg: Self::Msg, error: PlatformError);
    /// What the arguments of a `#[once]` method say of its request.
    fn fingerprint(method: MethodId, _args: Bytes) -> Result<Fingerprint, ErrorKind> {
        Err(ErrorKind::NoSuchMethod { method: format!("{}.#{:08x}", Self::NAME, method.0) })
    }
}

/// Arguments and reply of a call, or the message if it is of another method.
pub type Unwrapped<M> = Result<(<M as Method>::Args, Reply<M>), <<M as Method>::Service as Hosted>::Msg>;

/// A method of a hosted service: how its message is put together and taken apart again.
pub trait HostedMethod: Method<Service: Hosted> {
    /// Wraps arguments and reply into the message enum.
    fn into_msg(args: Self::Args, reply: Reply<Self>) -> <Self::Service as Hosted>::Msg;
    /// Takes back what `into_msg` wrapped (for a resend elsewhere); the message itself if it is of
    /// another method.
    fn from_msg(msg: <Self::Service as Hosted>::Msg) -> Unwrapped<Self>;
}
