//! `joined` and `left` keep their request id when Millet retries them (T14).

use millet::{
    all::*,
    core::{GrainId, GrainType, Key},
    testing::{Cluster, StoreFault, Writes, json, pass},
};

use crate::stage::SECOND;

#[derive(Grain)]
pub struct Guest {
    #[state("gold")]
    gold: Persistent<u64>,
}

#[millet::grain(name = "test.Guest", key = int)]
impl Guest {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, device: String) -> CallResult<()> {
        Ok(ctx.client().login_on("1", &device).await?)
    }

    #[client(joined)]
    async fn joined(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
        ctx.get::<Guest>(2).credit(10).await
    }

    #[client(left)]
    #[once]
    async fn left(&mut self) {
        *self.gold += 1000;
    }

    #[transaction]
    async fn credit(&mut self, gold: u64) -> CallResult<()> {
        *self.gold += gold;
        Ok(())
    }

    async fn gold(&self) -> u64 {
        *self.gold
    }
}

#[tokio::test(start_paused = true)]
async fn t14_joined_and_left_pay_once_for_each_session_through_lost_answers() {
    let cluster = Cluster::start_seeded(0, 2, |node| node.grain::<Guest>()).await.unwrap();
    let gold = async |key: u64| cluster.node(0).get::<Guest>(key).gold().await.unwrap();
    for (count, device) in (1..).zip(["pc", "phone", "pc"]) {
        let traps = [1, 2].map(|key: u64| cluster.inject(Writes::of::<Guest>(key), StoreFault::LoseAnswer));
        let player = cluster.player(0);
        // The login may run out of time while `joined` is retried.
        drop(player.call("test.Guest/1.enter", json!({ "device": device })).await);
        pass(30 * SECOND).await;
        drop(player);
        pass(90 * SECOND).await;
        assert_eq!(traps.map(|trap| trap.hits().len()), [1, 1]);
        assert_eq!([gold(2).await, gold(1).await], [10 * count, 1000 * count]);
    }
}

#[tokio::test(start_paused = true)]
async fn t14_joined_and_left_run_again_after_the_user_is_erased() {
    let cluster = Cluster::start_seeded(0, 2, |node| node.grain::<Guest>()).await.unwrap();
    let gold = async |key: u64| cluster.node(0).get::<Guest>(key).gold().await.unwrap();
    let user = GrainId::new(GrainType::new("millet.User").unwrap(), Key::text("1").unwrap());
    for count in 1..=2 {
        let player = cluster.player(0);
        player.call("test.Guest/1.enter", json!({ "device": "pc" })).await.unwrap();
        drop(player);
        pass(90 * SECOND).await;
        assert_eq!([gold(2).await, gold(1).await], [10 * count, 1000 * count]);
        let erased =
            millet_system_grains::data::erase(&cluster.node(0).runtime().detached(), user.clone()).await;
        assert_ne!(erased.unwrap().state_count, 0);
    }
}
