//! What delays a message and what does not (T16). All times are simulated.

use millet::testing::pass;

use crate::stage::{SECOND, Stage, Step, Step::*, assert_error};

/// Keeps a grain in one turn.
async fn occupy(stage: &Stage, key: u64, seconds: u64) {
    stage.run(99, vec![Tell(key, vec![WaitMs(seconds * 1000)])]).await;
    pass(SECOND).await;
}

/// Messages that need grain 9 in each way, and pass its error on or make their own of it.
async fn send_all(stage: &Stage, plain: Step, joined: Step) -> usize {
    let own = |step: &Step| Or(step.clone().into(), Refuse.into());
    let sends = vec![
        Post(10, vec![plain.clone()]),
        Post(11, vec![own(&plain)]),
        Post(12, vec![Call(22, vec![Note(1), plain])]),
        PostAtomic(13, vec![joined.clone()]),
        PostAtomic(14, vec![Join(24, vec![own(&joined)])]),
        Post(15, vec![Join(25, vec![joined])]),
    ];
    stage.run(1, sends.clone()).await;
    sends.len()
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t16_a_quarantine_delays_messages_and_uses_no_tries() {
    let stage = Stage::with(|options| options.message_tries(1)).await;
    for _ in 0..4 {
        assert!(stage.get(9).plain(vec![Panic]).await.is_err());
    }
    assert_error(stage.get(9).plain(vec![]).await, "Quarantined", "");
    let count = send_all(&stage, Call(9, vec![Add(1)]), Join(9, vec![Add(1)])).await;
    pass(75 * SECOND).await;
    assert_eq!(stage.log(9).await.len(), count);
}

#[tokio::test(start_paused = true)]
async fn t16_a_full_inbox_delays_messages_and_uses_no_tries() {
    let stage = Stage::with(|options| options.message_tries(1)).await;
    occupy(&stage, 9, 45).await;
    for _ in 0..4 {
        stage.run(4, vec![Times(2500, vec![Post(9, vec![])])]).await;
    }
    let count = send_all(&stage, Post(9, vec![Add(1)]), Post(9, vec![Add(1)])).await;
    pass(70 * SECOND).await;
    assert_eq!(stage.log(9).await.len(), count);
}

#[tokio::test(start_paused = true)]
async fn t16_one_message_counts_as_one_panic() {
    let stage = Stage::start().await;
    stage.run(1, vec![PostAtomic(2, vec![Join(9, vec![Panic])]), Post(3, vec![Call(8, vec![Panic])])]).await;
    for _ in 0..35 {
        pass(SECOND).await;
        stage.run(8, vec![Call(9, vec![])]).await;
    }
    assert_eq!([stage.parked(2).await.len(), stage.parked(3).await.len()], [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn many_pages_behind_a_failing_message_hold_up_no_other_sender() {
    let stage = Stage::start().await;
    let large = vec![Pad("x".repeat(600_000)), Add(3)];
    stage.run(3, vec![Post(2, vec![Need(2)])]).await;
    for _ in 0..12 {
        stage.run(3, vec![Times(3, vec![Post(2, large.clone()), PostAfter(2, 0, large.clone())])]).await;
    }
    stage.run(1, vec![Post(2, vec![Add(1)]), PostAfter(2, 0, vec![Add(2)])]).await;
    pass(SECOND).await;
    assert_eq!(stage.log(2).await, [vec![1, 2], vec![3; 72]].concat());
}

#[tokio::test(start_paused = true)]
async fn sent_transactions_that_wait_for_a_stuck_grain_hold_up_only_their_senders() {
    let stage = Stage::start().await;
    occupy(&stage, 9, 40).await;
    for key in 10..15 {
        stage.run(key, vec![PostAtomic(2, vec![Join(9, vec![Add(1)])]), Post(2, vec![Add(2)])]).await;
    }
    stage.run(1, vec![Post(2, vec![Add(1)])]).await;
    pass(6 * SECOND).await;
    assert_eq!(stage.log(2).await, [1]);
    pass(130 * SECOND).await;
    assert_eq!([stage.log(2).await, stage.log(9).await], [vec![1, 2, 2, 2, 2, 2], vec![1; 5]]);
}

#[tokio::test(start_paused = true)]
async fn messages_that_have_waited_behind_a_parked_one_do_not_pause_again() {
    let stage = Stage::start().await;
    stage.run(1, vec![Times(20, vec![Post(2, vec![Refuse])]), Post(2, vec![Add(1)])]).await;
    pass(50 * SECOND).await;
    assert_eq!((stage.log(2).await, stage.parked(2).await.len()), (vec![1], 20));
}

#[tokio::test(start_paused = true)]
async fn a_due_message_goes_ahead_of_those_sent_after_its_time() {
    let stage = Stage::start().await;
    let bids = Times(1100, vec![Post(2, vec![WaitMs(10)])]);
    stage.run(2, vec![PostAfter(2, 5, vec![Add(2)])]).await;
    stage.run(1, vec![bids.clone(), Post(2, vec![Add(1)])]).await;
    pass(6 * SECOND).await;
    stage.run(1, vec![Post(2, vec![Add(3)]), bids]).await;
    pass(8 * SECOND).await;
    assert_eq!(stage.log(2).await, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn messages_for_tomorrow_leave_room_for_those_of_today() {
    let stage = Stage::start().await;
    for _ in 0..4 {
        stage.run(2, vec![Times(2600, vec![PostAfter(2, 86_400, vec![])])]).await;
    }
    stage.run(1, vec![Pay(2, vec![Add(1)]), Post(2, vec![Add(2)])]).await;
    pass(SECOND).await;
    assert_eq!(stage.log(2).await, [1, 2]);
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t16_a_message_that_has_timed_out_gets_more_time() {
    let slow = |seconds: u64| vec![CallSlowly(9, vec![WaitMs(seconds * 1000), Add(5)]), Add(1)];
    for (message, run_count) in [
        (Post(2, slow(11)), 2),
        (Post(2, slow(45)), 4),
        (Post(2, vec![WaitMs(11_000), Call(9, vec![Add(5)]), Add(1)]), 1),
        (PostAtomic(2, vec![WaitMs(11_000), Join(9, vec![Add(5)]), Add(1)]), 1),
    ] {
        let stage = Stage::start().await;
        stage.run(1, vec![message.clone()]).await;
        pass(400 * SECOND).await;
        assert_eq!(stage.log(2).await, [1], "{message:?}");
        assert!((1..=run_count).contains(&stage.log(9).await.len()), "{message:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn t16_a_timeout_that_repeats_uses_tries() {
    let stage = Stage::with(|options| options.message_tries(2)).await;
    stage.run(1, vec![Post(2, vec![Call(9, vec![WaitMs(10_100), Add(5)])])]).await;
    pass(150 * SECOND).await;
    assert_eq!((stage.parked(2).await.len(), stage.log(9).await.len()), (1, 5));
}
