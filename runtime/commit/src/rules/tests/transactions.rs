//! Locks, members, verdicts, and the merging of commits.

use std::assert_matches;

use millet_core::{
    Epoch, ErrorKind, Grant, SessionId, limits,
    store::{Change, MessageId, Outgoing, Part, StoreError, Token, Version, Write},
};

use super::grain;
use crate::rules::{
    Attempt, Timestamp, Verdict,
    ending::{self, Ending},
    fault::{AbortReason, Fault},
    group::Group,
    lock::{Access, Asked, Lock, Step},
    members::{Abort, Member, Members},
};

const EPOCH: Epoch = Epoch { grant: Grant { generation: 1, index: 1 }, activation: 1 };

fn attempt(wall_ms: u64, count: u32) -> Attempt {
    Attempt { timestamp: Timestamp { wall_ms, session: SessionId(1), number: 0 }, count }
}

fn part(key: u64, slot: &str, change: Change) -> Part {
    let token = Token { epoch: EPOCH, session: SessionId(1) };
    Part::new(Write { grain: &grain(key), slot, shard: None, token, version: Version(4) }, change)
}

fn member(key: u64, hold: u64, call_count: u32, change: Change) -> Member {
    Member {
        grain: grain(key),
        session: SessionId(1),
        hold: (EPOCH, hold),
        call_count,
        parts: vec![part(key, "s", change)],
        standing: Default::default(),
    }
}

#[test]
fn t8_who_holds_others_waits_only_for_a_younger_holder() {
    let mut lock = Lock::default();
    let calls = [
        (5, 1, true),
        (5, 0, false),
        (6, 0, true),
        (6, 1, false),
        (4, 0, true),
        (3, 0, true),
        (3, 1, true),
        (5, 1, true),
    ];
    let asked = calls.map(|(ms, count, holds_others)| {
        lock.ask(attempt(ms, count), Access::Write, holds_others, 10 * ms + u64::from(count))
    });
    assert_eq!(asked[..3], [Asked::Granted, Asked::Holds(vec![50]), Asked::Dies(60)]);
    assert_eq!([lock.step(), lock.step(), lock.step()], [Step::Run(51), Step::Run(51), Step::Wait]);
    assert_eq!(
        (lock.waiting_count(), lock.release(attempt(5, 1)), lock.holders().next()),
        (4, vec![40, 30], Some(attempt(3, 1)))
    );
    assert!(lock.waiting().eq(&[61, 31]));
    assert_eq!(
        (lock.withdraw(|call| *call == 61), lock.close(), lock.holders().next()),
        (Some(61), vec![31], None)
    );
}

#[test]
fn t7_only_its_verdict_or_its_next_attempt_ends_a_hold() {
    let mut lock = Lock::default();
    lock.ask(attempt(5, 0), Access::Write, false, 'a');
    lock.ask(attempt(4, 1), Access::Write, false, 'b');
    assert_eq!((lock.decide(attempt(4, 1), Verdict::Committed), lock.step()), (vec!['b'], Step::Run('a')));
    let mut decided = lock.clone();
    decided.decide(attempt(5, 0), Verdict::Committed);
    assert_eq!(
        (decided.ask(attempt(6, 0), Access::Write, true, 'c'), decided.step()),
        (Asked::Queued, Step::End(attempt(5, 0), Verdict::Committed))
    );
    lock.ask(attempt(5, 0).next(9), Access::Write, false, 'c');
    assert_eq!(
        (lock.step(), lock.release(attempt(5, 0)), lock.holders().next()),
        (Step::End(attempt(5, 0), Verdict::Aborted), vec![], Some(attempt(5, 1)))
    );
}

#[test]
fn d6_an_attempt_that_meets_two_generations_of_a_type_is_retried() {
    let (mut members, mut later) = (Members::default(), member(2, 1, 1, Change::Check));
    later.hold.0.grant.generation += 1;
    members.add(member(1, 1, 1, Change::Check));
    members.add(later);
    assert!(matches!(members.abort, Some(Abort::Retryable(_))) && members.held.len() == 2, "{members:?}");
}

#[test]
fn t1_t6_only_a_change_can_be_in_doubt() {
    let unknown = Err(StoreError::Unknown(String::new()));
    assert_eq!(
        [true, false].map(|changes| ending::verdict(&unknown, changes)),
        [Verdict::Unknown, Verdict::Aborted]
    );
    assert_eq!(ending::verdict(&Err(StoreError::SessionEnded(SessionId(1))), true), Verdict::Stale);
    assert_eq!(
        [true, false].map(|has| ending::of(Verdict::Unknown, has)),
        [Ending::End { next_opens: true }, Ending::Restore]
    );
}

#[test]
fn t5_a_failed_call_aborts_and_is_retried_if_another_attempt_may_succeed() {
    for kind in ErrorKind::one_of_each() {
        let mut members = Members::aborted(Abort::Refused(grain(2)));
        members.note_failure(&grain(1), &kind.clone().into());
        members.abort(Abort::Conflict(grain(1)));
        let abort = members.abort.unwrap();
        let retried = ["Moved", "Fenced", "Unavailable", "Overloaded", "DeadlineExceeded", "Unknown"];
        assert_eq!(matches!(abort, Abort::Retryable(_)), retried.contains(&kind.name()), "{kind}");
        assert_eq!((Fault::of_error(&abort.error()), members.unanswered), (Fault::of(&kind), vec![grain(1)]));
    }
    assert_eq!(
        crate::wire::encode(&Abort::Retryable(AbortReason::own("x".into()))),
        &b"\x81\xa7Passing\xa1x"[..],
        "as 0.1.1 has it"
    );
}

#[test]
fn t16_an_abort_keeps_its_fault_between_nodes_whatever_its_text_says() {
    let blocked = millet_core::causes::Causes::new(Some(Fault::Blocked), None);
    let aborted = |why: &str| millet_core::PlatformError::new(ErrorKind::Aborted { why: why.into() });
    for (error, fault) in [
        (aborted("reworded").with_causes(blocked), Fault::Blocked),
        (aborted("closed (temporary)"), Fault::Own),
    ] {
        let sent = Abort::of(&error);
        let arrived: Abort = crate::wire::decode(&crate::wire::encode(&sent)).unwrap();
        assert_eq!([Fault::of_error(&sent.error()), Fault::of_error(&arrived.error())], [fault; 2]);
        assert_eq!(Fault::of(arrived.error().kind()), fault, "as a released node reads it");
    }
}

#[test]
fn t5_a_refusal_aborts_only_after_a_change() {
    let mut members = Members::default();
    for (has_changed, aborts) in [(false, false), (true, true), (true, true), (false, true)] {
        members.merge(Members { has_changed, ..Members::default() });
        members.note_refusal(&grain(1));
        assert_eq!(members.abort.take().is_some(), aborts);
    }
    members.merge(Members::aborted(Abort::Conflict(grain(1))));
    assert_eq!(members.abort, Some(Abort::Conflict(grain(1))));
}

#[test]
fn t4_the_last_call_of_one_hold_counts_and_a_second_hold_aborts() {
    let mut members = Members::default();
    [1, 3, 2].into_iter().for_each(|call_count| members.add(member(1, 0, call_count, Change::Check)));
    assert_eq!((&members.held[..], &members.abort), (&[member(1, 0, 3, Change::Check)][..], &None));
    let mut again = members.clone();
    again.add(member(1, 1, 1, Change::Check));
    assert_matches!((again.abort, again.held.len()), (Some(Abort::Retryable(_)), 2));
    for key in 2..=257 {
        members.add(member(key, 0, 1, Change::Check));
        assert_eq!(members.abort.is_some(), key == 257);
    }
}

#[test]
fn t3_readers_are_checked_unless_one_is_alone() {
    use Change::{Check, Clear};
    let parts = |changes: &[Change], only: Option<u64>| {
        let held = (1..).zip(changes).map(|(key, change)| member(key, 0, 1, change.clone())).collect();
        let parts = Members { held, ..Members::default() }.take_parts(only.map(grain).as_ref());
        Vec::from_iter(parts.iter().map(|part| part.change().clone()))
    };
    assert_eq!([parts(&[Check], None), parts(&[Clear], None)], [vec![], vec![Clear]]);
    assert_eq!(
        [parts(&[Check, Check], None), parts(&[Clear, Clear], Some(2))],
        [[Check, Check], [Check, Clear]]
    );
}

#[test]
fn merged_turns_have_the_first_version_the_last_value_and_a_fence() {
    let sent = |due_ms| Outgoing { to: grain(2), due_ms, body: "m".into() };
    for (slot, part_count) in [("s", 1), ("millet.inbox", 2)] {
        let (mut group, last) = (Group::default(), part(1, slot, Change::Save("2".into())));
        assert_eq!(group.add(&part(1, "read", Change::Check)), None);
        assert_eq!(group.add(&part(1, slot, Change::Clear).with_sent(vec![sent(1)])), Some(Version(5)));
        assert_eq!(group.add(&last.clone().with_sent(vec![sent(2)])), Some(Version(5)));
        group.drop_needless_checks();
        let parts = group.into_commit().unwrap().into_parts();
        assert_eq!((parts.len(), parts.last()), (part_count, Some(&last.with_sent(vec![sent(1), sent(2)]))));
    }
}

#[test]
fn a_group_takes_turns_up_to_each_limit_of_a_commit() {
    let value = |bytes| part(1, "s", Change::Save(vec![0; bytes].into()));
    let rows = |count| value(0).with_rows(vec![Default::default(); count]);
    let row_bytes = |bytes: usize| value(3).with_rows(vec![(vec![0; bytes - 3].into(), None)]);
    let taken = |count| value(0).with_taken(vec![MessageId::default(); count]);
    let sent = |count| value(0).with_sent(vec![Outgoing { to: grain(2), due_ms: 0, body: "".into() }; count]);
    let kinds: [(&dyn Fn(usize) -> Part, _); 5] = [
        (&value, limits::COMMIT_BYTES),
        (&row_bytes, limits::COMMIT_BYTES),
        (&rows, limits::COMMIT_ROWS),
        (&taken, limits::COMMIT_MESSAGES),
        (&sent, limits::COMMIT_MESSAGES),
    ];
    for (with, limit) in kinds {
        let mut group = Group::default();
        let earlier = with(10);
        let before = Part::new(Write { version: Version(3), ..earlier.write() }, Change::Check);
        group.add(&before);
        group.add(&earlier);
        assert_eq!([10, 9].map(|left| group.has_room_for(&[with(limit - left)])), [true, false]);
    }
}
