//! Transactions under conflicts, misuse and faults.

use futures::future::join_all;
use millet::testing::{CrashAt, StoreFault, Writes, pass};
use tokio::{join, time::Instant};

use crate::stage::{SECOND, Stage, Step::*, assert_error, refused};

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn t8_transactions_in_every_order_all_commit_in_one_order() {
    let stage = &Stage::start().await;
    let began = Instant::now();
    let all = (0..60_u32).map(|item| async move {
        let [a, b, c] = [0, 1, 2].map(|hop| u64::from(item + hop * (1 + item % 2)) % 3);
        stage
            .get(a)
            .atomic(vec![
                WaitMs(1),
                Join(b, vec![Join(c, vec![]), Add(item)]),
                Add(item),
                Join(c, vec![Add(item)]),
            ])
            .await
    });
    assert_eq!(join_all(all).await.into_iter().find(Result::is_err), None);
    assert!(began.elapsed() < SECOND, "on the test's clock, no wait has ended by a time-out");
    let log = stage.log(0).await;
    assert_eq!((log.len(), &stage.log(1).await, &stage.log(2).await), (60, &log, &log));
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn t9_an_abort_restores_everything_and_keeps_earlier_changes() {
    let stage = Stage::start().await;
    stage.get(2).plain(vec![Add(1), Note(1)]).await.unwrap();
    let changes = vec![Add(2), Note(2), SaveManual, Post(3, vec![Add(2)])];
    assert_eq!(stage.get(1).atomic(vec![Add(2), Join(2, changes), Refuse]).await, refused());
    assert_eq!(stage.get(2).notes().await, Ok((1, 1)));
    assert_eq!([stage.stored::<u32>(2, "behind").await, stage.stored(2, "manual").await], [1, 0]);

    stage.get(1).atomic(vec![Join(2, vec![SaveManual])]).await.unwrap();
    pass(SECOND).await;
    assert_eq!([stage.log(1).await, stage.log(2).await, stage.log(3).await], [vec![], vec![1], vec![]]);
    assert_eq!(stage.stored::<u32>(2, "manual").await, 1);
}

#[tokio::test(start_paused = true)]
async fn t5_t8_misuse_aborts_and_says_what_to_do() {
    let stage = Stage::start().await;
    for (step, words) in [
        (Try(2, vec![Add(1), Refuse]), "after a change"),
        (Try(2, vec![Join(3, vec![Add(1)]), Refuse]), "after a change"),
        (Try(2, vec![Add(1), WaitMs(2000)]), "test.Script/2"),
        (Try(2, vec![Add(1), Panic]), "panicked"),
        (Try(2, vec![Join(1, vec![])]), "wait for itself"),
        (Abandon(2, vec![Join(3, vec![Add(1)])]), "await every call"),
        (Call(2, vec![Add(1)]), "mark it with #[transaction]"),
        (Tell(2, vec![Add(1)]), "use `ctx.send`"),
        (Timer, "a timer"),
    ] {
        assert_error(stage.get(1).atomic(vec![Add(1), step]).await, "Aborted", words);
        assert_eq!([stage.log(1).await, stage.log(2).await, stage.log(3).await], [[0; 0]; 3], "{words}");
    }
    assert_error(stage.get(1).only_joins().await, "Aborted", "only joins");
    assert_error(stage.get(1).atomic(vec![Join(2, vec![Add(1)]), Panic]).await, "Panicked", "");
    assert_eq!(stage.get(2).atomic(vec![Try(1, vec![Refuse]), Add(1)]).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn t7_a_held_grain_runs_no_other_turn_and_gives_way_to_a_plain_turn_that_needs_it() {
    let stage = Stage::start().await;
    let (one, two) = (stage.get(1), stage.get(2));
    let read = async {
        pass(SECOND / 2).await;
        two.notes().await
    };
    assert_eq!(
        join!(one.atomic(vec![Join(2, vec![Note(1)]), WaitMs(1000), Refuse]), read),
        (refused(), Ok((0, 0)))
    );

    let plain = two.plain(vec![WaitMs(100), Call(1, vec![Add(1)])]);
    assert_eq!(join!(one.atomic(vec![Add(2), WaitMs(100), Join(2, vec![Add(2)])]), plain), (Ok(2), Ok(0)));
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn t1_t2_t6_a_commit_without_an_answer_is_unknown_and_cannot_land_behind_its_grains() {
    let stage = Stage::start().await;
    for fault in [StoreFault::LoseAnswer, StoreFault::TimeOut] {
        let trap = stage.cluster.inject(Writes::any(), fault);
        assert_error(
            stage.get(1).atomic(vec![Add(1), Join(2, vec![Add(1)])]).await,
            "Unknown",
            "stored or not",
        );
        assert_eq!(stage.log(2).await, [1]);
        trap.release().await;
        assert_eq!([stage.log(1).await, stage.log(2).await], [[1], [1]]);
    }
}

#[tokio::test(start_paused = true)]
async fn t3_t4_a_transaction_is_repeated_if_one_of_its_grains_fails_over() {
    for (first, last, heard, log) in
        [(Need(0), Add(1), Ok(1), vec![9]), (Add(1), Add(2), Ok(0), vec![9, 1, 2])]
    {
        let mut stage = Stage::start().await;
        let far = stage.far().await;
        let (host, began) = (stage.host_of(far).await, Instant::now());
        let last = if let Add(2) = last { Join(far, vec![last]) } else { last };
        let one = crate::stage::ScriptRef::from((*stage.get(1)).clone().with_deadline(60 * SECOND));
        let failover = async {
            pass(SECOND).await;
            stage.cluster.crash(host);
            pass(SECOND).await;
            stage.get(far).plain(vec![Add(9)]).await
        };
        assert_eq!(
            join!(one.atomic(vec![Join(far, vec![first]), WaitMs(8000), last]), failover),
            (heard, Ok(1))
        );
        assert!(began.elapsed() >= 16 * SECOND, "it has run twice");
        assert_eq!(stage.log(far).await, log);
    }
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn g10_a_grain_is_free_when_its_coordinators_session_has_ended() {
    for at in [CrashAt::Before, CrashAt::During, CrashAt::Late, CrashAt::After] {
        let stage = Stage::start().await;
        let far = stage.far().await;
        let (_trap, began) = (stage.cluster.inject(Writes::any(), StoreFault::Crash(at)), Instant::now());
        let heard = stage.get(1).atomic(vec![Add(1), Join(far, vec![Add(1)])]).await;
        let log = stage.log(far).await;
        assert!(
            began.elapsed() <= 5 * SECOND,
            "{at:?}: free after {:?} of the test's clock",
            began.elapsed()
        );
        assert_eq!(stage.log(1).await, log);
        assert_eq!(
            log.len(),
            usize::from(matches!(at, CrashAt::During | CrashAt::After)),
            "{at:?}: {heard:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn g3_a_leaving_node_and_its_transactions_do_not_wait_for_each_other() {
    for calls_again in [false, true] {
        let mut stage = Stage::start().await;
        let (host, near, one) = (stage.host_of(1).await, stage.near().await, stage.get(1));
        let last = if calls_again { Join(near, vec![]) } else { Need(0) };
        let began = Instant::now();
        let leave = async {
            pass(SECOND / 10).await;
            stage.cluster.leave(host).await
        };
        assert_eq!(join!(one.atomic(vec![Join(near, vec![Add(1)]), WaitMs(1000), last]), leave).0, Ok(0));
        assert!(began.elapsed() < 4 * SECOND, "{:?} of the test's clock", began.elapsed());
        assert_eq!(stage.log(near).await, [1]);
    }
}

#[tokio::test(start_paused = true)]
async fn g3_a_transaction_holds_nothing_while_it_waits_for_a_failover() {
    let mut stage = Stage::start().await;
    let (far, one) = (stage.far().await, stage.get(1));
    let host = stage.host_of(far).await;
    stage.cluster.crash(host);
    let read = async {
        pass(SECOND).await;
        tokio::time::timeout(SECOND / 2, one.log()).await
    };
    assert_eq!(join!(one.atomic(vec![Add(1), Join(far, vec![Add(1)])]), read), (Ok(1), Ok(Ok(vec![]))));
}

#[tokio::test(start_paused = true)]
async fn t9_a_timer_is_cancelled_only_if_the_transaction_commits() {
    let stage = Stage::start().await;
    for (key, last, log) in [(1, Refuse, &[1][..]), (2, Need(0), &[])] {
        for owner in [key, key + 10] {
            stage.run(owner, vec![NamedTimer(vec![Add(1)])]).await;
        }
        let _heard = stage.get(key).atomic(vec![CancelTimer, Join(key + 10, vec![CancelTimer]), last]).await;
        pass(6 * SECOND).await;
        assert_eq!([stage.log(key).await, stage.log(key + 10).await], [log; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_plain_turns_whose_transactions_need_each_others_grain_one_goes_on() {
    let stage = Stage::start().await;
    let began = tokio::time::Instant::now();
    let ring =
        async |a, b| stage.get(a).plain(vec![WaitMs(10), Join(b + 10, vec![Join(b, vec![Add(1)])])]).await;
    let (one, two) = tokio::join!(ring(1, 2), ring(2, 1));
    assert_eq!(one, Ok(0));
    assert_error(two, "Aborted", "test.Script/1 -> test.Script/2");
    assert!(began.elapsed() < 2 * SECOND, "of simulated time");
}
