//! Sends under crashes and failing turns.

use millet::{
    core::store::{Change, Commit, Outgoing, Part, StoreError, Token, Version, Write},
    prelude::GrainOptions,
    testing::{CrashAt, StoreFault, Writes, grain_id, pass},
};
use millet_commit::inbox::{Message, Verb};

use crate::stage::{SECOND, ScriptService, Stage, Step::*, assert_error, refused};

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t10_t11_sends_take_effect_once_and_in_order_whichever_side_crashes() {
    for (skip, at) in [
        (0, CrashAt::During),
        (1, CrashAt::Before),
        (1, CrashAt::During),
        (1, CrashAt::Late),
        (2, CrashAt::During),
    ] {
        let stage = Stage::start().await;
        let far = stage.far().await;
        let trap = stage.cluster.inject(Writes::any().skip(skip), StoreFault::Crash(at));
        let sends = vec![Post(far, vec![Add(1)]), PostAtomic(far, vec![Add(2)]), Post(far, vec![Add(3)])];
        let one = stage.get(1);
        let _heard = tokio::join!(one.plain(sends), pass(6 * SECOND));
        assert_eq!(stage.stored::<Vec<u32>>(far, "log").await, [1, 2, 3], "write {skip}, {at:?}");
        assert_eq!((trap.hits().len(), stage.inbox(far).await), (1, vec![]));
    }
}

/// Shows G8.
#[tokio::test(start_paused = true)]
async fn g8_a_send_is_stored_with_all_that_its_turn_saves_or_not_at_all() {
    let stage = Stage::start().await;
    let steps = vec![Note(1), Post(2, vec![Add(1)]), SaveManual];
    for (last, stored) in [(Panic, 0), (Need(0), 1)] {
        let _heard = stage.get(1).plain([steps.clone(), vec![last]].concat()).await;
        pass(SECOND).await;
        assert_eq!(
            [stage.stored(1, "behind").await, stage.stored(1, "manual").await, stage.log(2).await.len()],
            [stored; 3]
        );
    }
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t12_a_failing_message_holds_up_only_its_sender_until_it_is_parked() {
    let stage = Stage::with(|options| options.message_tries(4)).await;
    let mut sends = vec![Post(2, vec![Add(1), Need(4)]), Post(2, vec![Add(9), Panic]), Post(2, vec![Add(2)])];
    // More than a page.
    sends.extend(vec![Post(2, vec![]); 1100]);
    stage.get(1).plain(sends).await.unwrap();
    stage.get(3).plain(vec![Post(2, vec![Add(3)])]).await.unwrap();
    pass(SECOND).await;
    assert_eq!(stage.log(2).await, [3]);
    pass(5 * SECOND).await;
    assert_eq!(stage.log(2).await, [3, 2]);
    let reasons: Vec<_> =
        stage.inbox(2).await.into_iter().map(|message| message.parked.unwrap().why).collect();
    assert!(
        matches!(&reasons[..], [a, b] if a == r#"refused: "no""# && b.contains("panicked")),
        "{reasons:?}"
    );

    stage.get(2).plain(vec![Add(4)]).await.unwrap();
    assert_eq!(stage.order(Verb::Retry).await, 2);
    pass(SECOND).await;
    assert_eq!(stage.order(Verb::Drop).await, 1);
    assert_eq!((stage.log(2).await, stage.inbox(2).await), (vec![3, 2, 4, 1], vec![]));
}

#[tokio::test(start_paused = true)]
async fn t12_a_message_waits_an_hour_for_a_build_that_has_its_method() {
    let stage = Stage::start().await;
    let from = millet::GrainId::new(millet::GrainType::new("test.Newer").unwrap(), 1);
    let body = Message::new(from.clone(), "newer", Default::default(), 0).encode();
    let write = Write { grain: &from, slot: "s", shard: None, token: Token::ABOVE_ALL, version: Version(0) };
    let part = Part::new(write, Change::Clear).with_sent(vec![Outgoing {
        to: grain_id::<ScriptService>(2),
        due_ms: 0,
        body,
    }]);
    stage.cluster.store().commit(Commit::new(vec![part]).unwrap()).await.unwrap();
    for (minutes, is_parked) in [(1, false), (58, false), (3, true)] {
        stage.cluster.skip(minutes * 60 * SECOND).await;
        pass(11 * SECOND).await;
        assert_eq!(stage.inbox(2).await[0].parked.is_some(), is_parked);
    }
}

#[tokio::test(start_paused = true)]
async fn t11_a_message_runs_at_its_time_also_beyond_what_a_node_remembers() {
    let stage = Stage::with(|options| options.idle_after(SECOND)).await;
    stage.get(1).plain(vec![PostAfter(2, 70, vec![Add(2)]), PostAfter(2, 2, vec![Add(1)])]).await.unwrap();
    for (tenths, count) in [(19, 0), (2, 1), (678, 1), (2, 2)] {
        pass(tenths * SECOND / 10).await;
        assert_eq!(stage.stored::<Vec<u32>>(2, "log").await, [1, 2][..count]);
    }
}

/// Shows G6.
#[tokio::test(start_paused = true)]
async fn t12_senders_feel_a_full_inbox_until_it_has_room() {
    let stage = Stage::start().await;
    for _ in 0..4 {
        stage.run(1, vec![Times(2500, vec![Post(2, vec![Refuse])])]).await;
    }
    let (one, steps) = (stage.get(1), vec![Post(2, vec![]), Add(1)]);
    assert_error(one.plain(steps.clone()).await, "Unknown", "was not saved: no room");
    assert_error(one.plain(steps.clone()).await, "Overloaded", "inbox of test.Script/2");
    stage.order(Verb::Drop).await;
    pass(SECOND).await;
    assert_eq!(one.plain(steps).await, Ok(1));
}

/// Shows G8.
#[tokio::test(start_paused = true)]
async fn g8_a_turn_that_fails_after_a_refused_send_stores_nothing() {
    for options in [|options| options, GrainOptions::hot] {
        let stage = Stage::with(options).await;
        let (one, full) = (stage.get(1), StoreError::full_inbox(&grain_id::<ScriptService>(2)));
        stage.run(1, vec![PostAfter(2, 3600, vec![])]).await;
        let trap = stage.cluster.inject(Writes::any().times(usize::MAX), StoreFault::Refuse(full));
        assert_error(one.plain(vec![Add(1), Post(2, vec![])]).await, "Unknown", "no room");
        drop(trap);
        let too_large = Post(3, vec![Pad("x".repeat(1 << 20))]);
        for (id, send) in (0..).zip([Post(2, vec![]), too_large]) {
            stage.run(1, vec![Note(id + 1)]).await;
            assert!(one.plain(vec![Add(1), Post(3, vec![Add(1)]), send.clone()]).await.is_err());
            let as_own_error = vec![Add(1), Or(send.into(), Refuse.into())];
            assert_eq!(one.plain(as_own_error.clone()).await, refused());
            assert_eq!(one.once(id, as_own_error).await, refused());
            assert_eq!(one.once(id, vec![]).await, Ok(0), "the refusal was not stored");
            assert_eq!(one.notes().await.unwrap().0, id + 1, "an earlier turn's change is kept");
        }
        assert_eq!(one.plain(vec![Or(Post(2, vec![]).into(), Add(7).into())]).await, Ok(1));
        assert_eq!([stage.log(1).await, stage.log(3).await], [vec![7], vec![]]);
    }
}
