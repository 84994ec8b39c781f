//! Transactions that free a contested grain before their commit is stored. All times are simulated.

use std::assert_matches;

use futures::future::join_all;
use millet::{
    CallError, Ran,
    core::store::StoreError,
    prelude::GrainOptions,
    testing::{CrashAt, StoreFault, Writes, grain_id, pass},
};
use millet_commit::Counter;
use tokio::{join, time::Instant};

use crate::stage::{SECOND, ScriptService, Stage, Step, Step::*, assert_error, leased, outside, refused};

type Heard = Result<usize, CallError<String>>;

pub async fn after<T>(ms: u32, work: impl Future<Output = T>) -> T {
    pass(SECOND / 1000 * ms).await;
    work.await
}

impl Stage {
    async fn atomic_after(&self, ms: u32, key: u64, steps: Vec<Step>) -> Heard {
        after(ms, async { self.get(key).atomic(steps).await }).await
    }

    /// Changes a grain for 100 ms. If anything comes to wait meanwhile, the commit goes to the queue.
    async fn lead(&self, key: u64) -> Heard {
        self.atomic_after(0, key, vec![Put(1), WaitMs(100)]).await
    }

    /// Eight players each buy so often from grain 1, which takes 1 ms for each.
    async fn crowd(&self, purchases: u32) {
        let buyer = async |key| {
            for _ in 0..purchases {
                self.get(key).atomic(vec![Put(1), Join(1, vec![Put(1), WaitMs(1)])]).await.expect("it buys");
            }
        };
        join_all((10..18).map(buyer)).await;
    }

    async fn commit_count(&self, key: u64) -> u64 {
        let stored = self.cluster.store().look(&grain_id::<ScriptService>(key), "log").await;
        stored.expect("it is in memory").version.0
    }
}

fn of(key: u64) -> Writes {
    Writes::of::<ScriptService>(key)
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn purchases_from_all_nodes_share_the_commits_of_their_shop() {
    let with_history = |options: GrainOptions| options.history(3600 * SECOND);
    for options in [|options| options, leased, GrainOptions::hot, with_history] {
        let stage = Stage::with(options).await;
        join_all((1..=61).map(|key| stage.run(key, vec![Put(0)]))).await;
        stage.cluster.slow_store(SECOND / 10);
        let buy = |item: u32| {
            let last = if item.is_multiple_of(3) { Refuse } else { Need(0) };
            let sell = Join(1, vec![Put(item), Post(99, vec![Put(item)])]);
            stage.atomic_after(item, item.into(), vec![Put(item), sell, last])
        };
        let heard = join_all((2..=61).map(buy)).await;
        pass(5 * SECOND).await;
        let sold = stage.log(1).await;
        for (item, heard) in (2_u32..).zip(heard) {
            let expected = if item.is_multiple_of(3) { (refused(), 1, false) } else { (Ok(2), 2, true) };
            assert_eq!((heard, stage.log(item.into()).await.len(), sold.contains(&item)), expected);
        }
        assert_eq!((sold.len(), &sold[1..]), (41, &stage.log(99).await[..]));
        assert!(stage.commit_count(1).await <= 8, "{}", stage.commit_count(1).await);
    }
}

#[tokio::test(start_paused = true)]
async fn buyers_run_once_while_the_line_of_their_shop_moves() {
    let stage = Stage::start().await;
    stage.crowd(15).await;
    let repeats = (0..3).map(|node| stage.cluster.node(node).runtime().commits().read(Counter::Repeated));
    assert_eq!(stage.log(1).await.len(), 120);
    assert!(repeats.clone().sum::<u64>() < 60, "{:?}", Vec::from_iter(repeats));
}

#[tokio::test(start_paused = true)]
async fn t8_a_ring_through_a_busy_shop_ends_when_its_line_stalls() {
    for is_plain in [false, true] {
        let stage = Stage::start().await;
        join_all([1, 2].into_iter().chain(10..18).map(|key| stage.run(key, vec![Put(0)]))).await;
        // It has the shop, and wants the buyers that have come to wait there meanwhile.
        let ring = async {
            let (began, visit) = (Instant::now(), if is_plain { Call } else { Join });
            let mut steps = Vec::from_iter((10..18).map(|key| visit(key, vec![Put(2)])));
            steps.insert(0, WaitMs(5));
            if is_plain {
                return stage.get(1).plain(steps).await.map(|_| began.elapsed());
            }
            steps.insert(0, Join(1, vec![]));
            stage.get(2).atomic(steps).await.map(|_| began.elapsed())
        };
        let took = join!(after(90, ring), stage.crowd(15)).0.expect("the ring ends");
        assert!((SECOND / 100..SECOND / 5).contains(&took), "{is_plain}: {took:?}");
        assert_eq!((stage.log(1).await.len(), stage.log(10).await.len()), (121, 17));
    }
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn q1_nothing_is_heard_of_a_change_that_is_then_lost() {
    for case in 0..5 {
        let stage = Stage::start().await;
        let (one, far) = (stage.get(1), stage.far().await);
        stage.cluster.slow_store(SECOND / 2);
        let _trap = stage.cluster.inject(of(1), StoreFault::LoseRequest);
        let witness = async {
            match case {
                0 => one.read(vec![Need(1)]).await,
                1 => one.atomic(vec![Need(1)]).await,
                2 => one.atomic(vec![Need(1), RefuseAtLength(5)]).await,
                3 => stage.get(far).atomic(vec![Read(1, vec![Need(1)]), Timer]).await,
                _ => one.plain(vec![Need(1), Charge]).await,
            }
        };
        let (first, _, heard) = join!(stage.lead(1), stage.atomic_after(50, 1, vec![]), after(200, witness));
        assert_eq!((first.unwrap_err().ran(), heard), (Ran::Unknown, refused()), "{case}");
        assert_eq!((stage.log(1).await, outside(|outside| outside.charges.len())), (vec![], 0));
    }
}

#[tokio::test(start_paused = true)]
async fn q2_a_grain_that_was_released_on_a_commit_in_doubt_ends_and_fences_it() {
    let stage = Stage::start().await;
    let trap = stage.cluster.inject(of(1), StoreFault::TimeOut);
    let (heard, log) = join!(stage.lead(1), after(50, stage.log(1)));
    assert_eq!((heard.unwrap_err().ran(), log), (Ran::Unknown, vec![]));
    assert_matches!(trap.release().await[..], [Err(StoreError::Fenced { .. })]);
}

/// The message's commit is sent late, so the store may still take it after the transaction's deadline.
///
/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t10_a_sent_transaction_runs_once_if_its_queued_commit_outlasts_its_deadline() {
    for options in [|options| options, GrainOptions::hot] {
        let stage = Stage::with(options).await;
        let far = stage.far().await;
        let _trap = stage
            .cluster
            .inject(Writes::sending_to(grain_id::<ScriptService>(99)), StoreFault::Delay(9 * SECOND));
        stage.run(far, vec![PostAtomic(1, vec![Put(1), WaitMs(3000), Post(99, vec![Put(1)])])]).await;
        drop(stage.atomic_after(1000, 1, vec![]).await);
        pass(60 * SECOND).await;
        assert_eq!([stage.log(1).await, stage.log(99).await], [[1]; 2]);
        assert_eq!(stage.inbox(1).await.len(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn q3_a_failure_takes_along_what_stood_on_it_which_is_retried_and_nothing_else() {
    let stage = Stage::start().await;
    let near = stage.near().await;
    stage.cluster.slow_store(SECOND / 2);
    let _trap = stage.cluster.inject(of(1), StoreFault::LoseRequest);
    let copy = Or(Join(1, vec![Need(1)]).into(), Put(7).into());
    let (first, second, third) = join!(
        stage.lead(1),
        stage.atomic_after(50, near, vec![copy, Put(2)]),
        after(300, async { stage.get(near).plain(vec![]).await }),
    );
    assert_eq!((first.unwrap_err().ran(), second), (Ran::Unknown, Ok(2)));
    assert_matches!(third, Ok(0 | 2));
    assert_eq!([stage.log(1).await, stage.log(near).await], [vec![], vec![7, 2]]);

    let _trap = stage.cluster.inject(of(1), StoreFault::LoseRequest);
    let [behind_one, behind_near] = [1, near].map(|key| stage.atomic_after(50, key, vec![Put(3)]));
    let heard = join!(stage.lead(1), behind_one, stage.lead(near), behind_near);
    assert_eq!((heard.0.is_err(), heard.1, heard.2, heard.3), (true, Ok(1), Ok(3), Ok(4)));
}

#[tokio::test(start_paused = true)]
async fn q6_a_hand_over_without_an_answer_is_unknown() {
    for at in [CrashAt::Before, CrashAt::During, CrashAt::Late] {
        let stage = Stage::start().await;
        let (far, host) = (stage.far().await, stage.host_of(1).await);
        let _trap = stage.cluster.inject(of(1), StoreFault::Crash(at));
        let buy = stage.atomic_after(0, far, vec![Put(1), Join(1, vec![Put(1), WaitMs(100)])]);
        assert_error(join!(buy, stage.atomic_after(50, 1, vec![])).0, "Unknown", "stored or not");
        assert!(!stage.cluster.is_running(host), "the shop's node has sent the commit");
        pass(10 * SECOND).await;
        let log = stage.log(1).await;
        assert_eq!((log.len(), stage.log(far).await), (usize::from(at == CrashAt::During), log));
    }
}

#[tokio::test(start_paused = true)]
async fn q7_a_commit_does_not_overtake_one_that_it_stands_on() {
    let stage = Stage::start().await;
    stage.log(1).await;
    let _trap = stage.cluster.inject(of(1), StoreFault::Delay(SECOND));
    let behind = join_all([50, 300, 400].map(|ms| stage.atomic_after(ms, 1, vec![WaitMs(10), Put(ms)])));
    assert_eq!(join!(stage.lead(1), behind), (Ok(1), vec![Ok(2), Ok(3), Ok(4)]));
    assert_eq!((stage.commit_count(1).await, outside(|outside| outside.created_count)), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn q8_a_transaction_waits_for_what_it_has_seen_in_another_queue() {
    let stage = Stage::start().await;
    let far = stage.far().await;
    let created_count = outside(|outside| outside.created_count);
    let _traps = [(1, SECOND), (far, 2 * SECOND)]
        .map(|(key, by)| stage.cluster.inject(of(key), StoreFault::Delay(by)));
    let contest = join_all([1, far].map(|key| stage.atomic_after(50, key, vec![])));
    let both = stage.atomic_after(300, 1, vec![Put(2), Join(far, vec![Put(2)])]);
    assert_eq!(join!(stage.lead(1), stage.lead(far), contest, both).3, Ok(2));
    assert_eq!([stage.log(1).await, stage.log(far).await], [[1, 2]; 2]);
    assert_eq!(outside(|outside| outside.created_count), created_count, "no activation has ended");
}

#[tokio::test(start_paused = true)]
async fn q9_a_refused_transaction_ends_a_busy_grain_once_and_fails_no_other() {
    let stage = Stage::start().await;
    stage.log(1).await;
    stage.cluster.slow_store(SECOND / 50);
    let refusal = StoreFault::Refuse(StoreError::Invalid("not this one".into()));
    let _trap = stage.cluster.inject(Writes::sending_to(grain_id::<ScriptService>(9)).times(1000), refusal);
    let others = join_all((0..100).map(|item| stage.atomic_after(5 * item, 1, vec![Put(item)])));
    let (others, culprit) = join!(others, stage.atomic_after(100, 1, vec![WaitMs(10), Post(9, vec![])]));
    assert_error(culprit, "Aborted", "not this one");
    assert_eq!((others.into_iter().find(Result::is_err), stage.log(1).await.len()), (None, 100));
    assert_eq!(outside(|outside| outside.created_count), 2);
}

#[tokio::test(start_paused = true)]
async fn a_node_leaves_with_a_full_queue_and_no_call_fails() {
    for options in [|options| options, leased] {
        let mut stage = Stage::with(options).await;
        let host = stage.host_of(1).await;
        stage.cluster.slow_store(SECOND / 10);
        let calls = Vec::from_iter((0..200).map(|item| {
            let (key, step) =
                if item % 2 == 0 { (1, Put(item)) } else { (item + 1, Join(1, vec![Put(item)])) };
            let grain = stage.get(key.into());
            after(10 * item, async move { grain.atomic(vec![step]).await })
        }));
        let (heard, _) = join!(join_all(calls), after(800, stage.cluster.leave(host)));
        assert_eq!((heard.into_iter().find(Result::is_err), stage.log(1).await.len()), (None, 200));
    }
}

#[tokio::test(start_paused = true)]
async fn t9_a_large_state_is_rolled_back_to_its_last_commit() {
    let stage = Stage::start().await;
    for item in 1..4 {
        stage.atomic_after(0, 1, vec![Times(600, vec![Put(item)])]).await.unwrap();
        assert_eq!(stage.atomic_after(0, 1, vec![Put(9), Refuse]).await, refused());
        assert_eq!(stage.log(1).await.len(), 600 * item as usize);
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_waits_between_two_attempts_follows_its_grain_off_a_leaving_node() {
    for options in [|options| options, leased] {
        let mut stage = Stage::with(options).await;
        let (host, far) = (stage.host_of(1).await, stage.far().await);
        let (one, shop) = (stage.get(1), stage.get(far));
        let buy = after(50, async { one.atomic(vec![Join(far, vec![Put(2)])]).await });
        assert_eq!(
            join!(shop.atomic(vec![WaitMs(5000)]), buy, after(100, stage.cluster.leave(host))).1,
            Ok(0)
        );
        assert_eq!(stage.log(far).await, [2]);
    }
}

/// Its grain moves before the leave begins, so the old node passes it on and owes the answer.
///
/// Shows G3c.
#[tokio::test(start_paused = true)]
async fn a_leaving_node_answers_a_transaction_that_it_has_forwarded() {
    let mut stage = Stage::with(leased).await;
    let (host, far) = (stage.host_of(1).await, stage.far().await);
    let (one, shop) = (stage.get(1), stage.get(far));
    let next = stage.cluster.node((host + 1) % 3).directory().session().expect("it runs").id();
    let buy = after(50, async { one.atomic(vec![Join(far, vec![Put(2)])]).await });
    let move_and_leave = after(100, async {
        stage.cluster.node(host).runtime().migrate(&grain_id::<ScriptService>(1), next, SECOND).await;
        after(1000, stage.cluster.leave(host)).await
    });
    let (_, bought, left) = join!(shop.atomic(vec![WaitMs(5000)]), buy, move_and_leave);
    assert_eq!((bought, left.closed, stage.log(far).await), (Ok(0), true, vec![2]));
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_contested_grain_is_not_retried_and_loses_no_earlier_change() {
    let stage = Stage::start().await;
    join!(stage.log(1), stage.log(2));
    stage.cluster.slow_store(SECOND / 2);
    let panics = stage.atomic_after(50, 2, vec![Join(1, vec![Put(2), First(0, Panic.into())])]);
    let (first, second) = join!(stage.lead(1), panics);
    assert_error(second, "Aborted", "panicked");
    assert_eq!((first, stage.log(1).await), (Ok(1), vec![1]));
}

#[tokio::test(start_paused = true)]
async fn q9_a_full_store_does_not_end_a_contested_grain_again_and_again() {
    let stage = Stage::start().await;
    let _trap =
        stage.cluster.inject(of(1).times(1000), StoreFault::Refuse(StoreError::Full("the disk".into())));
    for _ in 0..5 {
        assert_error(join!(stage.lead(1), stage.atomic_after(50, 1, vec![Put(2)])).0, "Aborted", "the disk");
    }
    assert_eq!(outside(|outside| outside.created_count), 2);
}
