//! Requests with an id.

use std::{ops::Range, time::Duration};

use futures::{StreamExt as _, future::join_all, stream};
use millet::{
    CallError,
    prelude::GrainOptions,
    testing::{CrashAt, StoreFault, Writes, pass},
};
use tokio::time::Instant;

use crate::{
    queue::after,
    stage::{SECOND, ScriptRef, ScriptService, Stage, Step, Step::*, assert_error, leased, outside, refused},
};

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn g11_a_repeat_after_a_crash_gets_the_first_answer() {
    for at in [CrashAt::Before, CrashAt::During, CrashAt::Late] {
        let stage = Stage::start().await;
        let (one, trade) = (stage.get(1), vec![Add(2), Join(2, vec![Add(2)])]);
        let _trap = stage.cluster.inject(Writes::any(), StoreFault::Crash(at));
        assert_error(one.once(1, vec![Add(1)]).await, "Unknown", "");
        assert_eq!(one.once(1, vec![Add(1)]).await, Ok(1));
        let _trap = stage.cluster.inject(Writes::any(), StoreFault::Crash(at));
        assert_error(one.both(1, trade.clone()).await, "Unknown", "");
        assert_eq!(tokio::join!(one.both(1, trade.clone()), one.both(1, trade)), (Ok(2), Ok(2)));
        assert_eq!([stage.log(1).await, stage.log(2).await], [vec![1, 2], vec![2]]);
    }
}

#[tokio::test(start_paused = true)]
async fn g11_a_refusal_is_an_answer_too() {
    let stage = Stage::start().await;
    for _ in 0..2 {
        assert_eq!(stage.get(1).once(1, vec![Need(1)]).await, refused());
        assert_eq!(stage.get(1).both(1, vec![Add(9), Join(2, vec![Add(9)]), Need(2)]).await, refused());
        stage.get(1).plain(vec![Add(1)]).await.unwrap();
    }
    assert_eq!([stage.log(1).await, stage.log(2).await], [vec![1, 1], vec![]]);
}

#[tokio::test(start_paused = true)]
async fn g11_answers_are_kept_for_a_day_and_then_leave_the_store_without_a_call() {
    let stage = Stage::start().await;
    for id in 0..300 {
        stage.get(1).once(id, vec![]).await.unwrap();
    }
    stage.cluster.skip(23 * 3600 * SECOND).await;
    assert_eq!(
        (stage.get(1).once(300, vec![Add(1)]).await, stage.get(1).once(0, vec![]).await),
        (Ok(1), Ok(0))
    );
    // One row has the time of the next round.
    for (hours, rows, messages) in [(2, 2, 1), (25, 0, 0)] {
        stage.cluster.skip(hours * 3600 * SECOND).await;
        pass(11 * SECOND).await;
        assert_eq!(stage.stored::<serde_json::Value>(1, "millet.requests").await["millet.rows"], rows);
        assert_eq!(stage.inbox(1).await.len(), messages);
    }
    assert_eq!(stage.get(1).once(0, vec![]).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn g11_large_answers_leave_within_an_hour_of_their_time_and_activate_nobody() {
    let stage = Stage::with(|options| options.idle_after(SECOND)).await;
    stage.get(1).once(1000, vec![]).await.unwrap();
    stage.cluster.skip(60 * SECOND).await;
    // More than a range may have.
    for id in 0..18 {
        assert!(stage.get(1).once(id, vec![RefuseAtLength(2_900_000)]).await.is_err());
    }
    pass(10 * SECOND).await;
    let rows = async || stage.stored::<serde_json::Value>(1, "millet.requests").await["millet.rows"].as_u64();
    let created_count = outside(|outside| outside.created_count);
    assert_eq!(rows().await, Some(20));
    stage.cluster.skip(25 * 3600 * SECOND).await;
    pass(11 * SECOND).await;
    assert_eq!((rows().await, stage.inbox(1).await), (Some(0), vec![]));
    assert_eq!(outside(|outside| outside.created_count), created_count);
}

/// Shows G6.
#[tokio::test(start_paused = true)]
async fn g11_a_player_at_the_bound_of_answers_is_refused_and_loses_none() {
    let mut stage = Stage::with(|options| options.player_answer_bytes(1000)).await;
    let of = |stage: &Stage, user, key| {
        ScriptRef::from((*stage.get(key)).clone().with_context("millet.user", user))
    };
    let (flooder, mut count) = (of(&stage, "flooder", 1), 0);
    while count < 100 && flooder.once(count, vec![Add(1)]).await.is_ok() {
        count += 1;
    }
    assert_eq!(count, 11);
    stage.cluster.crash(stage.host_of(1).await);
    pass(6 * SECOND).await;
    assert_error(flooder.once(50, vec![]).await, "Overloaded", "player_answer_bytes");
    assert_error(flooder.both(50, vec![]).await, "Overloaded", "player_answer_bytes");
    assert_eq!(flooder.once(0, vec![Add(1)]).await, Ok(1));
    assert_eq!(of(&stage, "honest", 1).once(51, vec![]).await, Ok(11));

    let mut taken_count = 0;
    for key in 100..200 {
        taken_count += u32::from(of(&stage, "flooder", key).once(1, vec![]).await.is_ok());
    }
    assert!((22..=44).contains(&taken_count), "two nodes have taken {taken_count}");
    stage.cluster.skip(24 * 3600 * SECOND).await;
    assert_eq!(flooder.once(50, vec![]).await, Ok(11));
}

#[tokio::test(start_paused = true)]
async fn t12_a_stored_err_behind_an_alias_fails_a_message_too() {
    let stage = Stage::with(|options| options.message_tries(1)).await;
    assert_eq!(stage.get(2).refuse(1).await, Ok(Err("no".into())));
    stage.run(1, vec![PostRefuse(2)]).await;
    pass(SECOND).await;
    assert_eq!(stage.parked(2).await, [r#"refused: {"Err":"no"}"#]);
}

/// The simulated time in which 64 callers make the calls with these numbers.
async fn time_of(
    numbers: Range<u32>,
    call: impl AsyncFn(u32) -> Result<usize, CallError<String>>,
) -> Duration {
    let start = Instant::now();
    let heard: Vec<_> = stream::iter(numbers).map(|number| call(number)).buffer_unordered(64).collect().await;
    assert_eq!(heard.into_iter().find(Result::is_err), None);
    start.elapsed()
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn g11_requests_of_a_busy_grain_share_rounds_of_the_store_and_their_retries_run_nothing() {
    for is_hot in [true, false] {
        let mut stage = if is_hot { Stage::with(GrainOptions::hot).await } else { Stage::start().await };
        let one = stage.get(1);
        let request = async |id: u32| {
            let player =
                ScriptRef::from((*one).clone().with_context("millet.user", format!("p{}", id % 300)));
            let steps = vec![Charge];
            if is_hot { player.once(id, steps).await } else { player.both(id, steps).await }
        };
        let round = SECOND / 200;
        stage.cluster.slow_store(round);
        // The second activation finds more answers than a page has, and players who have some.
        for ids in [0..1280, 1280..2560] {
            let host = stage.host_of(1).await;
            stage.cluster.leave(host).await;
            stage.log(1).await;
            let time = time_of(ids, &request).await;
            // Without ids, 64 calls take two rounds.
            assert!(time <= 1280 / 64 * 4 * round, "{time:?}");
        }
        assert_eq!(outside(|outside| std::mem::take(&mut outside.charges).len()), 2560);
        stage.cluster.slow_store(Duration::ZERO);
        time_of(0..2560, &request).await;
        assert_eq!(outside(|outside| outside.charges.len()), 0);
        assert_eq!(
            stage.stored::<serde_json::Value>(1, "millet.requests").await["millet.rows"],
            2560 + 300 + 1
        );
    }
}

#[tokio::test(start_paused = true)]
async fn q1_a_request_hears_nothing_of_an_answer_that_is_then_lost() {
    let stage = Stage::with(GrainOptions::hot).await;
    let one = stage.get(1);
    one.once(0, vec![]).await.unwrap();
    stage.cluster.slow_store(SECOND);
    let _trap = stage.cluster.inject(Writes::any(), StoreFault::LoseRequest);
    // The request, its retry, and its id with other arguments.
    for heard in join_all([1, 1, 2].map(|item| one.once(1, vec![Add(item)]))).await {
        assert_error(heard, "Unknown", "");
    }
    stage.cluster.slow_store(SECOND / 10);
    assert_eq!(join_all([2, 2].map(|item| one.once(1, vec![Add(item)]))).await, [Ok(1), Ok(1)]);
    assert_eq!(stage.log(1).await, [2]);
}

#[tokio::test(start_paused = true)]
async fn a_hot_grain_moves_while_answers_wait_for_their_commit_and_no_request_fails() {
    for options in [GrainOptions::hot, |options| leased(options).hot()] {
        let mut stage = Stage::with(options).await;
        let (one, host) = (stage.get(1), stage.host_of(1).await);
        stage.cluster.slow_store(SECOND / 20);
        let requests = time_of(0..400, async |id| one.once(id, vec![WaitMs(3), Add(id)]).await);
        tokio::join!(requests, after(800, stage.cluster.leave(host)));
        assert_eq!(stage.log(1).await.len(), 400);
    }
}

/// Makes an error of its own of any failure of the step.
fn wrapped(step: Step) -> Step {
    Or(step.into(), Refuse.into())
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn g11_an_error_after_a_failed_call_is_no_answer() {
    let call = wrapped(Call(9, vec![Broken(Panic.into()), Add(500)]));
    let stage = Stage::start().await;
    let steps = vec![Add(1), call];
    assert_eq!(stage.get(1).once(1, steps.clone()).await, refused());
    assert_eq!(stage.log(1).await, [0; 0]);
    outside(|outside| outside.is_mended = true);
    for _ in 0..2 {
        assert_eq!(stage.get(1).once(1, steps.clone()).await, Ok(1));
    }
    assert_eq!(stage.log(9).await, [500]);
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn g11_a_lost_write_of_a_callee_is_no_answer_whatever_error_wraps_it() {
    let credit = wrapped(Pay(9, vec![Add(500)]));
    for fault in [StoreFault::LoseRequest, StoreFault::LoseAnswer] {
        // The caller hears the method's own error only if that hides nothing.
        for (steps, is_heard, count) in [
            (vec![credit.clone()], true, 0),
            (vec![Add(1), credit.clone()], false, 1),
            (vec![wrapped(Pay(2, vec![credit.clone()]))], true, 0),
        ] {
            let stage = Stage::start().await;
            let _trap = stage.cluster.inject(Writes::of::<ScriptService>(9), fault.clone());
            match stage.get(1).once(1, steps.clone()).await {
                heard if is_heard => assert_eq!(heard, refused()),
                heard => assert_error(heard, "Unknown", "retry"),
            }
            assert_eq!(stage.get(1).once(1, steps.clone()).await, Ok(count), "{fault:?} {steps:?}");
            assert_eq!(stage.log(9).await, [500]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn g11_an_error_that_may_follow_a_refund_stays_whichever_grain_charges_or_refunds() {
    let (charge, deliver) = (Pay(3, vec![Add(4)]), Call(9, vec![First(0, Panic.into()), Add(1)]));
    let or_else = |step: &Step, then: Vec<Step>| Or(step.clone().into(), Times(1, then).into());
    let refund = || vec![Pay(3, vec![Add(5)]), Refuse];
    let fails_again = Or(Call(8, vec![Panic]).into(), Refuse.into());
    for steps in [
        vec![charge.clone(), or_else(&deliver, refund())],
        vec![charge.clone(), or_else(&deliver, vec![Post(3, vec![Add(5)]), Refuse])],
        vec![charge.clone(), or_else(&deliver, vec![Pay(3, vec![Add(5)]), fails_again])],
        vec![charge.clone(), Call(2, vec![or_else(&deliver, refund())])],
        vec![or_else(&Call(2, vec![charge.clone(), or_else(&deliver, vec![Refuse])]), refund())],
    ] {
        let stage = Stage::start().await;
        for _ in 0..2 {
            assert_eq!(stage.get(1).once(1, steps.clone()).await, refused(), "{steps:?}");
        }
        pass(SECOND).await;
        assert_eq!([stage.log(3).await, stage.log(9).await], [vec![4, 5], vec![]], "{steps:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn g11_an_error_that_a_grain_in_between_makes_of_a_failed_call_is_no_answer() {
    let ways: [fn(u64, Vec<Step>) -> Step; 3] = [Call, Pay, |key, steps| Call(key, vec![Call(8, steps)])];
    for way in ways {
        for (is_near, is_outage) in [(true, true), (true, false), (false, true), (false, false)] {
            let stage = Stage::start().await;
            let between = if is_near { stage.near().await } else { stage.far().await };
            let _trap = is_outage
                .then(|| stage.cluster.inject(Writes::of::<ScriptService>(9), StoreFault::LoseRequest));
            let first = if is_outage { Pad(String::new()) } else { First(0, Panic.into()) };
            let steps = vec![wrapped(way(between, vec![wrapped(Pay(9, vec![first, Add(500)]))]))];
            assert_eq!(stage.get(1).once(1, steps.clone()).await, refused());
            for _ in 0..2 {
                assert_eq!(stage.get(1).once(1, steps.clone()).await, Ok(0), "{steps:?}");
            }
            assert_eq!(stage.log(9).await, [500]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_plain_method_keeps_its_own_error_unless_it_hides_a_failure_from_a_request() {
    let stage = Stage::start().await;
    let hiding = Call(2, vec![wrapped(Call(9, vec![Panic]))]);
    assert_eq!(stage.get(1).plain(vec![hiding.clone()]).await, refused());
    assert_error(stage.get(1).once(1, vec![hiding]).await, "Unknown", "`plain` returned an error after");
    for _ in 0..2 {
        assert_eq!(stage.get(1).once(2, vec![Call(2, vec![Need(1)])]).await, refused());
        stage.run(2, vec![Add(1)]).await;
    }
}

/// Callers by JSON can read such an answer, so it is not refused.
#[tokio::test(start_paused = true)]
async fn g11_an_answer_that_its_type_cannot_read_is_reported_from_the_first_call_and_takes_effect_once() {
    let stage = Stage::start().await;
    let host = stage.cluster.node(stage.host_of(1).await);
    for caller in [host, stage.node()] {
        assert_error(caller.get::<ScriptService>(1).sparse(1).await, "Unknown", "field items is missing");
    }
    assert_eq!(stage.stored::<u32>(1, "behind").await, 1);
}
