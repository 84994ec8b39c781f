//! The first code that a game writes: players give each other things.

use futures::future::join_all;
use millet::{
    Table,
    prelude::*,
    testing::{Cluster, eventually},
};

struct Player {
    items: Table<String, ()>,
    gold: Persistent<u64>,
}

impl Grain for Player {
    type Service = PlayerService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(16).hot()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { items: c.table("items"), gold: c.state("gold") }
    }
    millet::states!(items, gold);
}

#[millet::grain(name = "gifts.Player", key = int)]
impl Player {
    #[transaction]
    async fn give(&mut self, ctx: &Ctx<Self>, to: u64, item: String) -> Result<(), CallError<String>> {
        self.items.remove(&item).ok_or(CallError::App(format!("no {item}")))?;
        ctx.send::<PlayerService>(0).earn(1)?;
        ctx.get::<PlayerService>(to).receive(item).await
    }

    #[transaction]
    async fn receive(&mut self, _: &Ctx<Self>, item: String) -> Result<(), String> {
        self.items.insert(item.clone(), ()).map_or(Ok(()), |()| Err(format!("has {item}")))
    }

    #[once(receipt)]
    async fn redeem(&mut self, ctx: &Ctx<Self>, receipt: String, gold: u64) -> (String, u64) {
        (receipt, self.earn(ctx, gold).await)
    }

    async fn earn(&mut self, _: &Ctx<Self>, gold: u64) -> u64 {
        *self.gold += gold;
        *self.gold
    }

    async fn owns(&self, _: &Ctx<Self>) -> (Vec<String>, u64) {
        (self.items.iter().map(|(item, ())| item.clone()).collect(), *self.gold)
    }
}

#[tokio::test(start_paused = true)]
async fn g10_players_who_give_each_other_a_sword_at_once_both_get_one() {
    let cluster = Cluster::start(3, |node| node.grain::<Player>()).await.unwrap();
    let player = |key: u64| cluster.get::<PlayerService>(key);
    for key in 2..22 {
        player(key).receive(format!("sword {key}")).await.unwrap();
    }
    let gifts = (2..22).map(|key| async move { player(key).give(key ^ 1, format!("sword {key}")).await });
    assert_eq!(join_all(gifts).await, vec![Ok(()); 20]);
    for key in 2..22 {
        assert_eq!(player(key).owns().await.unwrap().0, [format!("sword {}", key ^ 1)]);
    }

    player(3).receive("sword 3".into()).await.unwrap();
    assert_eq!(player(2).give(3, "sword 3".into()).await, Err(CallError::App("has sword 3".into())));
    assert_eq!(player(2).owns().await.unwrap().0, ["sword 3"]);
    assert_eq!(eventually(async || player(0).owns().await.ok().filter(|owned| owned.1 >= 20)).await.1, 20);
}

#[tokio::test(start_paused = true)]
async fn g11_a_receipt_is_credited_once() {
    let cluster = Cluster::start(2, |node| node.grain::<Player>()).await.unwrap();
    let player = cluster.get::<PlayerService>(1);
    assert_eq!(player.redeem("r".into(), 5).await.unwrap().1, 5);
    assert!(join_all((0..50).map(|_| player.earn(1))).await.iter().all(Result::is_ok));
    assert_eq!(player.redeem("r".into(), 5).await.unwrap().1, 5);
    assert!(player.redeem("r".into(), 6).await.unwrap_err().to_string().contains("other arguments"));
    assert_eq!(player.owns().await.unwrap().1, 55);
}
