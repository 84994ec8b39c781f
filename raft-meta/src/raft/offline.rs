//! Replays a stopped member's groups, and writes the first files of a recovered cluster (R16).

use std::{
    collections::BTreeMap,
    io::{self, Write},
    sync::mpsc,
};

use openraft::{BasicNode, Membership};

use super::{
    codec,
    files::SnapshotFiles,
    machine::to_apply,
    types::{LeaderId, LogId, StoredMembership, Vote},
};
use crate::{
    group::{Applied, GroupMachine, SnapshotSource},
    log::{Done, GroupId, LogStore},
};

/// Entries applied at once.
const STEP: u64 = 64;

/// Applies a group's snapshot and whole log to a machine. Entries that are not known to be committed are
/// included, because they may have been acknowledged.
pub(crate) fn replay<M: GroupMachine>(
    log: &dyn LogStore,
    group: GroupId,
    files: &SnapshotFiles,
    machine: &mut M,
) -> io::Result<()> {
    if let Some(file) = files.current()?.filter(|file| file.applied().index > machine.applied().index) {
        machine.restore(file.applied().clone(), file.content()?)?;
    }
    let state = log.state(group);
    let last = state.last.map(|entry| entry.index).or(state.purged.map(|(index, _)| index)).unwrap_or(0);
    loop {
        let next = machine.applied().index + 1;
        if next > last {
            return Ok(());
        }
        let kept = log.read(group, next..(last + 1).min(next + STEP))?;
        if kept.first().is_none_or(|entry| entry.index != next) {
            let why = format!(
                "group {}: entry {next} is neither in the snapshot nor in the log, which ends at {last}",
                group.0
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        let entries = kept.iter().map(|entry| to_apply(codec::entry(entry)?));
        machine.apply(entries.collect::<io::Result<_>>()?)?;
    }
}

/// Writes the content of a group's first snapshot.
pub(crate) type Content = Box<dyn FnMut(&mut dyn Write) -> io::Result<()> + Send>;

/// The initial state of a group with one voter.
pub(crate) struct Founding {
    pub(crate) group: GroupId,
    pub(crate) member: u64,
    pub(crate) addr: String,
    /// The log index of the first snapshot.
    pub(crate) index: u64,
    pub(crate) content: Content,
}

struct Beginning {
    applied: Applied,
    content: Content,
}

impl SnapshotSource for Beginning {
    fn applied(&self) -> Applied {
        self.applied.clone()
    }
    fn write_to(&mut self, to: &mut dyn Write) -> io::Result<()> {
        (self.content)(to)
    }
}

/// Writes a group's first files: a snapshot, and a log that begins after it.
pub(crate) fn found(log: &dyn LogStore, files: &SnapshotFiles, founding: Founding) -> io::Result<()> {
    let Founding { group, member, addr, index, content } = founding;
    let leader_id = LeaderId { term: 1, node_id: member };
    let index_there = index.checked_sub(1).ok_or_else(|| io::Error::other("a snapshot of entry 0"))?;
    let log_id = LogId { leader_id, index: index_there };
    let nodes = BTreeMap::from([(member, BasicNode { addr })]);
    let membership = Membership::new(vec![[member].into()], nodes).map_err(io::Error::other)?;
    let applied = Applied {
        index,
        log_id: codec::put_log_id(&log_id),
        membership: codec::put(&StoredMembership::new(Some(log_id), membership))?,
    };
    files.write(Box::new(Beginning { applied, content }))?;
    let vote = codec::put_vote(&Vote { leader_id, committed: false });
    durable(|done| log.save_vote(group, vote, done))?;
    durable(|done| log.purge(group, index, codec::put_log_id(&log_id), done))
}

fn durable(run: impl FnOnce(Done)) -> io::Result<()> {
    let (tx, rx) = mpsc::channel();
    run(Box::new(move |result| drop(tx.send(result))));
    rx.recv().map_err(|_| io::Error::other("the log's writer has stopped"))?
}
