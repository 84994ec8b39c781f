//! What a history tells, kept beside the tests' machine.

use std::{
    assert_matches,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use millet_core::{
    BootTime, Clock, GrainId, GrainType, Grant, Revision, SessionId, ShardId, limits,
    model::{Ownership, ShardState},
};

use super::*;
use crate::{
    group::{ApplyEntry, GroupMachine},
    machine::{
        Command, Init, MemberStep, Op, OpResult, Reply, Secret, ShardSet, Transition,
        tests::{Rig, acquire, decl, key, move_to, node, realm, release, ty},
    },
    meta_group::MetaGroup,
};

const ALL: &[Kind] = &[];

fn kinds(of: &[Kind]) -> Kinds {
    of.iter().copied().collect()
}

/// A machine whose every entry is noted, at the wall clock that its index names.
struct Noted {
    rig: Rig,
    history: History,
}

impl Noted {
    fn new() -> Self {
        Self { rig: Rig::new(), history: History::default() }
    }

    /// Runs a command and notes it as the record does: leases first.
    fn run(&mut self, command: Command) -> Reply {
        let cause = Cause::of(&command);
        let (reply, event) = self.rig.run_for_event(command);
        let revision = Revision(self.rig.index);
        let at_ms = self.rig.index * 1_000;
        self.rig.machine.moved().iter().for_each(|t| self.history.moved(t, at_ms));
        self.history.entry(&Entry { revision, cause, event, member: None }, at_ms);
        self.history.reached(revision);
        reply
    }

    fn op(&mut self, op: Op) -> OpResult {
        match self.run(Command::Batch(vec![op])) {
            Reply::Batch(mut results) => results.pop().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    fn granted(&mut self, op: Op) -> Grant {
        match self.op(op) {
            OpResult::Granted { grant, .. } => grant,
            other => panic!("{other:?}"),
        }
    }

    fn tick(&mut self, time_ms: u64, renewed: &[SessionId]) {
        let renewed = renewed.iter().map(|s| crate::machine::Renewed {
            session: *s,
            number: 1,
            reserve_ms: 0,
            load: 0,
        });
        let tick = crate::machine::Tick { time_ms, wall_ms: 0, renewed: renewed.collect() };
        self.run(Command::Tick(tick));
    }

    fn join(&mut self, id: u64) -> SessionId {
        let open = crate::machine::Open {
            incarnation: id.into(),
            attempt: u32::try_from(self.rig.index).unwrap(),
            node: node(id, realm()),
            ttl_ms: 4_000,
        };
        let Reply::Opened(opened) = self.run(Command::OpenSession(open)) else { panic!() };
        self.tick(self.rig.machine.time_ms(), &[opened.session]);
        opened.session
    }

    /// Time passes until everybody but these is dead.
    fn outlive(&mut self, kept: &[SessionId]) {
        for _ in 0..3 {
            self.tick(self.rig.machine.time_ms() + 2_001, kept);
        }
    }

    fn lease(&self, n: u64) -> Vec<(LeaseChange, SessionId, Grant)> {
        self.history.lease(key(n)).events.iter().map(|e| (e.change, e.session, e.grant)).collect()
    }
}

/// A grain's lease from first to last: every change under its entry and time, with names that outlive
/// their sessions; the end of a session is told of what it still held.
#[test]
fn a_lease_is_told_from_grant_to_grant() {
    use LeaseChange::{Expired, Granted, Moved, Released};
    let mut all = Noted::new();
    let (a, b) = (all.join(1), all.join(2));
    let first = all.granted(acquire(1, a));
    let at = all.rig.index;
    all.op(release(1, a, first));
    let second = all.granted(acquire(1, a));
    let third = all.granted(move_to(1, a, second, b));
    all.granted(acquire(2, a));
    all.outlive(&[a]);
    let ended = all.history.sessions.end(b).unwrap().revision;
    assert_eq!(all.lease(1).last(), Some(&(Expired, b, third)), "told before anybody asks for it again");
    let fourth = all.granted(acquire(1, a));
    let told = all.lease(1);
    let wanted = [
        (Granted, a, first),
        (Released, a, first),
        (Granted, a, second),
        (Moved, b, third),
        (Expired, b, third),
        (Granted, a, fourth),
    ];
    assert_eq!(told, wanted);
    let history = all.history.lease(key(1));
    assert_eq!(history.known_from, Revision(1));
    assert_eq!((history.events[0].revision.0, history.events[0].time_ms), (at, at * 1_000));
    assert_eq!((history.events[4].revision, history.events[4].time_ms), (ended, ended.0 * 1_000));
    assert_eq!((&*history.events[4].of.name, history.events[4].of.node.0), ("node-2", 2));
    assert!(history.events[3].why.contains("node-1"), "{:?}", history.events[3]);
    assert!(history.events[4].why.contains("not renewed"), "{:?}", history.events[4]);
    assert_eq!(all.lease(9), []);
}

/// Why a session ended is told: by time, by its own hand, by a newer one of its process.
#[test]
fn the_end_of_a_session_has_a_reason() {
    let mut all = Noted::new();
    let (a, b, c) = (all.join(1), all.join(2), all.join(3));
    all.granted(acquire(1, a));
    all.granted(acquire(2, b));
    all.granted(acquire(3, c));
    all.op(Op::Close { session: a });
    let newer = all.join(2);
    all.outlive(&[newer]);
    for (n, cause) in [(1, Cause::Closed), (2, Cause::Superseded), (3, Cause::Expired)] {
        let last = all.history.lease(key(n)).events.pop().unwrap();
        assert!(last.change == LeaseChange::Expired && last.why.ends_with(cause.text()), "{last:?}");
    }
    let page = all.history.page(Since::Number(0), &kinds(&[Kind::Session]), 100);
    let became = |of: SessionId| {
        let its = page.events.iter().filter_map(|e| match &e.what {
            What::Session { session, became, .. } if *session == of => Some(*became),
            _ => None,
        });
        its.collect::<Vec<_>>()
    };
    assert_eq!(became(a), [Became::Opened, Became::Alive, Became::Ended(Cause::Closed)]);
    assert_eq!(became(b), [Became::Opened, Became::Alive, Became::Ended(Cause::Superseded)]);
    assert_eq!(became(newer), [Became::Opened, Became::Alive]);
}

/// The row of a dead session is swept away: its end is told all the same. A snapshot that took the grants
/// along leaves only what came after it.
#[test]
fn a_sweep_and_a_snapshot_hide_no_end() {
    let mut all = Noted::new();
    let (a, b) = (all.join(1), all.join(2));
    all.granted(acquire(1, a));
    let kept = all.granted(acquire(2, a));
    // As after a start from a snapshot.
    let types = all.rig.machine.types().map(|(_, entry)| entry.row().ty.clone()).collect::<Vec<_>>();
    let sessions = all.rig.machine.sessions().map(crate::machine::Session::info).collect::<Vec<_>>();
    let began = all.rig.machine.revision();
    let mut fresh = all.history.clone();
    fresh.restart(began, sessions, types);
    let mut later = Noted { rig: all.rig.clone(), history: fresh };
    for noted in [&mut all, &mut later] {
        noted.outlive(&[b]);
        noted.run(Command::Sweep { rows: 1 });
        noted.run(Command::Sweep { rows: 9 });
        noted.granted(acquire(1, b));
    }
    let changes = |noted: &Noted, n| noted.lease(n).iter().map(|e| e.0).collect::<Vec<_>>();
    use LeaseChange::{Expired, Granted};
    assert_eq!(changes(&all, 1), [Granted, Expired, Granted]);
    assert_eq!(changes(&later, 1), [Granted], "the row was swept, and who held it came before the snapshot");
    assert_eq!(later.history.lease(key(1)).known_from, Revision(began.0 + 1));
    let mut unswept = Noted { rig: all.rig.clone(), history: History::default() };
    let c = unswept.join(3);
    let held = unswept.granted(acquire(5, c));
    let info = unswept.rig.machine.sessions().map(crate::machine::Session::info).collect::<Vec<_>>();
    unswept.history.restart(unswept.rig.machine.revision(), info, []);
    unswept.outlive(&[b]);
    unswept.granted(acquire(5, b));
    assert_eq!(unswept.lease(5)[0], (Expired, c, held), "the row still named it");
    let _ = kept;
}

/// Both limits hold, known_from rises, and whoever asks for what is gone is told of the gap, leases apart
/// from the rest.
#[test]
fn a_history_is_bounded_and_says_where_it_begins() {
    let mut history = History::default();
    let grain = |n: u64| Transition {
        revision: Revision(n),
        owned: crate::machine::Owned::Grain(key(1)),
        ty: ty("Player"),
        by_move: false,
        from: None,
        to: Some((SessionId(1), Grant { generation: 1, index: n })),
    };
    history.leader("meta", Some((1, "a:1".into())), 1, 5);
    let many = limits::HISTORY as u64 + 10;
    (1..=many).for_each(|n| history.moved(&grain(n), n));
    assert_eq!((history.leases.len(), history.others.len()), (limits::HISTORY, 1));
    assert_eq!(history.lease(key(1)).known_from, Revision(11));
    assert_eq!(history.lease(key(1)).events.first().map(|e| e.revision), Some(Revision(11)));
    let gap = |from, of: &[Kind]| history.page(from, &kinds(of), 1).gap;
    assert!(gap(Since::Revision(Revision(9)), ALL) && gap(Since::Number(10), ALL));
    assert!(!gap(Since::Revision(Revision(10)), ALL) && !gap(Since::Number(11), ALL));
    assert!(!gap(Since::Number(0), &[Kind::Leader]), "of leaders everything is known");
    let all = history.page(Since::Number(0), &kinds(&[Kind::Leader]), 9);
    assert_matches!(&all.events[..], [e] if e.number == 1 && e.time_ms == 5, "{all:?}");

    // Gathered in pieces, while entries go on to be applied: as if it had been read at once, at the end.
    let mut scan = LeaseScan::of(key(1));
    assert!(!scan.next_chunk(&history));
    (many + 1..=many + 5).for_each(|n| history.moved(&grain(n), n));
    while !scan.next_chunk(&history) {}
    let told = scan.finish();
    assert_eq!((told.known_from, told.events.len()), (Revision(16), history.lease(key(1)).events.len()));
    assert_eq!(told, history.lease(key(1)));

    for term in 0..EVENTS as u64 {
        history.leader("meta", None, term, 0);
    }
    assert_eq!(history.others.len(), EVENTS);
    let page = history.page(Since::Number(0), &kinds(&[Kind::Leader]), usize::MAX);
    assert!(page.gap && page.events.len() == EVENTS);
}

/// Pages follow one another without loss or repeat, whatever their size and kinds; a revision finds the same
/// place as a number.
#[test]
fn pages_follow_one_another() {
    let mut all = Noted::new();
    let (a, b) = (all.join(1), all.join(2));
    for n in 0..20 {
        let grant = all.granted(acquire(n, if n % 2 == 0 { a } else { b }));
        if n % 3 == 0 {
            all.op(release(n, if n % 2 == 0 { a } else { b }, grant));
            all.history.leader("state", None, n, 0);
        }
    }
    let whole = all.history.page(Since::Number(0), &kinds(ALL), usize::MAX);
    assert!(whole.events.is_sorted_by_key(|e| e.number) && whole.events.is_sorted_by_key(|e| e.revision));
    assert_eq!((whole.events.len() as u64, whole.upto), (all.history.last(), all.history.last()));
    for of in [ALL, &[Kind::Lease], &[Kind::Leader, Kind::Session]] {
        let wanted = kinds(of);
        for size in [1, 3, 7, 100] {
            let (mut from, mut got) = (Since::Number(0), Vec::new());
            loop {
                let page = all.history.page(from, &wanted, size);
                assert!(!page.gap && page.events.len() <= size);
                if page.events.is_empty() {
                    break;
                }
                from = Since::Number(page.upto);
                got.extend(page.events);
            }
            let expected = whole.events.iter().filter(|e| of.is_empty() || of.contains(&e.what.kind()));
            assert!(got.iter().eq(expected), "{of:?} by {size}");
        }
    }
    let middle = whole.events[whole.events.len() / 2].revision;
    let after = all.history.page(Since::Revision(middle), &kinds(ALL), usize::MAX);
    assert!(after.events.iter().eq(whole.events.iter().filter(|e| e.revision > middle)));
    for event in &whole.events {
        let after = all.history.page(Since::Event(event.revision, event.index), &kinds(ALL), usize::MAX);
        assert!(!after.gap);
        assert!(after.events.iter().eq(whole.events.iter().filter(|e| e.number > event.number)));
    }
    let last = all.history.page(Since::Last(5), &kinds(&[Kind::Lease]), usize::MAX).events;
    assert_eq!(last.len(), 5);
    assert_eq!(
        last.last().map(|e| e.number),
        all.history.page(Since::Last(1), &kinds(&[Kind::Lease]), 9).events.last().map(|e| e.number)
    );
    assert!(all.history.page(Since::Last(0), &kinds(ALL), 9).events.is_empty());
}

/// A stream that broke between two events of one entry goes on with the second one, at any member; where some of
/// that entry are forgotten, it is told.
#[test]
fn events_of_one_entry_are_told_apart() {
    let mut all = Noted::new();
    let a = all.join(1);
    let batch = |from: u64| Command::Batch((from..from + 4).map(|n| acquire(n, a)).collect());
    all.run(batch(0));
    let revision = Revision(all.rig.index);
    // Another member learns of a leader at another time.
    let mut other = all.history.clone();
    all.history.leader("meta", None, 2, 0);
    let behind = |history: &History, index| {
        let page = history.page(Since::Event(revision, index), &kinds(ALL), 9);
        (page.events.iter().map(|e| e.index).collect::<Vec<_>>(), page.gap)
    };
    assert_eq!(behind(&all.history, 2), (vec![3, 4, 5], false));
    assert_eq!(behind(&other, 2), (vec![3, 4], false));
    assert_eq!(behind(&other, 4), (vec![], false));
    assert!(all.history.page(Since::Revision(revision), &kinds(ALL), 9).events.is_empty(), "asked as before");
    other.restart(revision, [], []);
    assert_eq!(behind(&other, 2), (vec![], true));
}

/// A shard's way from one node to another, with names.
#[test]
fn a_shard_is_told_while_it_changes_hands() {
    let mut all = Noted::new();
    let (a, b) = (all.join(1), all.join(2));
    for set in [ShardSet::Assign { to: a }, ShardSet::Revoke { to: b }] {
        let decision = all.rig.rank_decision(3, set);
        all.run(Command::ShardDecisions(vec![decision]));
    }
    let (_, grant) = all.rig.rank_row(3).holder().unwrap();
    all.op(crate::machine::tests::ack(3, a, grant, true));
    let page = all.history.page(Since::Number(0), &kinds(&[Kind::Shard]), 99);
    let name = |of: &Option<Holder>| of.as_ref().map_or_else(String::new, |of| of.name.to_string());
    let told: Vec<_> = page
        .events
        .iter()
        .map(|e| match &e.what {
            What::Shard { ty, shard, state, of, to } => {
                assert_eq!((ty.as_str(), *shard), ("Rank", ShardId(3)));
                let state = match state {
                    ShardState::Free => "free",
                    ShardState::Assigned { .. } => "assigned",
                    ShardState::Revoking { .. } => "revoking",
                };
                format!("{state} {} {}", name(of), name(to))
            }
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(told, ["assigned node-1 ", "revoking node-1 node-2", "free  ", "assigned node-2 "]);
}

struct Wall(AtomicU64);
impl Clock for Wall {
    fn boottime(&self) -> BootTime {
        BootTime(1)
    }
    fn monotonic(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
    fn wall_ms(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// What was in the log when the process started has no time of its own; the state does not depend on it,
/// nor on whether anybody notes anything.
#[test]
fn entries_replayed_at_start_have_no_time_and_the_state_is_the_same() {
    let clock = Arc::new(Wall(AtomicU64::new(777)));
    let record = Arc::new(Record::new(Arc::clone(&clock) as _, 4));
    let mut told = record.told();
    let mut noting = MetaGroup::new(|_| ()).recording(Arc::clone(&record));
    let mut silent = MetaGroup::new(|_| ());
    let secret = Secret([7; 16]);
    let grain = |n: u64| GrainId::new(GrainType::new("Player").unwrap(), n);
    let lease = |n| crate::machine::LeaseKey::of(&secret, &grain(n));
    let open = crate::machine::Open {
        incarnation: 1,
        attempt: 1,
        node: node(1, vec![decl("Player", Ownership::Leased)]),
        ttl_ms: 4_000,
    };
    let session = SessionId(2);
    let renewed = crate::machine::Renewed { session, number: 1, reserve_ms: 0, load: 0 };
    let acquire = |n| Op::Acquire { key: lease(n), ty: ty("Player"), session };
    let begin = MemberStep::Begin { above: 3, add: Some("h:1".into()), remove: None };
    let commands = [
        Command::Init(Init { cluster: "c".into(), secret, generation: 1 }),
        Command::OpenSession(open),
        Command::Tick(crate::machine::Tick { time_ms: 1, wall_ms: 0, renewed: vec![renewed] }),
        Command::Batch(vec![acquire(1)]),
        Command::Batch(vec![acquire(2), acquire(3)]),
        Command::FeatureLevel(crate::machine::levels::FEATURE_LEVEL),
        Command::Members(begin.clone()),
        Command::Members(begin),
    ];
    for group in [&mut noting, &mut silent] {
        let entries = commands.iter().zip(1..).map(|(command, index)| ApplyEntry {
            index,
            log_id: bytes::Bytes::new(),
            membership: None,
            command: Some(command.encode().into()),
            wanted: true,
        });
        group.apply(entries.collect()).unwrap();
    }
    assert_eq!(noting.machine().read().state_hash(), silent.machine().read().state_hash());
    assert_eq!(record.lease(lease(1)).events[0].time_ms, 0, "replayed");
    assert_eq!(record.lease(lease(3)).events[0].time_ms, 777);
    let page = record.page(Since::Number(0), &kinds(&[Kind::Member]), 9);
    assert_matches!(&page.events[..], [e] if matches!(&e.what, What::Member { step: "begun", text } if text.contains("member 4 at h:1")),
        "the repeat is not told: {page:?}"
    );
    assert!(told.has_changed().unwrap() && *told.borrow_and_update() == page.upto);

    // A snapshot replaces everything: what is told begins behind it, numbers go on.
    let (mut source, mut content) = (silent.snapshot().unwrap(), Vec::new());
    source.write_to(&mut content).unwrap();
    noting.restore(source.applied(), Box::new(std::io::Cursor::new(content))).unwrap();
    let lease_now = record.lease(lease(3));
    assert_eq!((lease_now.events.len(), lease_now.known_from), (0, Revision(9)));
    assert!(record.page(Since::Number(0), &kinds(ALL), 9).gap, "they are gone");
    record.leader("meta", Some((1, "h:1".into())), 3);
    let page = record.page(Since::Revision(Revision(8)), &kinds(ALL), 9);
    assert!(page.events.is_empty() && !page.gap, "a leader is news of the entry before it: {page:?}");
    assert_eq!(record.page(Since::Number(page.upto - 1), &kinds(ALL), 9).events.len(), 1);
}
