//! Retries between grains, their budget and their breaker. docs/requests.md quotes this file.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use futures::future::join_all;
use millet::{
    all::*,
    testing::{Cluster, CrashAt, StoreFault, Writes, pass},
};
use millet_core::{GrainId, GrainType, Grant};
use millet_directory::Residents as _;
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
/// How often `fail_slowly` has begun. Only one test calls it.
static TRIES: AtomicU32 = AtomicU32::new(0);

#[derive(Grain)]
struct Till {
    #[state("coins")]
    coins: Persistent<u64>,
}

fn lost() -> PlatformError {
    ErrorKind::Unknown { why: "as the test wants".into() }.into()
}

#[millet::grain(name = "test.Till", key = int)]
impl Till {
    async fn pay(&mut self, ctx: &Ctx<Self>, to: u64, coins: u64) -> Result<u64, PlatformError> {
        Ok(ctx.get::<Till>(to).with_retries().credit(coins).await?)
    }

    #[transaction]
    async fn pay_and_fail(&mut self, ctx: &Ctx<Self>, to: u64) -> CallResult<()> {
        let coins = ctx.get::<Till>(to).with_retries().credit(1).await.map_err(PlatformError::from)?;
        Err(format!("it had {coins}").into())
    }

    #[transaction]
    #[once]
    async fn credit(&mut self, coins: u64) -> u64 {
        *self.coins += coins;
        *self.coins
    }

    async fn add(&mut self, coins: u64) -> u64 {
        *self.coins += coins;
        *self.coins
    }

    #[idempotent]
    async fn read(&self, takes_ms: u64, fails: bool) -> Result<u64, PlatformError> {
        pass(Duration::from_millis(takes_ms)).await;
        if fails { Err(lost()) } else { Ok(*self.coins) }
    }

    async fn insist(&mut self, ctx: &Ctx<Self>, to: u64) -> bool {
        ctx.get::<Till>(to).with_retries().fail_slowly().await.is_ok()
    }

    #[idempotent]
    async fn fail_slowly(&self) -> Result<(), PlatformError> {
        TRIES.fetch_add(1, Ordering::Relaxed);
        pass(SECOND).await;
        Err(lost())
    }

    async fn unmarked(&self) -> Result<(), PlatformError> {
        Err(lost())
    }
}

async fn start(nodes: usize) -> Cluster {
    Cluster::start(nodes, |node| node.grain::<Till>()).await.expect("starts")
}

fn retrying(cluster: &Cluster, key: u64, deadline: Duration) -> TillRef {
    (*cluster.node(0).get::<Till>(key)).clone().with_deadline(deadline).with_retries()
}

fn sent(cluster: &Cluster) -> u64 {
    cluster.node(0).runtime().retry_stats().sent
}

#[tokio::test(start_paused = true)]
async fn a_crash_delays_a_safe_call_and_repeats_no_other() {
    for case in ["once", "without retries", "unmarked"] {
        let cluster = start(2).await;
        assert_eq!(cluster.node(1).get::<Till>(2).add(10).await, Ok(10));
        let _trap = cluster.inject(Writes::of::<Till>(2), StoreFault::Crash(CrashAt::During));
        let [payer, payee] = [1_u64, 2].map(|key| cluster.node(0).get::<Till>(key));
        let answer = match case {
            "once" => payer.pay(2, 5).await.map_err(|e| e.ran()),
            "without retries" => payee.credit(5).await.map_err(|e| e.ran()),
            _ => payee.with_retries().add(5).await.map_err(|e| e.ran()),
        };
        let expected = if case == "once" { (Ok(15), true) } else { (Err(Ran::Unknown), false) };
        assert_eq!((answer, sent(&cluster) > 0), expected, "{case}");
        assert_eq!(payee.read(0, false).await, Ok(15), "{case}");
    }
}

/// The caller's session lives on, so only the check between two tries can stop them.
#[tokio::test(start_paused = true)]
async fn r12_no_retry_leaves_a_grain_that_has_lost_its_lease() {
    let cluster = start(1).await;
    let [caller, callee] = [1_u64, 2].map(|key| cluster.node(0).get::<Till>(key));
    assert_eq!([caller.read(0, false).await, callee.read(0, false).await], [Ok(0), Ok(0)]);
    let (answer, ()) = futures::join!(caller.insist(2), async {
        pass(SECOND * 3 / 2).await;
        assert_eq!(TRIES.load(Ordering::Relaxed), 2, "the first retry runs");
        let grain = GrainId::new(GrainType::new("test.Till").expect("a name"), 1_u64);
        cluster.node(0).runtime().outranked(&grain, Grant { generation: u32::MAX, index: 0 });
    });
    pass(5 * SECOND).await;
    assert_eq!(TRIES.load(Ordering::Relaxed), 2, "a retry has left without a lease");
    assert_eq!(answer.map_err(|e| e.ran()), Err(Ran::Unknown));
}

#[tokio::test(start_paused = true)]
async fn a_call_with_retries_stays_in_its_transaction() {
    let cluster = start(1).await;
    assert_eq!(cluster.get::<Till>(1).pay_and_fail(2).await, Err("it had 1".into()));
    assert_eq!(cluster.get::<Till>(2).read(0, false).await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn retries_need_the_attribute_and_end_with_their_count_their_deadline_or_the_budget() {
    let cluster = start(1).await;
    let till = retrying(&cluster, 0, 10 * SECOND);
    assert_eq!((till.unmarked().await.is_err(), sent(&cluster)), (true, 0));
    assert_eq!((till.read(0, true).await.is_err(), sent(&cluster)), (true, 7));
    let (tills, began) =
        (Vec::from_iter((1..200).map(|key| retrying(&cluster, key, SECOND))), Instant::now());
    for answer in join_all(tills.iter().map(|till| till.read(0, true))).await {
        assert_eq!(answer.map_err(|e| e.ran()), Err(Ran::Unknown));
    }
    assert!(began.elapsed() <= SECOND);
    assert!((256..=266).contains(&sent(&cluster)), "{}", sent(&cluster));
    assert_eq!(till.read(0, false).await, Ok(0), "a first try needs no budget");
}

#[tokio::test(start_paused = true)]
async fn a_breaker_opens_for_one_grain_and_closes_with_an_answer() {
    let cluster = start(1).await;
    let (till, hasty) = (retrying(&cluster, 1, SECOND), retrying(&cluster, 1, SECOND / 100));
    assert_eq!(till.read(0, false).await, Ok(0));
    for caller in [[&hasty; 5], [&till; 5]].concat() {
        assert_eq!(caller.read(2_000, false).await.map_err(|e| e.ran()), Err(Ran::Unknown));
    }
    let refused = till.read(0, false).await.expect_err("it is open");
    assert!(refused.ran() == Ran::No && refused.to_string().contains("circuit breaker"), "{refused}");
    assert_eq!(retrying(&cluster, 2, SECOND).read(0, false).await, Ok(0));
    assert_eq!(cluster.get::<Till>(1).read(0, false).await, Ok(0));
    pass(SECOND).await;
    assert_eq!([till.read(0, false).await, till.read(0, false).await], [Ok(0), Ok(0)]);
    assert_eq!(cluster.node(0).runtime().retry_stats().refused, 1);
}
