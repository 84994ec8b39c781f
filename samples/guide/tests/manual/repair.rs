//! A repair after a bad build, as a user tests it: history, a restore, a job, and another number of shards.

use std::time::Duration;

use millet::{
    all::*,
    data::DataError,
    testing::{Cluster, pass, repairs::Moment},
};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Grain)]
#[grain(options = GrainOptions::sharded(4).history(3600 * SECOND))]
struct Hero {
    #[state("gold")]
    gold: Persistent<u64>,
}

#[millet::grain(name = "guide.Hero", key = int)]
impl Hero {
    async fn earn(&mut self, gold: u64) -> u64 {
        *self.gold += gold;
        *self.gold
    }

    async fn fine(&mut self, gold: u64) -> Result<(), String> {
        *self.gold = self.gold.checked_sub(gold).ok_or("too poor")?;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_and_a_job_repair_a_bad_reward() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Cluster::start(2, |node| node.grain::<Hero>()).await?;
    let (hero, history) = (cluster.get::<Hero>(1), cluster.history::<Hero>(1));
    hero.earn(10).await?;
    let before = cluster.now();
    pass(SECOND).await;
    hero.earn(9000).await?;

    assert_eq!(history.state::<u64>("gold", before).await?, Some(10));
    history.restore(before).await?;
    let job = cluster.job("apology");
    job.start_on_all::<hero::Earn>(hero::EarnArgs { gold: 5 }).await?;
    assert_eq!(job.wait().await?.succeeded, 1);
    cluster.reshard::<HeroService>(16).await?;

    assert_eq!(hero.earn(0).await?, 15);
    assert_eq!(history.state::<u64>("gold", Moment::Before(1)).await?, None);
    let methods = Vec::from_iter(history.changes().await?.into_iter().flat_map(|change| change.methods));
    assert_eq!(methods, ["earn", "earn", "(restore)", "earn"]);
    let ty = millet::testing::grain_id::<Hero>(1).ty;
    assert_eq!(cluster.node(1).directory().view().shard_count(&ty), Some(16));
    assert!(matches!(cluster.reshard::<HeroService>(0).await, Err(DataError::Refused(_))));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_job_names_its_failed_calls_and_retries_them() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = Cluster::start(1, |node| node.grain::<Hero>()).await?;
    cluster.get::<Hero>(1).earn(7).await?;
    let (job, fines) =
        (cluster.job("fines"), |keys: [u64; 2]| keys.map(|key| (key, hero::FineArgs { gold: 7 })));
    assert!(matches!(job.wait().await, Err(DataError::Invalid(_))));
    assert!(matches!(job.start_on::<hero::Fine>(fines([1, 1])).await, Err(DataError::Invalid(_))));

    job.start_on::<hero::Fine>(fines([1, 2])).await?;
    let status = job.wait().await?;
    assert_eq!((status.is_done, status.succeeded, &*status.failures[0].0), (true, 1, "2"));

    cluster.get::<Hero>(2).earn(8).await?;
    job.retry().await?;
    let status = job.wait().await?;
    assert_eq!((status.succeeded, status.failures), (2, vec![]));
    assert_eq!(cluster.get::<Hero>(2).earn(0).await?, 1);
    Ok(())
}
