//! What the machine keeps is bounded (G6): each limit is reached, and then passed by one.

use std::assert_matches;

use millet_core::{
    limits,
    model::{Change, SessionState},
};

use super::*;

/// Session `n` of node `n`, straight into the table: a command would search all worker ids each time.
fn open(sessions: &mut Sessions, n: usize) -> Session {
    let open = Open { incarnation: n as u128, attempt: 1, node: node(n as u64, Vec::new()), ttl_ms: TTL };
    sessions.open(SessionId(n as u64), open, 0, None).clone()
}

#[test]
fn g6_a_session_beyond_the_limit_is_refused() {
    let mut rig = Rig::new();
    for n in 1..limits::SESSIONS {
        open(&mut rig.machine.state.head.sessions, 100 + n);
    }
    let last = rig.open(1, realm());
    assert_eq!(rig.machine.oldest_session(), Some(last));
    let more = Open { incarnation: 2, attempt: 1, node: node(2, realm()), ttl_ms: TTL };
    assert_matches!(rig.open_as(more), Reply::Refused(why) if why.contains("the limit"));
}

#[test]
fn g6_of_processes_that_have_ended_the_oldest_is_forgotten() {
    let mut sessions = Sessions::default();
    for n in 0..=limits::ENDED_INCARNATIONS {
        let id = open(&mut sessions, n).id;
        sessions.end(id);
    }
    assert_eq!([0, 1].map(|n| sessions.attempt(n).is_some()), [false, true]);
}

#[test]
fn r27_the_wait_doubles_with_each_young_death_for_as_many_nodes_as_are_remembered() {
    let mut sessions = Sessions::default();
    for n in 0..=limits::YOUNG_NODES {
        let mut session = open(&mut sessions, n);
        session.state = SessionState::Alive;
        (0..3).for_each(|_| sessions.note_expiry(&session, 0));
    }
    let waiting = |now_ms| (0..2_000).filter(|n| sessions.must_wait(NodeId(*n), now_ms)).count();
    assert_eq!((waiting(9_999), waiting(10_000)), (limits::YOUNG_NODES, 0));
}

#[test]
fn r17_a_watcher_that_is_further_back_than_events_are_kept_is_told_so() {
    let mut recent = Recent::default();
    for (revision, changes) in [(1, 1), (2, limits::WATCH_EVENTS - 1), (3, 1)] {
        let changes = vec![Change::Ended(SessionId(1)); changes];
        recent.push_event(Arc::new(WatchEvent { revision: Revision(revision), changes }));
    }
    let knows =
        |from| (recent.events_since(from).is_some(), recent.ended_between(from, Revision(3)).is_some());
    assert_eq!([0, 1].map(Revision).map(knows), [(false, false), (true, true)]);
}

#[test]
fn g6_a_snapshot_that_claims_a_head_of_over_a_gibibyte_is_not_read() {
    for (bytes, too_long) in [(1u32 << 30, false), ((1 << 30) + 1, true)] {
        let start = [&b"MLtM"[..], &[FORMAT], &bytes.to_le_bytes()].concat();
        let error = Machine::read_from(&mut &start[..]).unwrap_err().to_string();
        assert_eq!(error.contains("a head of"), too_long, "{error}");
    }
}

/// The first write to a page after a snapshot copies that page.
#[test]
fn lease_rows_are_spread_over_1024_pages() {
    assert_eq!([0, 255].map(|byte| LeaseKey([byte; 16]).page()), [0, 1023]);
}
