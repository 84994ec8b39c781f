//! Where members and nodes are now, and how to open a channel to one. `world` makes the connections, and `raft-meta`
//! reports the addresses. Neither imports the other.

mod book;

use std::{net::SocketAddr, sync::Arc};

use tonic::transport::Channel;

pub use book::{AddressBook, PeerTraffic, Process};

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
    #[doc(hidden)]
    pub fn at(&self, addr: &str, place: SocketAddr) -> Channel {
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
