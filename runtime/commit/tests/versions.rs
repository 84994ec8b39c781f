//! Messages between two builds of one type (T15). The second has an argument that must not be skipped.

use millet::testing::{Cluster, grain_id, pass};
use millet_commit::inbox::Verb;

use crate::stage::{SECOND, for_all};

macro_rules! build {
    ($name:ident, $versions:expr $(, $bonus:ident = $amount:expr)?) => {
        mod $name {
            use millet::prelude::*;

            pub struct Purse {
                coins: Persistent<u64>,
            }

            impl Grain for Purse {
                type Service = PurseService;
                fn options() -> GrainOptions {
                    GrainOptions::default().versions($versions)
                }
                fn create(c: &mut Create<'_, Self>) -> Self {
                    Self { coins: c.state("coins") }
                }
                millet::states!(coins);
            }

            #[millet::grain(name = "test.Purse", key = int)]
            impl Purse {
                async fn credit(&mut self, _: &Ctx<Self>, coins: u64 $(, $bonus: u64)?) -> u64 {
                    *self.coins += coins $(+ $bonus)?;
                    *self.coins
                }

                async fn give(&mut self, ctx: &Ctx<Self>, to: u64, seconds: u32) -> Result<(), PlatformError> {
                    match seconds {
                        0 => ctx.send::<PurseService>(to).credit(1 $(, $amount)?),
                        _ => ctx.send_after::<PurseService>(to, seconds * super::SECOND).credit(1 $(, $amount)?),
                    }
                }
            }
        }
    };
}
build!(old, 1..=1);
build!(new, 1..=2, bonus = 100);

async fn both() -> Cluster {
    let mut cluster = Cluster::start(0, |node| node).await.expect("it has no nodes");
    for _ in 0..2 {
        cluster.add_with(|node| node.grain::<old::Purse>()).await.expect("a node starts");
    }
    cluster.add_with(|node| node.grain::<new::Purse>()).await.expect("a node starts");
    pass(5 * SECOND).await;
    cluster
}

async fn coins(cluster: &Cluster, key: u64) -> u64 {
    cluster.node(0).get::<old::PurseService>(key).credit(0).await.expect("it answers")
}

/// Shows G9.
#[tokio::test(start_paused = true)]
async fn t15_a_message_runs_on_a_host_of_its_version() {
    let cluster = both().await;
    let (old, new) =
        (cluster.node(0).get::<old::PurseService>(1), cluster.node(2).get::<new::PurseService>(2));
    cluster.slow_store(SECOND / 500);
    for (key, seconds) in (10..).zip([20, 90].into_iter().chain([0; 20])) {
        assert_eq!(coins(&cluster, key).await, 0);
        let busy = async {
            for _ in 0..20 {
                old.give(key, 0).await.unwrap();
            }
        };
        tokio::join!(busy, async {
            pass(key as u32 * SECOND / 1000).await;
            new.give(key, seconds).await.unwrap();
        });
        pass((seconds + 1) * SECOND).await;
        assert_eq!(coins(&cluster, key).await, 121, "after {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn t15_after_a_rollback_a_message_waits_until_an_operator_gives_it_to_the_old_build() {
    let mut cluster = both().await;
    cluster.node(2).get::<new::PurseService>(1).give(2, 20).await.unwrap();
    cluster.leave(2).await;
    for (verb, expected) in [(Verb::Retry, 0), (Verb::RetryAnyVersion, 1)] {
        pass(30 * SECOND).await;
        cluster.skip(3600 * SECOND).await;
        pass(11 * SECOND).await;
        let grain = grain_id::<old::PurseService>(2);
        assert_eq!(cluster.node(0).runtime().commits().order(&grain, for_all(verb)).await, Ok(1));
        pass(SECOND).await;
        assert_eq!(coins(&cluster, 2).await, expected);
    }
}
