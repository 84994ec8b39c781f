//! A grain that pushes gifts, and players who get them. docs/clients/confirmed.md quotes this file.

use std::time::Duration;

use millet::{
    NodeBuilder,
    confirmed::ConfirmedPush,
    prelude::*,
    testing::{Cluster, Heard, Player, json},
};
use serde::Serialize;

#[millet::event(name = "gift")]
#[derive(Serialize)]
pub struct Gift {
    pub number: u64,
}

pub fn node(builder: NodeBuilder) -> NodeBuilder {
    builder.grain::<Shop>().confirmed_pushes()
}

/// Logs a user in at node 0.
pub async fn enter(cluster: &Cluster, name: &str) -> Player {
    let player = cluster.player(0);
    player.call("test.Shop.enter", json!({ "name": name })).await.unwrap();
    player
}

/// The numbers of the gifts that come until the player hears nothing for a while.
pub async fn gifts(player: &mut Player) -> Vec<u64> {
    let mut numbers = Vec::new();
    while let Ok(heard) = tokio::time::timeout(Duration::from_secs(15), player.heard()).await {
        if let Heard::Event { body, .. } = heard {
            numbers.push(body["number"].as_u64().expect("only gifts come"));
        }
    }
    numbers
}

pub struct Shop {
    given: Persistent<u64>,
}

impl Grain for Shop {
    type Service = ShopService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { given: c.state("given") }
    }
    millet::states!(given);
}

#[millet::grain(name = "test.Shop", key = int)]
impl Shop {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> Result<(), PlatformError> {
        ctx.client().login(name).await
    }

    async fn give(&mut self, ctx: &Ctx<Self>, to: String) -> Result<(), PlatformError> {
        ctx.user(to).push_confirmed(ctx, &Gift { number: *self.given + 1 })?;
        *self.given += 1;
        Ok(())
    }

    #[transaction]
    async fn give_many(
        &mut self,
        ctx: &Ctx<Self>,
        to: String,
        count: u64,
        regrets: bool,
    ) -> Result<(), String> {
        for _ in 0..count {
            self.give(ctx, to.clone()).await.map_err(|error| error.to_string())?;
        }
        if regrets { Err("regretted".into()) } else { Ok(()) }
    }

    async fn count_and_give(&mut self, ctx: &Ctx<Self>, to: String) -> Result<(), PlatformError> {
        *self.given += 1;
        ctx.user(to).push_confirmed(ctx, &Gift { number: *self.given })
    }

    async fn given(&self, _: &Ctx<Self>) -> u64 {
        *self.given
    }
}
