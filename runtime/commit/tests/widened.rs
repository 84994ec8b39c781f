//! A message whose arguments only the new build can read, while the old one hosts its receiver (T15).

use millet::{
    core::store::MessageId,
    testing::{Cluster, grain_id, pass},
};

use crate::stage::SECOND;

macro_rules! build {
    ($name:ident, $coins:ty) => {
        mod $name {
            use millet::all::*;

            #[derive(Grain)]
            #[grain(options = GrainOptions::default().message_tries(1))]
            pub struct Till {
                #[state("paid")]
                paid: Persistent<Vec<String>>,
            }

            #[millet::grain(name = "test.Till", key = int)]
            impl Till {
                async fn credit(&mut self, coins: $coins) {
                    self.paid.push(coins.to_string());
                }

                #[transaction]
                async fn book(&mut self, coins: $coins) -> Result<(), PlatformError> {
                    self.paid.push(coins.to_string());
                    Ok(())
                }

                async fn give(&mut self, ctx: &Ctx<Self>, in_transaction: bool) -> Result<(), PlatformError> {
                    let to = ctx.send::<TillService>(1);
                    if in_transaction { to.book(10) } else { to.credit(10) }
                }

                async fn paid(&self) -> Vec<String> {
                    self.paid.clone()
                }
            }
        }
    };
}
build!(old, u64);
build!(new, u128);

/// Till 1 is on the old node 0, and has a message from the new node 1.
async fn sent(in_transaction: bool) -> Cluster {
    let mut cluster = Cluster::start(0, |node| node).await.expect("it has no nodes");
    cluster.add_with(|node| node.grain::<old::Till>()).await.expect("a node starts");
    cluster.node(0).get::<old::TillService>(1).paid().await.expect("it answers");
    cluster.add_with(|node| node.grain::<new::Till>()).await.expect("a node starts");
    pass(5 * SECOND).await;
    cluster.node(1).get::<new::TillService>(2).give(in_transaction).await.expect("it answers");
    pass(60 * SECOND).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn t15_a_message_that_only_the_old_build_cannot_read_waits_for_the_new_one() {
    for in_transaction in [false, true] {
        let mut cluster = sent(in_transaction).await;
        assert_eq!(cluster.node(0).get::<old::TillService>(1).paid().await, Ok(Vec::new()));
        cluster.leave(0).await;
        pass(15 * SECOND).await;
        assert_eq!(cluster.node(1).get::<new::TillService>(1).paid().await, Ok(vec!["10".into()]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_no_host_can_read_is_parked_after_an_hour() {
    let mut cluster = sent(false).await;
    cluster.leave(1).await;
    let (store, grain) = (cluster.store(), grain_id::<old::TillService>(1));
    for (minutes, is_parked) in [(50, false), (10, true)] {
        cluster.skip(minutes * 60 * SECOND).await;
        pass(15 * SECOND).await;
        let inbox = store.inbox(&grain, MessageId::default(), 1).await.expect("it is read").items;
        assert_eq!(inbox[0].id.due_ms == MessageId::NEVER_MS, is_parked);
    }
}
