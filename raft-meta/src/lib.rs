//! The replicated metadata store: the Raft adapter, the service that members run and the client that nodes use. The
//! state machines and their storage are in `store/`, a separate crate. Neither crate knows grains' code.
//!
//! - `addresses`: the current socket addresses of members and nodes.
//! - `headers`, `status`: definitions that `service` and `client` share, beside the wire types.
//! - `raft`: the only module that names openraft.
//! - `backup`: verifies backups, and recovers a cluster.
//! - `stall`: detects that a change of members makes no progress.
//! - `member`, `service`, `client`: a member's life cycle, its gRPC services, and the nodes' clients.

#![cfg_attr(not(feature = "member"), allow(dead_code, reason = "the whole crate uses it"))]

mod addresses;
#[cfg(feature = "member")]
pub mod backup;
#[cfg(feature = "member")]
pub mod client;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(feature = "member")]
mod headers;
#[cfg(feature = "member")]
mod member;
#[doc(hidden)]
pub mod opaque;
#[cfg(feature = "member")]
mod raft;
#[cfg(feature = "member")]
mod service;
#[cfg(feature = "member")]
#[doc(hidden)]
pub mod stall;
#[cfg(feature = "member")]
mod status;
mod timing;

use std::{net::SocketAddr, sync::Arc};

use tonic::transport::Channel;

pub use addresses::{AddressBook, Process};
#[cfg(feature = "member")]
pub use member::{
    Holders, LeaseCount, LeaseCounts, Member, MemberError, MemberOptions, MemberSummary, PinnedShards,
    StateUsage,
};
pub use millet_store::{
    engine::{self, EngineKind},
    group, history, identity, leader, log, machine, meta_group, state,
};
#[cfg(feature = "member")]
pub use raft::GroupSize;
#[cfg(feature = "member")]
pub use service::Services;
pub use timing::Timing;

type Connect = dyn Fn(&str, Option<SocketAddr>) -> Channel + Send + Sync;

/// Makes connections to members and nodes, and knows where they are now.
#[derive(Clone)]
pub struct Dial {
    connect: Arc<Connect>,
    book: AddressBook,
}

impl Dial {
    /// `connect` makes a connection to an address, `host:port`, lazily and with the caller's transport settings
    /// (`tcp_nodelay` among them). Called within the runtime that will carry it.
    pub fn new(connect: impl Fn(&str) -> Channel + Send + Sync + 'static) -> Self {
        Self::with_book(
            move |addr, at| at.map_or_else(|| connect(addr), |at| connect(&at.to_string())),
            AddressBook::default(),
        )
    }

    /// Like [`Dial::new`], for a `connect` that looks names up in `book`. Given a socket address, `connect` must dial
    /// only that address, and expect the named process there.
    pub fn with_book(
        connect: impl Fn(&str, Option<SocketAddr>) -> Channel + Send + Sync + 'static,
        book: AddressBook,
    ) -> Self {
        Self { connect: Arc::new(connect), book }
    }

    /// A connection to the process with this stable name, at its current socket address.
    pub fn channel(&self, addr: &str) -> Channel {
        (self.connect)(addr, None)
    }

    /// A connection to the process with this stable name, at this socket address only.
    pub(crate) fn at(&self, addr: &str, place: SocketAddr) -> Channel {
        (self.connect)(addr, Some(place))
    }

    /// The known addresses of other processes.
    pub fn book(&self) -> &AddressBook {
        &self.book
    }

    /// The metadata members' addresses as a member has reported them, or else the configured ones.
    pub fn members(&self, configured: &[String]) -> Vec<String> {
        let members = self.book.members();
        if members.is_empty() {
            configured.to_vec()
        } else {
            members.iter().map(|addr| addr.to_string()).collect()
        }
    }
}
