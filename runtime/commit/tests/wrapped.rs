//! The forms of methods that can hide a failed call from a `#[once]` method, beside those that `requests` has.

use millet::{
    all::*,
    testing::{Cluster, StoreFault, Writes},
};

type Aliased = Result<(), String>;

#[derive(Grain)]
pub struct Shop {
    #[state("gems")]
    gems: Persistent<u64>,
}

#[millet::grain(name = "test.Shop", key = int)]
impl Shop {
    #[once(_receipt)]
    async fn redeem(&mut self, ctx: &Ctx<Self>, _receipt: u32, is_aliased: bool) -> Result<(), String> {
        let between = ctx.get::<Shop>(2);
        match is_aliased {
            true => between.aliased().await.map_err(|error| error.to_string())?,
            false => between.shared().await.map_err(|error| error.to_string()),
        }
    }

    async fn shared(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        ctx.get::<Shop>(3).credit().await.map_err(|error| error.to_string())
    }

    async fn aliased(&mut self, ctx: &Ctx<Self>) -> Aliased {
        self.shared(ctx).await
    }

    #[once]
    async fn credit(&mut self) {
        *self.gems += 500;
    }

    async fn gems(&self) -> u64 {
        *self.gems
    }
}

#[tokio::test(start_paused = true)]
async fn g11_neither_a_reader_nor_an_alias_hides_a_failed_call() {
    for is_aliased in [false, true] {
        let cluster = Cluster::start(2, |node| node.grain::<Shop>()).await.unwrap();
        let _trap = cluster.inject(Writes::of::<Shop>(3), StoreFault::LoseRequest);
        assert!(cluster.get::<Shop>(1).redeem(7, is_aliased).await.is_err());
        for _ in 0..2 {
            assert_eq!(cluster.get::<Shop>(1).redeem(7, is_aliased).await, Ok(()));
        }
        assert_eq!(cluster.get::<Shop>(3).gems().await, Ok(500));
    }
}
