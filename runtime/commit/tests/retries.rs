//! Turns that run again: their calls of `#[once]` methods and their outside effects happen once (T13, T14).

use millet::testing::{CrashAt, StoreFault, Writes, eventually, pass};
use millet_commit::inbox::Verb;

use crate::stage::{SECOND, ScriptService, Stage, Step, Step::*, assert_error, leased, outside, refused};

fn pay(key: u64) -> Step {
    Pay(key, vec![Add(100)])
}

/// Grain 2 gets a message, and has time for all its tries.
async fn sent(steps: Vec<Step>) -> Stage {
    let stage = Stage::built(leased, |node| node.counters().reminders()).await;
    stage.run(1, vec![Post(2, steps)]).await;
    pass(35 * SECOND).await;
    stage
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn t13_a_request_that_an_argument_names_charges_and_pays_once_through_a_crash() {
    let stage = Stage::start().await;
    let trap = stage.cluster.inject(Writes::of::<ScriptService>(1), StoreFault::Crash(CrashAt::Before));
    for (receipt, count) in [(7, 1), (7, 1), (8, 2)] {
        eventually(async || stage.get(1).once(receipt, vec![Charge, pay(2), Add(1)]).await.ok()).await;
        let charges = outside(|outside| outside.charges.len());
        assert_eq!([stage.log(1).await.len(), charges, stage.log(2).await.len()], [count; 3]);
    }
    assert_eq!(trap.hits().len(), 1);
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t14_calls_in_another_order_pay_once_through_a_crash() {
    let stage = Stage::start().await;
    let trap = stage.cluster.inject(Writes::of::<ScriptService>(2), StoreFault::Crash(CrashAt::Before));
    stage.run(1, vec![PostAfter(2, 1, vec![Shuffled((10..18).map(pay).collect()), Add(1)])]).await;
    pass(10 * SECOND).await;
    for key in 10..18 {
        assert_eq!(stage.log(key).await, [100]);
    }
    assert_eq!((stage.log(2).await, trap.hits().len()), (vec![1], 1));
}

#[tokio::test(start_paused = true)]
async fn t14_a_retry_pays_once_whatever_else_the_first_try_has_called() {
    let (cached, detached) = (First(1, Call(9, vec![]).into()), PayDetached(3, vec![Add(100)]));
    for (steps, count) in [
        (vec![cached.clone(), pay(3)], 1),
        (vec![AddId, pay(3)], 1),
        (vec![detached.clone()], 1),
        (vec![Call(4, vec![cached, detached.clone()])], 1),
        (vec![Tell(4, vec![detached.clone()])], 1),
        (vec![pay(3), pay(5), detached, pay(3)], 3),
    ] {
        let stage = sent([steps.clone(), vec![First(0, Refuse.into())]].concat()).await;
        assert_eq!((stage.log(3).await.len(), stage.inbox(2).await), (count, vec![]), "{steps:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn t14_a_retry_with_other_arguments_is_refused() {
    let stage = sent(vec![Shuffled(vec![pay(3), Pay(3, vec![Add(5)])]), Refuse]).await;
    assert_eq!(stage.log(3).await, [5, 100]);
    assert!(stage.parked(2).await[0].contains("other arguments"));
}

#[tokio::test(start_paused = true)]
async fn t14_the_answers_of_a_parked_message_stay_for_as_long_as_it_does() {
    let stage = sent(vec![pay(3), Broken(Refuse.into()), Add(1)]).await;
    let days = async || {
        for _ in 0..3 {
            stage.cluster.skip(25 * 3600 * SECOND).await;
            pass(11 * SECOND).await;
        }
    };
    days().await;
    outside(|outside| outside.is_mended = true);
    assert_eq!(stage.order(Verb::Retry).await, 1);
    days().await;
    assert_eq!([stage.log(2).await, stage.log(3).await], [[1], [100]]);
    assert_eq!(stage.stored::<serde_json::Value>(3, "millet.requests").await["millet.rows"], 0);
}

#[tokio::test(start_paused = true)]
async fn t16_a_retry_succeeds_once_the_cause_of_a_stored_refusal_is_mended() {
    let debit = Pay(3, vec![Need(1), Add(5)]);
    for (step, wallet) in [
        (debit.clone(), &[50, 5][..]),
        (Call(5, vec![Pay(4, vec![debit.clone()])]), &[50, 5]),
        // Another wallet has paid in its place.
        (Or(debit.into(), pay(4).into()), &[50]),
    ] {
        let stage = sent(vec![step, Broken(Refuse.into()), Add(1)]).await;
        stage.run(3, vec![Add(50)]).await;
        outside(|outside| outside.is_mended = true);
        assert_eq!(stage.order(Verb::Retry).await, 1);
        pass(SECOND).await;
        assert_eq!((stage.log(2).await, &stage.log(3).await[..]), (vec![1], wallet));
    }
}

#[tokio::test(start_paused = true)]
async fn g11_a_refusal_after_any_effect_stays() {
    let item = || vec![Add(1)];
    let refund = Or(Pay(4, vec![Refuse]).into(), pay(5).into());
    for effect in [
        Add(1),
        pay(4),
        refund,
        Join(4, item()),
        Call(4, item()),
        Tell(4, item()),
        NamedTimer(item()),
        Charge,
    ] {
        let stage = sent(vec![Pay(3, vec![effect.clone(), First(0, Refuse.into())])]).await;
        assert_eq!(stage.parked(2).await.len(), 1, "it has run again after {effect:?}");
    }
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn g11_a_refusal_within_a_committed_transaction_is_stored() {
    let stage = Stage::start().await;
    let debit = |key| Box::new(JoinOnce(key, vec![Need(1), Add(5)]));
    for wallet in [4, 3] {
        stage.run(wallet, vec![Add(50)]).await;
        assert_eq!(stage.get(1).atomic(vec![Or(debit(3), debit(4))]).await, Ok(0));
    }
    assert_eq!([stage.log(3).await, stage.log(4).await], [vec![50], vec![50, 5]]);
}

#[tokio::test(start_paused = true)]
async fn t16_a_message_that_is_too_slow_for_its_calls_uses_its_tries() {
    let stage = Stage::with(|options| options.message_tries(2)).await;
    stage.run(1, vec![Post(2, vec![WaitMs(21_000), pay(3)])]).await;
    pass(45 * SECOND).await;
    assert_eq!(stage.parked(2).await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn t16_a_once_reminder_is_repeated_after_an_error_and_pays_once_for_days() {
    let stage = sent(vec![Remind(vec![Add(1), pay(3), Broken(Refuse.into())])]).await;
    for _ in 0..3 {
        stage.cluster.skip(13 * 3600 * SECOND).await;
        pass(61 * SECOND).await;
    }
    outside(|outside| outside.is_mended = true);
    pass(61 * SECOND).await;
    assert_eq!([stage.log(2).await, stage.log(3).await], [[1], [100]]);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_draws_ids_from_blocks_that_no_abort_gives_back() {
    let stage = Stage::built(leased, |node| node.counters()).await;
    assert_eq!(stage.get(1).atomic(vec![AddId, Refuse]).await, refused());
    assert_eq!(stage.get(1).atomic(vec![Times(1100, vec![AddId])]).await, Ok(1100));
    assert!(stage.log(1).await.into_iter().eq(2..1102));
}

fn credit(coins: u32) -> Step {
    Join(3, vec![Add(coins)])
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t14_a_failing_message_commits_each_transaction_once() {
    for (step, wallet) in [
        (credit(5), &[5][..]),
        (Times(2, vec![credit(5)]), &[5, 5]),
        (Call(4, vec![credit(5)]), &[5]),
        (Join(4, vec![credit(5)]), &[5]),
        (Join(4, vec![Post(3, vec![Add(5)])]), &[5]),
        (Read(4, vec![Post(3, vec![Add(5)])]), &[5]),
    ] {
        let stage = sent(vec![step.clone(), Join(5, vec![Need(1), Add(1)]), Add(1)]).await;
        assert_eq!((&stage.log(3).await[..], stage.parked(2).await.len()), (wallet, 1), "{step:?}");
        // A refused transaction has committed nothing, so it runs again.
        stage.run(5, vec![Add(50)]).await;
        assert_eq!(stage.order(Verb::Retry).await, 1);
        pass(SECOND).await;
        assert_eq!([stage.log(2).await, stage.log(3).await, stage.log(5).await], [&[1], wallet, &[50, 1]]);
    }
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t14_a_transaction_commits_once_through_a_crash_of_its_caller() {
    let steps = || vec![credit(5), Add(1)];
    for start in [PostAfter(2, 1, steps()), Call(2, vec![Remind(steps())])] {
        let stage = Stage::built(leased, |node| node.reminders()).await;
        stage.run(1, vec![start]).await;
        let trap = stage.cluster.inject(Writes::of::<ScriptService>(2), StoreFault::Crash(CrashAt::Before));
        pass(90 * SECOND).await;
        assert_eq!((stage.log(2).await, stage.log(3).await, trap.hits().len()), (vec![1], vec![5], 1));
    }
}

/// Shows G11.
#[tokio::test(start_paused = true)]
async fn t14_a_retried_request_commits_its_transaction_once() {
    let (stage, steps) = (Stage::start().await, vec![Or(credit(5).into(), Refuse.into())]);
    let _trap = stage.cluster.inject(Writes::of::<ScriptService>(3), StoreFault::LoseAnswer);
    assert_eq!(stage.get(1).once(1, steps.clone()).await, refused());
    assert_eq!(stage.get(1).once(1, steps).await, Ok(0));
    assert_eq!(stage.log(3).await, [5]);
}

#[tokio::test(start_paused = true)]
async fn t14_a_transaction_with_other_arguments_parks_a_message_and_stops_no_reminder() {
    let steps = vec![Shuffled(vec![credit(5), credit(7)]), First(0, Refuse.into()), Add(1)];
    let stage = Stage::with(|options| options.message_tries(2)).await;
    stage.run(1, vec![Post(2, steps.clone())]).await;
    pass(SECOND).await;
    assert_eq!(stage.log(3).await, [7, 5]);
    assert!(stage.parked(2).await[0].contains("other arguments"));

    let stage = sent(vec![Remind(steps)]).await;
    assert_eq!([stage.log(2).await, stage.log(3).await], [vec![1], vec![7, 5, 5, 7]]);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_stores_no_answer_unless_it_has_an_effect_and_may_be_retried() {
    let stage = sent(vec![Join(4, vec![Read(5, vec![])]), Read(6, vec![]), JoinIdempotent(7)]).await;
    stage.run(1, vec![credit(5)]).await;
    for key in 3..8 {
        assert_eq!(stage.stored::<serde_json::Value>(key, "millet.requests").await, serde_json::Value::Null);
    }
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_has_changed_a_manual_state_does_not_say_that_it_has_not_run() {
    let (stage, aborts) = (Stage::start().await, Join(9, vec![Timer]));
    assert_error(stage.get(1).plain(vec![aborts.clone()]).await, "Aborted", "");
    assert_error(stage.get(1).plain(vec![NoteManual, aborts]).await, "Unknown", "");
}
