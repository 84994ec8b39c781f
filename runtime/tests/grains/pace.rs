//! When a local call runs on its caller's stack, and what happens to messages behind a long turn.

use std::{assert_matches, time::Duration};

use futures::FutureExt as _;
use millet_core::ErrorKind;
use millet_testkit::until_async;

use crate::common::{A, Bench, LONG, Probe, SHORT_TURNS, boxed, hold};

/// Whether a turn that takes so long, and then ends or waits, has begun on the caller's stack.
async fn is_inline(bench: &Bench, takes: Duration, waits: bool) -> bool {
    let (clock, turns) = (bench.clock.clone(), bench.runtime.stats().turns);
    let mut call = Box::pin(bench.get::<A>(1).run(move |_, _| {
        boxed(async move {
            clock.skip(takes);
            if waits {
                tokio::task::yield_now().await;
            }
            Ok(0)
        })
    }));
    let early = (&mut call).now_or_never();
    let has_begun = bench.runtime.stats().turns > turns;
    if early.is_none() {
        assert_eq!(call.await, Ok(0));
    }
    has_begun
}

#[tokio::test]
async fn g5_a_method_runs_on_its_callers_stack_only_while_its_turns_are_short() {
    let bench = Bench::of::<A>();
    bench.clock.stop();
    bench.get::<A>(1).add(0).await.expect("it is active");
    for (owed, waits) in [(SHORT_TURNS, false), (SHORT_TURNS + 50, true), (SHORT_TURNS + 50, false)] {
        for _ in 0..owed {
            assert!(!is_inline(&bench, Duration::ZERO, false).await);
        }
        assert!(is_inline(&bench, Duration::from_millis(5), waits).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g6_small_tells_count_towards_the_budget_and_leave_at_their_deadline() {
    let bench = Bench::new(|builder| builder.mailbox_bytes(16_384).grain::<Probe<A>>());
    let (_release, _turn) = hold::<A>(&bench).await;
    let refused =
        (0..1_000).find_map(|_| bench.get::<A>(1).tell_add(1).err()).expect("the budget is used up");
    assert_matches!(refused.kind(), ErrorKind::Overloaded { what, .. } if what.contains("max_mailbox_bytes"));
    assert_eq!(bench.get::<A>(2).add(1).await, Ok(1), "an idle grain needs no budget");
    bench.clock.skip(LONG);
    until_async("they have left during the turn", async || bench.runtime.stats().mailbox_bytes == 0, LONG)
        .await;
    bench.get::<A>(1).tell_add(1).expect("there is room again");
}
