//! Two builds of one grain type side by side. The second gains a method, an argument and a field.

use millet::testing::{Cluster, pass};

use crate::places::{SECOND, said};

macro_rules! build {
    ($module:ident, $name:literal, $options:expr, [$($migrates:tt)*], [$($bonus:ident)?]) => {
        mod $module {
            #![allow(dead_code, reason = "each test uses its part")]
            use millet::{NodeId, prelude::*};

            #[derive(Default, serde::Serialize, serde::Deserialize)]
            #[serde(default)]
            struct Stored {
                coins: u64,
                $($bonus: u64,)?
            }

            pub struct Purse {
                stored: Persistent<Stored>,
                calls: u64,
            }

            impl Grain for Purse {
                type Service = PurseService;
                fn options() -> GrainOptions {
                    $options
                }
                fn create(c: &mut Create<'_, Self>) -> Self {
                    Self { stored: c.state("purse"), calls: 0 }
                }
                millet::states!(stored);
                $($migrates)*
            }

            #[millet::grain(name = $name, key = int)]
            impl Purse {
                async fn add(&mut self, ctx: &Ctx<Self>, coins: u64 $(, $bonus: u64)?) -> (NodeId, u64, u64) {
                    self.stored.coins += coins;
                    $(self.stored.$bonus += $bonus;)?
                    self.calls += 1;
                    (ctx.node(), self.stored.coins, self.calls)
                }
                $(async fn $bonus(&self, _ctx: &Ctx<Self>) -> u64 {
                    self.stored.$bonus
                })?
            }
        }
    };
}

build!(old, "test.Purse", GrainOptions::default(), [millet::migrates!(calls);], []);
build!(old_sharded, "test.Purses", GrainOptions::sharded(4), [], []);
build!(new_sharded, "test.Purses", GrainOptions::sharded(4).versions(1..=2), [], [bonus]);
build!(new, "test.Purse", GrainOptions::default().versions(1..=2), [millet::migrates!(calls);], [bonus]);
build!(forgetful, "test.Purse", GrainOptions::default().versions(1..=2), [], [bonus]);

/// Two old nodes, a new one, and a new caller that hosts nothing.
async fn mixed() -> Cluster {
    let mut cluster = Cluster::start(0, |node| node).await.expect("starts");
    for _ in 0..2 {
        cluster
            .add_with(|node| node.grain::<old::Purse>().grain::<old_sharded::Purse>())
            .await
            .expect("starts");
    }
    cluster.add_with(|node| node.grain::<new::Purse>().grain::<new_sharded::Purse>()).await.expect("starts");
    cluster.add_with(|node| node.offer_version::<new::PurseService>(2)).await.expect("starts");
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_new_caller_has_the_grain_moved_to_a_new_node_where_old_callers_reach_it_too() {
    let cluster = mixed().await;
    let (first, newest) = (cluster.node(0).id(), cluster.node(2).id());
    for (key, caller) in [(1, 2), (2, 3)] {
        let by_old = cluster.node(0).get::<old::PurseService>(key);
        let by_new = cluster.node(caller).get::<new::PurseService>(key);
        assert_eq!(by_old.add(10).await, Ok((first, 10, 1)));
        assert_eq!(by_new.add(10, 7).await, Ok((newest, 20, 2)), "with its memory");
        assert_eq!(by_old.add(10).await, Ok((newest, 30, 3)));
        assert_eq!(by_new.bonus().await, Ok(7));
    }
    for key in 10..30 {
        assert_eq!(cluster.node(3).get::<new::PurseService>(key).bonus().await, Ok(0));
    }
}

#[tokio::test(start_paused = true)]
async fn shards_go_to_the_newest_version() {
    let cluster = mixed().await;
    for key in 0..20 {
        let by_new = cluster.node(2).get::<new_sharded::PurseService>(key).add(1, 1).await;
        let by_old = cluster.node(0).get::<old_sharded::PurseService>(key).add(1).await;
        assert_eq!((by_new, by_old), (Ok((cluster.node(2).id(), 1, 1)), Ok((cluster.node(2).id(), 2, 2))));
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_rollback_old_callers_go_on_and_new_ones_are_told_what_is_missing() {
    let mut cluster = mixed().await;
    let by_new = cluster.node(3).get::<new::PurseService>(1);
    by_new.add(10, 7).await.expect("answers");
    cluster.leave(2).await;
    pass(SECOND).await;
    assert!(said(by_new.bonus().await).contains("no node serves version 2 of test.Purse"));
    assert_eq!(cluster.node(0).get::<old::PurseService>(1).add(1).await.expect("answers").1, 11);
    assert!(said(by_new.bonus().await).contains("no node serves version 2 of test.Purse"));
    cluster.add_with(|node| node.grain::<new::Purse>()).await.expect("starts");
    assert_eq!(by_new.bonus().await, Ok(7), "the old node has kept the field");
}

/// The new host refuses the grain's memory, and the other old host would take it.
/// Shows G3c.
#[tokio::test(start_paused = true)]
async fn a_build_that_raises_its_version_and_no_longer_migrates_gets_the_grain_without_its_memory() {
    let mut cluster = Cluster::start(0, |node| node).await.expect("starts");
    for _ in 0..2 {
        cluster.add_with(|node| node.grain::<old::Purse>()).await.expect("starts");
    }
    cluster.add_with(|node| node.grain::<forgetful::Purse>()).await.expect("starts");
    let (old, new) = (cluster.node(0), cluster.node(2));
    assert_eq!(old.get::<old::PurseService>(1).add(10).await, Ok((old.id(), 10, 1)));
    assert_eq!(new.get::<forgetful::PurseService>(1).add(10, 7).await, Ok((new.id(), 20, 1)));
}
