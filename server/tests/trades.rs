//! Calls between grains as a game writes them: errors that are passed on, calls that wait for each other, long turns, and
//! what a turn knows of its time and name.

use std::{
    assert_matches,
    sync::{Arc, Barrier},
    time::{Duration, SystemTime},
};

use futures::future::join_all;
use millet::{
    LateTicks,
    placement::To,
    prelude::*,
    testing::{Cluster, pass},
};
use serde::{Deserialize, Serialize};

const SECOND: Duration = Duration::from_secs(1);

#[derive(PartialEq, Debug, Serialize, Deserialize)]
pub struct TooPoor;

struct Trader {
    gifts: Persistent<u64>,
    ticks: u64,
    gate: Arc<Barrier>,
}

/// This trader calls the one above it in `activate`.
const CHILD: u64 = 20;

impl Grain for Trader {
    type Service = TraderService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gifts: c.state("gifts"), ticks: 0, gate: c.resource() }
    }
    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if ctx.int_key() == CHILD {
            ctx.get::<TraderService>(CHILD + 1).rest(0).await.map_err(|e| e.to_string())?;
        }
        Ok(())
    }
    millet::states!(gifts);
}

#[millet::grain(name = "test.Trader", key = int)]
impl Trader {
    /// Waits a moment, and calls the first of `through` with the rest.
    async fn relay(&mut self, ctx: &Ctx<Self>, through: Vec<u64>) -> Result<(), PlatformError> {
        pass(SECOND / 10).await;
        let Some((next, rest)) = through.split_first() else { return Ok(()) };
        Ok(ctx.get::<TraderService>(*next).relay(rest.into()).await?)
    }

    async fn give(
        &mut self,
        ctx: &Ctx<Self>,
        to: u64,
        counts_first: bool,
        seconds: u32,
    ) -> Result<(), CallError<TooPoor>> {
        if to == 0 {
            return Err(CallError::App(TooPoor));
        }
        if counts_first {
            *self.gifts += 1;
        }
        ctx.get_with_deadline::<TraderService>(to, SECOND)
            .rest(seconds)
            .await
            .map_err(PlatformError::from)?;
        Ok(())
    }

    /// Makes a call that succeeds, and passes on the error of one that does not run.
    async fn give_twice(&mut self, ctx: &Ctx<Self>, is_detached: bool) -> Result<(), PlatformError> {
        let other = ctx.get::<TraderService>(2);
        let other = if is_detached { (*other).clone().detached().into() } else { other };
        other.rest(0).await?;
        Ok(ctx.get::<TraderService>(ctx.int_key()).rest(0).await?)
    }

    /// A shared turn that waits for `other`, or for a moment.
    async fn peek(&self, ctx: &Ctx<Self>, other: Option<u64>) -> Result<(), PlatformError> {
        match other {
            Some(other) => ctx.get::<TraderService>(other).rest(0).await?,
            None => pass(SECOND / 100).await,
        }
        Ok(())
    }

    async fn rest(&mut self, _ctx: &Ctx<Self>, seconds: u32) {
        pass(SECOND * seconds).await;
    }

    /// Blocks its thread until another one has come to the gate.
    async fn block(&mut self, _ctx: &Ctx<Self>) {
        self.gate.wait();
    }

    async fn tick(&mut self, ctx: &Ctx<Self>, period: Duration, turn: Duration, late: LateTicks) {
        let tick = ctx.timer(period, Some(period), move |trader, _| {
            Box::pin(async move {
                trader.ticks += 1;
                pass(turn).await;
            })
        });
        tick.late_ticks(late);
    }

    async fn count_down(&mut self, ctx: &Ctx<Self>, left: u64) {
        self.ticks += 1;
        if left > 1 {
            ctx.timer(SECOND, None, move |trader, ctx| Box::pin(trader.count_down(ctx, left - 1)));
        }
    }

    async fn facts(&self, ctx: &Ctx<Self>) -> Result<(u64, u64, SystemTime, u64), PlatformError> {
        Ok((ctx.int_key(), ctx.new_id().await?, ctx.now(), self.ticks))
    }
}

fn traders(node: millet::NodeBuilder) -> millet::NodeBuilder {
    node.grain::<Trader>().resource(Barrier::new(2))
}

fn platform<T: std::fmt::Debug, E: std::fmt::Debug>(answer: Result<T, CallError<E>>) -> PlatformError {
    match answer {
        Err(CallError::Platform(error)) => error,
        other => panic!("{other:?} is no error of the platform"),
    }
}

#[tokio::test(start_paused = true)]
async fn r13_an_error_that_a_method_passes_on_says_whether_a_repeat_is_safe() {
    let cluster = Cluster::start(2, traders).await.expect("starts");
    cluster.node(0).get::<TraderService>(1).rest(0).await.expect("it is active there");
    for from in 0..2 {
        let trader = cluster.node(from).get::<TraderService>(1);
        assert_eq!(trader.give(2, false, 0).await, Ok(()));
        assert_eq!(trader.give(0, false, 0).await, Err(CallError::App(TooPoor)));
        assert_matches!(platform(trader.give(1, false, 0).await).kind(), ErrorKind::CallCycle { .. });
        assert_eq!(platform(trader.give(1, true, 0).await).ran(), Ran::Unknown, "it has counted the gift");
        for is_detached in [false, true] {
            assert_eq!(platform(trader.give_twice(is_detached).await).ran(), Ran::Unknown);
        }
        let late = platform(trader.give(2, false, 3).await);
        assert_eq!((late.ran(), late.grain().map(|grain| &grain.key)), (Ran::Unknown, Some(&Key::Int(2))));
        pass(3 * SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn g5_of_calls_that_wait_for_each_other_one_fails_soon_and_names_the_ring() {
    let cluster = Cluster::start(3, traders).await.expect("starts");
    let relay = async |(key, through): (u64, Vec<u64>)| {
        cluster
            .node(key as usize % 3)
            .get::<TraderService>(key)
            .relay(through)
            .await
            .map_err(PlatformError::from)
    };
    for (calls, ring) in [
        (vec![(1, vec![2]), (2, vec![1])], Some(vec![1, 2, 1])),
        (vec![(3, vec![6]), (6, vec![3])], Some(vec![3, 6, 3])),
        (vec![(CHILD + 1, vec![CHILD])], Some(vec![CHILD, CHILD + 1, CHILD])),
        (vec![(1, vec![2]), (2, vec![3]), (3, vec![1])], Some(vec![1, 2, 3, 1])),
        (vec![(4, vec![1, 5]), (5, vec![2, 4])], Some(vec![4, 1, 5, 2, 4])),
        (vec![(1, vec![2]), (2, vec![3, 4, 5, 6, 7, 8])], None),
    ] {
        let began = tokio::time::Instant::now();
        let errors: Vec<_> =
            join_all(calls.into_iter().map(relay)).await.into_iter().filter_map(Result::err).collect();
        let names = |ring: Vec<u64>| {
            ring.iter().map(|key| format!("test.Trader/{key}")).collect::<Vec<_>>().join(" -> ")
        };
        let wanted = Vec::from_iter(ring.map(|ring| ErrorKind::CallCycle { chain: names(ring) }));
        assert_eq!(errors.iter().map(|error| error.kind().clone()).collect::<Vec<_>>(), wanted);
        assert!(began.elapsed() < 2 * SECOND, "by the test's own clock");
    }
}

#[tokio::test(start_paused = true)]
async fn g5_a_ring_through_a_shared_turn_is_found_although_others_have_joined_that() {
    let cluster = Cluster::start(1, traders).await.expect("starts");
    let (reader, writer) = (cluster.get::<TraderService>(1), cluster.get::<TraderService>(2));
    let peek_after = async |ms, other| {
        pass(Duration::from_millis(ms)).await;
        reader.peek(other).await
    };
    let (written, ..) = tokio::join!(writer.relay(vec![1]), peek_after(20, Some(2)), peek_after(70, None));
    assert_matches!(platform(written).kind(), ErrorKind::CallCycle { .. });
}

/// The turn ends only when the test comes to the gate, which it cannot while the turn is on its stack.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn g5_a_local_call_ends_at_its_deadline_while_its_turn_blocks_and_many_calls_use_many_threads() {
    let mut config = crate::cluster::steady();
    config.node.worker_threads = 3;
    let node = traders(Node::builder().config(config)).in_memory().start().await.expect("starts");
    let trader = node.get::<TraderService>(1);
    for key in 1..=2 {
        node.get::<TraderService>(key).rest(0).await.expect("it is active");
    }
    let hasty = TraderRef::from((*trader).clone().with_deadline(SECOND));
    assert_eq!(platform(hasty.block().await).ran(), Ran::Unknown);
    let blocked = node.runtime().long_turns(SECOND / 2);
    assert_eq!(Vec::from_iter(blocked.iter().filter_map(|row| Some(row.running.as_ref()?.what))), ["block"]);
    node.runtime().resource::<Barrier>().expect("it was given").wait();
    let both = node
        .runtime()
        .many::<TraderService>(To::keys([1, 2]))
        .each(|trader| async move { trader.block().await });
    assert!(both.await.expect("called").each.iter().all(|(_, answer)| answer.is_ok()));
}

#[tokio::test(start_paused = true)]
async fn a_periodic_timer_keeps_its_rate() {
    let cluster = Cluster::start(1, traders).await.expect("starts");
    let ms = Duration::from_millis;
    let timers = [
        (SECOND / 20, ms(7), LateTicks::CatchUp, 200),
        (SECOND / 30, ms(7), LateTicks::CatchUp, 300),
        (SECOND / 60, ms(7), LateTicks::CatchUp, 600),
        (ms(50), ms(70), LateTicks::Skip, 100),
        (ms(50), ms(148), LateTicks::Delay, 50),
    ];
    for (key, (period, turn, late, _)) in (0..).zip(timers) {
        cluster.get::<TraderService>(key).tick(period, turn, late).await.expect("set");
    }
    pass(10 * SECOND).await;
    let facts = join_all((0..5).map(async |key| cluster.get::<TraderService>(key).facts().await)).await;
    for (facts, (period, .., wanted)) in facts.into_iter().zip(timers) {
        let (.., ticks) = facts.expect("answered");
        assert!(ticks.abs_diff(wanted) <= 1, "{ticks} ticks of {period:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_turn_knows_its_key_the_tests_date_and_new_ids() {
    let date = SystemTime::UNIX_EPOCH + Duration::from_secs(2_000_000_000);
    let cluster = Cluster::start_at(date, 2, traders).await.expect("starts");
    let facts = async |node: usize| {
        cluster.node(node).get::<TraderService>(node as u64 + 7).facts().await.expect("answered")
    };
    let (key, first_id, now, _) = facts(0).await;
    assert!(key == 7 && (date..date + 60 * SECOND).contains(&now));
    cluster.skip(86_400 * SECOND).await;
    let (_, later_id, later, _) = facts(1).await;
    assert!(later_id > first_id && later == cluster.now() && later >= now + 86_400 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_method_sets_a_timer_for_itself() {
    let cluster = Cluster::start(1, traders).await.expect("starts");
    let trader = cluster.get::<TraderService>(1);
    trader.count_down(3).await.expect("answers");
    pass(SECOND * 5).await;
    assert_eq!(trader.facts().await.expect("answers").3, 3);
}
