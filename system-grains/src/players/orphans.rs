//! The gateways of rooms whose activation has ended on this node.
//!
//! A gateway attaches again when a room's shard moves (E12). It cannot see that an activation has failed while the shard
//! stayed. The next activation then runs in this same process, and finds its gateways here.

use std::{collections::BTreeMap, mem};

use millet_core::SessionId;
use millet_edge::protocol::StreamName;
use parking_lot::Mutex;

/// At least so many rooms are remembered, and twice as many at most. Gateways find the others within five minutes.
const ROOMS: usize = 8192;

/// The newer entries, then the older ones.
#[derive(Default)]
pub(crate) struct Orphans(Mutex<[BTreeMap<StreamName, Vec<SessionId>>; 2]>);

impl Orphans {
    pub(crate) fn leave(&self, room: StreamName, gateways: Vec<SessionId>) {
        if gateways.is_empty() {
            return;
        }
        let [newer, older] = &mut *self.0.lock();
        if newer.len() == ROOMS {
            *older = mem::take(newer);
        }
        newer.insert(room, gateways);
    }

    pub(crate) fn take(&self, room: &StreamName) -> Vec<SessionId> {
        self.0.lock().iter_mut().filter_map(|rooms| rooms.remove(room)).flatten().collect()
    }
}
