//! Transfers, also on top of what a released build has stored, and while the store takes no commits.

use millet::{
    core::store::StoreError,
    testing::{Cluster, StoreFault, Writes, eventually, json},
};
use serde_json::Value;

use super::*;

/// Stores a guild's state as it is given.
struct Released {
    state: Persistent<Value>,
}

impl Grain for Released {
    type Service = ReleasedService;
    fn options() -> GrainOptions {
        Guild::options()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { state: c.state("guild") }
    }
    millet::states!(state);
}

#[millet::grain(name = "realm.Org", key = int)]
impl Released {
    async fn store(&mut self, _: &Ctx<Self>, state: Value) {
        *self.state = state;
    }
}

/// The gold and the open debts of guild 1 after it has paid guild 2.
async fn transfer(cluster: &Cluster, id: u64, gold: u64) -> Result<(u64, u32), CallError<Refusal>> {
    let reply = cluster.get::<Org>(1).transfer(TransferRequest { id, to: 2, gold }).await?;
    Ok((reply.gold, reply.pending))
}

/// The gold of both guilds, once no debt is open.
async fn settled(cluster: &Cluster) -> [u64; 2] {
    let gold = async |guild: u64| {
        let reply = cluster.get::<Org>(guild).treasury(TreasuryRequest {}).await.ok()?;
        (reply.pending == 0).then_some(reply.gold)
    };
    eventually(async || Some([gold(1).await?, gold(2).await?])).await
}

#[tokio::test(start_paused = true)]
async fn the_stored_debts_and_ids_of_a_released_build_count_once() {
    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    let old = cluster.add_with(|node| node.grain::<Released>()).await.unwrap();
    // The first debt has arrived, but its sender has not heard so.
    let sender = json!({"founded": true, "gold": 70, "members": [], "sent": {"2": 2}, "taken": {}, "done": [7, 8],
        "debts": [{"to": 2, "number": 1, "gold": 10}, {"to": 2, "number": 2, "gold": 20}]});
    let receiver = json!({"founded": true, "gold": 10, "members": [], "sent": {}, "taken": {"1": 1}, "done": [], "debts": []});
    cluster.get::<ReleasedService>(1).store(sender).await.unwrap();
    cluster.get::<ReleasedService>(2).store(receiver).await.unwrap();
    cluster.crash(old);
    cluster.add_with(|node| node.grain::<Guild>()).await.unwrap();

    assert_eq!(transfer(&cluster, 9, 5).await.unwrap().0, 65);
    assert_eq!(transfer(&cluster, 8, 20).await.unwrap().0, 65);
    assert_eq!(settled(&cluster).await, [65, 35]);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_is_a_debt_until_the_store_takes_commits_and_then_a_transaction() {
    let cluster = Cluster::start(2, |node| node.grain::<Guild>()).await.unwrap();
    cluster.get::<Org>(1).found(FoundRequest { gold: 100 }).await.unwrap();
    let old_members = StoreFault::Refuse(StoreError::Unsupported("old members".into()));
    let _trap = cluster.inject(Writes::of::<Org>(1), old_members);
    assert_eq!(transfer(&cluster, 1, 10).await, Ok((90, 1)));
    assert_eq!(settled(&cluster).await, [90, 10]);

    for (id, gold, left) in [(1, 10, 90), (2, 5, 85), (3, 5, 80), (2, 5, 85)] {
        assert_eq!(transfer(&cluster, id, gold).await, Ok((left, 0)));
    }
    assert_eq!(settled(&cluster).await, [80, 20]);

    cluster.get::<Org>(2).found(FoundRequest { gold: u64::MAX - 20 }).await.unwrap();
    assert!(transfer(&cluster, 4, 1).await.unwrap_err().to_string().contains("full"));
    assert_eq!(settled(&cluster).await, [80, u64::MAX]);
}
