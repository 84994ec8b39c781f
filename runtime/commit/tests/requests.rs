//! Requests with an id.

use millet::testing::{CrashAt, StoreFault, Writes, pass};

use crate::stage::{SECOND, ScriptRef, Stage, Step::*, assert_error, outside, refused};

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
