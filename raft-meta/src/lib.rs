//! The replicated metadata store: the Raft adapter, the service that members run and the client that nodes use.
//! What a member decides and keeps is in `store/`, a crate of its own. Neither knows anything of grains' code.
//!
//! - `addresses`: where members and nodes are now.
//! - `headers`, `status`: what `service` sends and `client` reads, beside the wire types.
//! - `raft`: the only place that names openraft.
//! - `backup`: copies of everything, and clusters that begin from one.
//! - `member`, `service`, `client`: what runs a member, what it serves, how nodes ask.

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
mod status;
mod timing;

use std::{net::SocketAddr, sync::Arc};

use tonic::transport::Channel;

pub use addresses::{AddressBook, Process};
#[cfg(feature = "member")]
pub use member::{
    Holders, LeaseCount, LeaseCounts, Member, MemberError, MemberOptions, MemberSummary, PinnedShards,
};
pub use millet_store::{
    engine::{self, EngineKind},
    group, history, identity, leader, log, machine, meta_group, state,
};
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

    /// The same for whoever looks addresses up in `book`. Given a place, `connect` goes there and nowhere else, to
    /// whoever is known by the address.
    pub fn with_book(
        connect: impl Fn(&str, Option<SocketAddr>) -> Channel + Send + Sync + 'static,
        book: AddressBook,
    ) -> Self {
        Self { connect: Arc::new(connect), book }
    }

    /// A connection to whoever is known by this address, wherever that is now.
    pub fn channel(&self, addr: &str) -> Channel {
        (self.connect)(addr, None)
    }

    /// The same, but only if it is at this place.
    pub(crate) fn at(&self, addr: &str, place: SocketAddr) -> Channel {
        (self.connect)(addr, Some(place))
    }

    /// What is known of others' addresses.
    pub fn book(&self) -> &AddressBook {
        &self.book
    }

    /// The metadata members' addresses: as one of them has said, or as the settings name them.
    pub fn members(&self, configured: &[String]) -> Vec<String> {
        let members = self.book.members();
        if members.is_empty() {
            configured.to_vec()
        } else {
            members.iter().map(|addr| addr.to_string()).collect()
        }
    }
}
