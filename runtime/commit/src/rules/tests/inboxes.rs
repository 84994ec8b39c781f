//! What runs, waits or is parked, and the counts of deaths.

use std::assert_matches;

use millet_core::{SessionId, store::MessageId};

use super::grain;
use crate::rules::{
    deaths::{ACTIVATION, Count, Counts, is_suspect},
    fault::Fault::{self, *},
    plan::{Failed, Failures, Pass, Step, merge},
};

fn id(number: u64) -> MessageId {
    MessageId { due_ms: 0, number }
}

/// An inbox whose messages have three tries.
#[derive(Default)]
struct Inbox {
    failures: Failures,
    now_ms: u64,
}

impl Inbox {
    fn pass(&self) -> Pass {
        Pass::new(self.failures.clone(), Default::default(), 3, self.now_ms)
    }

    /// A try of a message fails. Waits for the next, and returns how long.
    fn fail(&mut self, number: u64, fault: Fault, took_ms: u64, deaths: (u64, u64)) -> u64 {
        let (mut pass, end_ms) = (self.pass(), self.now_ms + took_ms);
        assert_matches!(pass.step(id(number), &grain(1)), Step::Run | Step::Retry);
        let failed = Failed {
            fault,
            why: "no".into(),
            ready_ms: 0,
            times_ms: (self.now_ms, end_ms),
            deaths,
            jitter: 20_007,
        };
        pass.failed(id(number), &grain(1), &failed);
        let (failures, next_ms) = pass.end();
        (self.failures, self.now_ms) = (failures, next_ms.expect("it is tried again, or parked"));
        self.now_ms - end_ms
    }

    fn is_parked(&self) -> bool {
        matches!(self.pass().step(id(1), &grain(1)), Step::Park(_))
    }

    fn count(&self, is_suspect: bool) -> Option<(u32, u32)> {
        self.pass().count(id(1), is_suspect).map(|count| (count.deaths, count.at_stake))
    }
}

#[test]
fn t16_only_own_failures_use_tries_and_unclear_ones_in_the_end() {
    let mut inbox = Inbox::default();
    assert_eq!(
        [Own, Blocked, Blocked, Own].map(|fault| inbox.fail(1, fault, 0, (0, 0))),
        [250, 250, 500, 500]
    );
    assert!(
        (0..100).all(|_| [Unclear, Blocked].iter().all(|fault| inbox.fail(1, *fault, 0, (0, 0)) <= 10_000))
    );
    assert_eq!(
        inbox.pass().failed(id(1), &grain(1), &Failed { fault: Blocked, ..Failed::default() }).delays,
        203
    );
    assert_eq!(inbox.fail(1, Unclear, 0, (0, 0)), 0);
    assert_eq!(inbox.pass().step(id(1), &grain(1)), Step::Park("no".into()));
}

#[test]
fn t16_timeouts_double_a_messages_time_and_then_use_its_tries() {
    let mut inbox = Inbox::default();
    let (timeout, died) = ((Unclear, 9000, (1, 1)), (Unclear, 9000, (0, 1)));
    let others = [(Blocked, 9000, (0, 0)), (Unclear, 8999, (0, 0)), died];
    let tries = others.into_iter().chain([timeout; 5]).map(|(fault, took_ms, deaths)| {
        inbox.fail(1, fault, took_ms, deaths);
        inbox.pass().time_for(id(1)).as_secs()
    });
    assert_eq!(Vec::from_iter(tries), [10, 10, 10, 20, 40, 60, 60, 60]);
    inbox.fail(1, Unclear, 9000, (1, 1));
    assert_eq!(inbox.pass().step(id(1), &grain(1)), Step::Park("no".into()));
}

#[test]
fn slow_delayed_messages_leave_the_grain_to_others() {
    let mut inbox = Inbox::default();
    let tries = [(1, 1000), (2, 3000), (1, 1000), (1, 999)];
    assert_eq!(
        tries.map(|(number, took_ms)| inbox.fail(number, Blocked, took_ms, (0, 0))),
        [250, 250, 8000, 1000]
    );
}

#[test]
fn only_a_message_that_has_waited_right_behind_a_parked_one_has_short_pauses() {
    for (now_ms, taken, pause_ms) in [(30_000, &[1][..], 100), (29_999, &[1], 250), (30_000, &[1, 2], 250)] {
        let mut inbox = Inbox::default();
        (0..3).for_each(|_| _ = inbox.fail(1, Own, 0, (0, 0)));
        inbox.now_ms = now_ms;
        let mut pass = inbox.pass();
        taken.iter().for_each(|number| pass.taken(id(*number), &grain(1)));
        pass.stays(id(3), &grain(1));
        inbox.failures = pass.end().0;
        assert_eq!(inbox.fail(3, Own, 0, (0, 0)), pause_ms);
    }
}

#[test]
fn t17_deaths_between_lost_calls_count_and_spread_the_tries() {
    let mut inbox = Inbox::default();
    assert_eq!([inbox.count(false), inbox.count(true)], [None, Some((0, 1))]);
    assert_eq!((inbox.fail(1, Blocked, 0, (0, 1)), inbox.count(false)), (250, None));
    assert_eq!((inbox.fail(1, Unclear, 0, (1, 1)), inbox.count(false)), (500, Some((0, 2))));
    assert_eq!((inbox.fail(1, Unclear, 0, (1, 1)), inbox.count(false)), (1000, Some((0, 2))));
    assert_eq!((inbox.fail(1, Unclear, 0, (9, 9)), inbox.count(false)), (7007, Some((1, 2))));
    inbox.failures.note_deaths(id(1), 2, 0, 0);
    assert_eq!((inbox.fail(1, Own, 0, (9, 9)), inbox.count(false)), (250, Some((2, 1))));
    assert_eq!((inbox.fail(1, Unclear, 0, (9, 10)), inbox.count(false)), (4000, Some((2, 2))));
    assert_eq!((inbox.fail(1, Unclear, 0, (10, 11)), inbox.is_parked()), (8000, true));

    let mut inbox = Inbox::default();
    for (deaths, now_ms, next_ms) in
        [(1, 10, None), (2, 20, Some(5023)), (2, 30, Some(5023)), (4, 0, None), (1, 0, None)]
    {
        inbox.failures.note_deaths(id(1), deaths, now_ms, 3);
        let mut pass = inbox.pass();
        pass.step(id(1), &grain(1));
        assert_eq!(pass.end().1, next_ms);
    }
    assert!(inbox.is_parked());
}

#[test]
fn t10_a_message_that_stays_holds_up_only_the_later_ones_of_its_sender() {
    let (mut inbox, timed) = (Inbox::default(), |due_ms| MessageId { due_ms, number: 0 });
    inbox.fail(2, Own, 0, (0, 0));
    inbox.now_ms -= 1;
    let mut pass = inbox.pass();
    pass.stays(timed(5), &grain(2));
    pass.stays_unread(timed(249));
    pass.suspect(id(9));
    let messages = [(id(2), 1), (id(3), 1), (timed(1), 1), (timed(6), 2), (timed(249), 3)];
    assert!(messages.iter().all(|(id, from)| pass.step(*id, &grain(*from)) == Step::Skip));
    assert_eq!([id(4), id(9)].map(|id| pass.step(id, &grain(2))), [Step::Run, Step::Retry]);
    assert_eq!(pass.end().1, Some(250));
    assert_eq!([249, 250].map(|ms| inbox.pass().step(timed(ms), &grain(1))), [Step::Run, Step::Skip]);
    assert_eq!(Pass::new(Failures::default(), [grain(1)].into(), 1, 0).step(id(1), &grain(1)), Step::Skip);
}

#[test]
fn a_failure_is_forgotten_once_a_page_shows_that_its_message_is_gone() {
    for (start, last, has_more, is_gone) in [
        (6, 7, false, false),
        (5, 7, true, true),
        (0, 5, false, false),
        (0, 4, true, false),
        (0, 4, false, true),
    ] {
        let mut pass = Inbox::default().pass();
        pass.suspect(id(5));
        pass.keep_to(id(start), &[id(last)], has_more);
        assert_eq!(pass.end().0.is_empty(), is_gone, "{start} {last} {has_more}");
    }
}

#[test]
fn t12_a_message_waits_an_hour_for_a_build() {
    let mut pass = Inbox { now_ms: 20_000, ..Inbox::default() }.pass();
    assert!(pass.waits_for_build(id(1), &grain(1)));
    let (failures, next_ms) = pass.end();
    let at = |now_ms| Inbox { failures: failures.clone(), now_ms }.pass();
    assert_eq!(
        (next_ms, [29_999, 30_000].map(|ms| at(ms).step(id(1), &grain(1)))),
        (Some(30_000), [Step::Skip, Step::Retry])
    );
    assert_eq!([3_619_999, 3_620_000].map(|ms| at(ms).waits_for_build(id(1), &grain(1))), [true, false]);
}

#[test]
fn timed_messages_are_merged_by_their_time_as_far_as_both_lists_are_known() {
    let merged = |sent: &[u64], timed: &[u64], more: [bool; 2]| {
        merge((sent.to_vec(), more[0]), (timed.to_vec(), more[1]), |ms| ms / 10)
    };
    assert_eq!(merged(&[10, 30], &[11, 21, 41], [false, true]), [10, 11, 21, 30, 41]);
    assert_eq!(merged(&[10, 30], &[21, 41], [true, false]), [10, 21, 30]);
    assert_eq!(merged(&[10, 30], &[21], [false, true]), [10, 21]);
}

#[test]
fn t17_a_stored_try_becomes_a_death_only_if_a_node_dies() {
    assert_eq!([9, 10, 1020, 1021].map(|ready_ms| is_suspect(ready_ms, 10, 20)), [true, false, false, true]);
    let count = |id, deaths| Count { id, deaths, at_stake: 1 };
    let calm = |id| Count { id, deaths: 0, at_stake: 0 };
    let first = Counts::default().running(SessionId(7), 5, &[count(id(1), 0)]);
    assert_eq!([first.has(id(1)), first.has(id(2))], [true, false]);
    let json =
        r#"{"session":7,"since_ms":5,"messages":[{"id":{"due_ms":0,"number":1},"deaths":0,"at_stake":1}]}"#;
    assert_eq!((first.encode(), Counts::decode(Some(&json.into()))), (Some(json.into()), first.clone()));
    assert_eq!(
        [first.clone().resting(|id| Some(calm(id))).encode(), first.clone().without(&[id(1)]).encode()],
        [None, None]
    );

    let counts = first.running(SessionId(8), 5, &[count(id(2), 0), count(ACTIVATION, 2), count(id(1), 0)]);
    let after = |counts: &Counts, ended| counts.clone().taken_over(5, |session| session == SessionId(ended));
    assert_eq!(counts.clone().taken_over(6, |_| false), after(&counts, 8));
    assert!(counts.clone().without(&[id(1)]).has(id(2)));
    assert!(after(&counts, 7).deaths().eq([(ACTIVATION, 2)]));
    assert_eq!([after(&counts, 8).of_activation(), after(&after(&counts, 8), 8).of_activation()], [3, 3]);
    assert!(
        after(
            &counts.resting(|other| (other != id(1))
                .then(|| Count { deaths: 2 * u32::from(other == ACTIVATION), ..calm(other) })),
            8
        )
        .deaths()
        .eq([(ACTIVATION, 2), (id(1), 1)])
    );
}
