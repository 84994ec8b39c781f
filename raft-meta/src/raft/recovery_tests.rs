//! What a start makes of vote, log and snapshot (S2, S5).

use std::{path::Path, sync::Arc};

use millet_testkit::{Cut, SimDisk, StdThreads};
use openraft::{
    BasicNode, Membership,
    storage::{RaftLogReader as _, RaftLogStorage as _, RaftLogStorageExt as _},
};

use super::{
    SnapshotFiles, Snapshots,
    log::Log,
    machine::to_apply,
    recovery::settle,
    types::{Entry, LeaderId, LogId, Payload, Vote},
};
use crate::{
    engine::{self, EngineKind},
    group::GroupMachine as _,
    log::{GroupId, Wal, WalOptions},
    state::StateGroup,
};

const GROUP: GroupId = GroupId(1);

fn id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: 1 }, index }
}

fn wal(disk: &SimDisk, start: u64) -> Wal {
    let small = WalOptions {
        first_segment_bytes: 1 << 16,
        segment_bytes: 1 << 16,
        prepare_ahead: false,
        ..WalOptions::new(start)
    };
    Wal::open(Arc::new(disk.clone()), &StdThreads, Path::new("/log"), small).unwrap()
}

#[tokio::test]
async fn s2_a_log_follows_a_copy_and_keeps_all_that_agrees_with_it() {
    let own = Vote { committed: true, ..Vote::new(3, 1) };
    // The log has the entries 0 to 5 of term 2.
    for (copy, vote, purged, last) in [
        (id(2, 3), own, None, id(2, 5)),
        (id(2, 5), own, None, id(2, 5)),
        (id(2, 9), own, Some(id(2, 9)), id(2, 9)),
        (id(3, 3), own, Some(id(3, 3)), id(3, 3)),
        (id(4, 9), Vote::new(4, 1), Some(id(4, 9)), id(4, 9)),
    ] {
        let disk = SimDisk::new();
        let mut log = Log::open(Arc::new(wal(&disk, 1)), GROUP).unwrap();
        log.save_vote(&own).await.unwrap();
        let entries = Vec::from_iter((0..=5).map(|n| Entry { log_id: id(2, n), payload: Payload::Blank }));
        log.blocking_append(entries).await.unwrap();
        log.follow(copy).await.unwrap();
        let disk = disk.fork();
        disk.power_cut(Cut::DropUnsynced);
        let mut log = Log::open(Arc::new(wal(&disk, 2)), GROUP).unwrap();
        let state = log.get_log_state().await.unwrap();
        assert_eq!((state.last_purged_log_id, state.last_log_id), (purged, Some(last)), "{copy}");
        assert_eq!(log.read_vote().await.unwrap(), Some(vote), "{copy}");
    }
}

#[test]
fn s5_a_start_does_without_a_file_only_at_the_level_and_with_a_peer() {
    for (has_level, voters, has_file) in [(false, 3_u64, true), (true, 1, true), (true, 3, false)] {
        let disk = SimDisk::new();
        let engine = engine::open(EngineKind::Redb, Arc::new(disk.clone()), Path::new("/state"), 1 << 20);
        let mut state = StateGroup::open(engine.unwrap()).unwrap();
        let nodes = std::collections::BTreeMap::from_iter((1..=3_u64).map(|n| (n, BasicNode::default())));
        let members = Membership::<u64, BasicNode>::new(vec![(1..=voters).collect()], nodes).unwrap();
        let entry = Entry { log_id: id(1, 0), payload: Payload::Membership(members) };
        state.apply(vec![to_apply(entry).unwrap()]).unwrap();
        let files = SnapshotFiles::open(Arc::new(disk.clone()), "/snapshots".into(), GROUP).unwrap();
        let snapshots = Snapshots::new(files, state.checkpointer(), Arc::new(StdThreads));
        if has_level {
            snapshots.allow_checkpoints();
        }
        settle(&wal(&disk, 1), GROUP, &snapshots, &mut state).unwrap();
        assert_eq!(
            (snapshots.index().unwrap(), snapshots.files.bytes() > 0),
            (1, has_file),
            "{voters} voters"
        );
    }
}
