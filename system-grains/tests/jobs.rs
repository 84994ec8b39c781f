//! Jobs over grains that do not load, as after the rollback of an `upgrade`.

use millet::{all::*, testing::Cluster};
use millet_system_grains::jobs::BATCH;

/// Whether a host can activate the grains with a low key.
struct CanLoad(bool);

/// Enough to fill the calls under way.
const BROKEN: u64 = BATCH as u64;

#[derive(Grain)]
#[grain(activate = Self::start)]
struct Hero {
    #[state("gold")]
    gold: Persistent<u64>,
}

impl Hero {
    async fn start(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if ctx.int_key() < BROKEN && !ctx.resource::<CanLoad>().is_ok_and(|can| can.0) {
            return Err("version 2 is unknown".into());
        }
        Ok(())
    }
}

#[millet::grain(name = "jobs.Hero", key = int)]
impl Hero {
    async fn earn(&mut self, gold: u64) -> u64 {
        *self.gold += gold;
        *self.gold
    }
}

#[tokio::test(start_paused = true)]
async fn grains_that_do_not_load_are_named_and_block_no_others() -> Result<(), Box<dyn std::error::Error>> {
    let build = |can_load| move |node: NodeBuilder| node.resource(CanLoad(can_load)).grain::<Hero>();
    let mut cluster = Cluster::start(1, build(false)).await?;
    // A list is called in the order of its keys as text.
    let (job, sound) = (cluster.job("gift").rate(10_000), 9999);
    job.start_on::<hero::Earn>((0..BROKEN).chain([sound]).map(|key| (key, hero::EarnArgs { gold: 5 })))
        .await?;
    let status = job.wait().await?;
    assert_eq!((status.is_done, status.succeeded, status.failures.len()), (true, 1, BATCH));
    assert!(status.failures[0].1.contains("version 2 is unknown"), "{:?}", status.failures[0]);

    cluster.roll_out(build(true), async |_| {}).await?;
    let job = cluster.job("gift");
    job.retry().await?;
    let status = job.wait().await?;
    assert_eq!((status.succeeded, status.failures.len()), (BROKEN + 1, 0));
    for key in [0, BROKEN - 1, sound] {
        assert_eq!(cluster.get::<Hero>(key).earn(0).await?, 5);
    }
    Ok(())
}
