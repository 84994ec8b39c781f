//! Connections to other members, for passing requests on.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use tonic::{Status, transport::Channel};

use crate::{
    Dial, Timing,
    client::never_connected,
    raft::connection::{Connection, now, watching},
};

/// The most connections cached. One more clears the cache.
const FORWARDS: usize = 64;
/// A connection that answers nothing for so many heartbeats is replaced. A round trip must be shorter than one.
const HEARTBEATS: u32 = 5;

/// Connections to other members by address, for passing requests on.
pub(crate) struct Forward {
    dial: Dial,
    patience: Duration,
    connections: Mutex<HashMap<String, Connection>>,
}

impl Forward {
    pub(crate) fn new(dial: Dial, timing: Timing) -> Self {
        Self { dial, patience: timing.heartbeat * HEARTBEATS, connections: Mutex::default() }
    }

    /// The connection to the member with this address.
    pub(crate) fn channel(&self, addr: &str) -> Channel {
        let mut connections = self.connections.lock();
        if let Some(connection) = connections.get_mut(addr) {
            return connection.channel(&self.dial);
        }
        if connections.len() >= FORWARDS {
            connections.clear();
        }
        connections.entry(addr.to_owned()).or_insert(Connection::new(addr.into())).channel(&self.dial)
    }

    /// Sends a request that should be answered at once. If the connection stays silent, later requests get a fresh one (N6).
    pub(crate) async fn ask<T, F>(&self, addr: &str, send: impl FnOnce(Channel) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let (request, sent) = (send(self.channel(addr)), now());
        let with_connection =
            |change: &dyn Fn(&mut Connection)| self.connections.lock().get_mut(addr).map(change);
        let replace =
            || _ = with_connection(&|connection| _ = connection.replace_if_silent(sent, &self.dial));
        let answer = watching(request, self.patience, replace).await;
        if !answer.as_ref().is_err_and(never_connected) {
            with_connection(&|connection| connection.answered(sent));
        }
        answer
    }
}
