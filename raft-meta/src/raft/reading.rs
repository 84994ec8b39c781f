//! Reads a running group's committed log for an archive.

use std::{io, sync::Arc};

use bytes::Bytes;
use millet_core::Clock;

use super::{
    codec,
    handle::Group,
    holds::Mark,
    types::{Blob, Payload},
};
use crate::log::{GroupId, LogStore};

/// One read ends after so many bytes, or entries.
const READ_BYTES: u64 = 8 << 20;
const READ_ENTRIES: u64 = 50_000;

impl Group {
    /// Keeps the entries behind `after` for `reader`, within a bound (A1).
    pub(crate) fn hold(&self, reader: u64, after: u64, clock: &Arc<dyn Clock>) {
        let clock = self.compaction.clock.get_or_init(|| Arc::clone(clock));
        self.compaction.holds.lock().hold(reader, after, clock.wall_ms());
    }

    /// When the entries behind `after` were applied, up to `last`.
    pub(crate) fn marks(&self, after: u64, last: u64, now_ms: u64) -> Vec<Mark> {
        self.compaction.holds.lock().marks(after, last, now_ms)
    }

    /// The commands of the first entries behind `after`, up to the applied entry `last`. An entry without a command is
    /// empty. `None` if the log no longer has them.
    pub(crate) async fn commands(&self, after: u64, last: u64) -> io::Result<Option<Vec<Bytes>>> {
        if last <= after {
            return Ok(Some(Vec::new()));
        }
        let log = self.compaction.log.upgrade().ok_or_else(|| io::Error::other("this member is stopping"))?;
        let group = self.compaction.group;
        self.compaction.snapshots.on_thread(move |_| read(&*log, group, after, last)).await
    }
}

fn read(log: &dyn LogStore, group: GroupId, after: u64, last: u64) -> io::Result<Option<Vec<Bytes>>> {
    let (first, mut count) = (after + 1, (last - after).min(READ_ENTRIES));
    while count > 1 && log.bytes(group, first..first + count) > READ_BYTES {
        count -= count.div_ceil(4);
    }
    let entries = log.read(group, first..first + count)?;
    if entries.first().is_none_or(|entry| entry.index != first) {
        return Ok(None);
    }
    let command = |entry| {
        Ok(match codec::entry(entry)?.payload {
            Payload::Normal(Blob(command)) => command,
            Payload::Blank | Payload::Membership(_) => Bytes::new(),
        })
    };
    entries.iter().map(command).collect::<io::Result<_>>().map(Some)
}
