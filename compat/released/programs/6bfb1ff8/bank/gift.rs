//! A gift with and without a transaction, and what else `millet::testing` can do to its writes.

use std::time::Duration;

use millet::{Ran, core::store::StoreError, prelude::*, testing::*};

const DAY: Duration = Duration::from_secs(24 * 3600);

struct Knight {
    swords: Persistent<i64>,
}

impl Grain for Knight {
    type Service = KnightService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { swords: c.state("swords") }
    }
    millet::states!(swords);
}

#[millet::grain(name = "gift.Knight", key = int)]
impl Knight {
    async fn give_carelessly(&mut self, ctx: &Ctx<Self>, to: u64) -> Result<(), PlatformError> {
        *self.swords -= 1;
        Ok(ctx.get::<KnightService>(to).receive().await?)
    }

    #[transaction]
    async fn give(&mut self, ctx: &Ctx<Self>, to: u64) -> Result<(), PlatformError> {
        *self.swords -= 1;
        Ok(ctx.get::<KnightService>(to).receive().await?)
    }

    #[transaction]
    async fn receive(&mut self, _: &Ctx<Self>) {
        *self.swords += 1;
    }

    async fn forge_daily(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        *self.swords += 1;
        ctx.send_after::<KnightService>(ctx.int_key(), DAY).forge_daily()
    }

    async fn swords(&self, _: &Ctx<Self>) -> i64 {
        *self.swords
    }
}

async fn one_sword_stays_one(trial: &Trial, give: impl AsyncFn(&KnightRef)) {
    let (ada, bob) = (trial.get::<KnightService>(1), trial.get::<KnightService>(2));
    assert_eq!((ada.receive().await, bob.swords().await), (Ok(()), Ok(0)));
    trial.with_crash(give(&ada)).await;
    let swords = eventually(async || Some(ada.swords().await.ok()? + bob.swords().await.ok()?)).await;
    assert!(swords == 1, "there are {swords} swords");
}

#[tokio::test(start_paused = true)]
async fn only_a_gift_in_a_transaction_survives_every_crash() {
    let crashes = || Crashes::new(3, |node| node.grain::<Knight>());
    let safe = async |ada: &KnightRef| drop(ada.give(2).await);
    assert_eq!(crashes().run(async |trial| one_sword_stays_one(trial, safe).await).await, 6);

    let careless = async |ada: &KnightRef| drop(ada.give_carelessly(2).await);
    let failure = crashes().try_run(async |trial| one_sword_stays_one(trial, careless).await).await;
    assert!(failure.unwrap_err().message.ends_with(" swords"));
}

#[tokio::test(start_paused = true)]
async fn a_failure_names_the_point_that_repeats_it() {
    let crashes = || Crashes::new(2, |node| node.grain::<Knight>());
    let scenario = async |trial: &Trial| {
        one_sword_stays_one(trial, async |ada| drop(ada.give_carelessly(2).await)).await
    };
    let failure = crashes().seed(7).sample(9).try_run(scenario).await.unwrap_err();
    let point = failure.point.clone().unwrap();
    println!("{failure}");
    assert!(point.starts_with("7:") && failure.to_string().ends_with(&format!("MILLET_CRASH={point}")));
    assert_eq!(crashes().only(&point).try_run(scenario).await, Err(failure));
}

#[tokio::test(start_paused = true)]
async fn a_gift_whose_answer_is_lost_has_happened() {
    let cluster = Cluster::start(1, |node| node.grain::<Knight>()).await.unwrap();
    let (ada, bob) = (cluster.get::<KnightService>(1), cluster.get::<KnightService>(2));
    ada.receive().await.unwrap();

    let _trap = cluster.inject(Writes::of::<KnightService>(2), StoreFault::LoseAnswer);
    assert_eq!(ada.give(2).await.unwrap_err().ran(), Ran::Unknown);
    assert_eq!(eventually(async || bob.swords().await.ok()).await, 1);
}

#[tokio::test(start_paused = true)]
async fn each_fault_does_to_its_write_what_it_says() {
    use {CrashAt::*, StoreFault::*};
    // The caller hears `Ok`; it is stored by then; it is stored in the end; its node runs on.
    for (fault, expected) in [
        (Refuse(StoreError::Invalid("no".into())), [false, false, false, true]),
        (Delay(Duration::from_secs(1)), [true, true, true, true]),
        (LoseRequest, [false, false, false, true]),
        (Hold, [false, false, true, true]),
        (HoldAnswer, [false, true, true, true]),
        (TimeOut, [false, false, true, true]),
        (Crash(Before), [false, false, false, false]),
        (Crash(During), [false, true, true, false]),
        (Crash(Late), [false, false, true, false]),
    ] {
        let mut cluster = Cluster::start(1, |node| node.grain::<Knight>()).await.unwrap();
        let caller = cluster.add_caller().await.unwrap();
        let knight = |key: u64| cluster.node(caller).get::<KnightService>(key);
        let trap = cluster.inject(Writes::of::<KnightService>(1).skip(1), fault.clone());
        assert_eq!((knight(2).receive().await, knight(1).receive().await), (Ok(()), Ok(())));
        assert_eq!(cluster.node_of::<KnightService>(1).await, Some(0));

        let is_ok = tokio::time::timeout(Duration::from_secs(2), knight(1).receive()).await == Ok(Ok(()));
        let stored = cluster.store().look(&trap.hit().await.grains[0], "swords").await.unwrap();
        let seen = [is_ok, stored.version.0 == 2, trap.release().await == [Ok(())], cluster.is_running(0)];
        assert_eq!(seen, expected, "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_store_can_be_slow_or_down_and_a_skipped_week_delivers_its_sends() {
    let cluster = Cluster::start(1, |node| node.grain::<Knight>()).await.unwrap();
    let ada = cluster.get::<KnightService>(1);
    ada.forge_daily().await.unwrap();
    cluster.skip(7 * DAY + DAY / 2).await;
    assert_eq!(ada.swords().await, Ok(8));

    let (began, delay) = (cluster.now(), Duration::from_secs(1));
    cluster.slow_store(delay);
    ada.receive().await.unwrap();
    assert!(cluster.now() >= began + delay);

    cluster.store_down(true);
    assert!(ada.receive().await.is_err());
    cluster.store_down(false);
    assert_eq!(eventually(async || ada.swords().await.ok()).await, 9);
}
