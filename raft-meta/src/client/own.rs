//! The way to a member. A node that is a member itself calls its own services directly, without HTTP/2 and a socket.

use std::sync::Arc;

use futures::stream::BoxStream;
use millet_proto::wire::{self, meta_server::Meta, state_server::State};
use tonic::{Status, transport::Channel};

/// The member in a client's own process.
#[doc(hidden)]
pub struct OwnMember {
    /// Its advertised address.
    pub(crate) addr: String,
    pub(crate) meta: Box<dyn Meta<WatchStream = BoxStream<'static, Result<wire::WatchResponse, Status>>>>,
    pub(crate) state: Box<dyn State>,
}

/// How one attempt reaches its member.
#[derive(Clone)]
pub(super) struct Way {
    /// It connects when it is first used.
    pub(super) channel: Channel,
    /// Set if the member is in this process.
    pub(super) own: Option<Arc<OwnMember>>,
}

/// Calls a method of the own member's service if there is one, and else of the client that `$wire` makes of the channel.
macro_rules! call {
    ($way:expr, $wire:expr, $service:ident.$method:ident($request:expr)) => {
        match &$way.own {
            Some(own) => own.$service.$method(tonic::Request::new($request)).await,
            None => $wire($way.channel.clone()).$method($request).await,
        }
    };
}
pub(super) use call;
