//! `milletctl data refusals` and `forget-refusals`, against real nodes.

use std::time::Duration;

use millet::{NodeBuilder, core::MethodId, prelude::*};
use millet_testkit::until_ok;
use serde_json::Value;

use super::commands::{LIMIT, Realm};

/// Whether the build refuses every receipt that is not free.
struct IsBad(bool);

pub struct Buyer {
    gems: Persistent<u64>,
    is_bad: bool,
}

impl Grain for Buyer {
    type Service = BuyerService;
    fn options() -> GrainOptions {
        GrainOptions::default().history(Duration::from_secs(3600))
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gems: c.state("gems"), is_bad: c.resource::<IsBad>().0 }
    }
    millet::states!(gems);
}

#[millet::grain(name = "game.Buyer", key = int)]
impl Buyer {
    #[once(receipt)]
    async fn redeem(&mut self, ctx: &Ctx<Self>, receipt: String) -> Result<u64, String> {
        if receipt == "refunded" {
            let till = ctx.get::<BuyerService>(9);
            till.redeem("free".into()).await.map_err(|error| error.to_string())?;
            return Err("invalid".into());
        }
        if receipt == "forged" || (self.is_bad && receipt != "free") {
            return Err("invalid".into());
        }
        *self.gems += 100;
        Ok(*self.gems)
    }
}

fn build(node: NodeBuilder, name: &str) -> NodeBuilder {
    node.grain::<Buyer>().build_name(name).resource(IsBad(name == "bad"))
}

async fn redeem(realm: &Realm, key: u64, receipt: &str) -> Result<u64, CallError<String>> {
    realm.nodes[1].get::<BuyerService>(key).redeem(receipt.to_owned()).await
}

/// The ids of the refusals that these flags choose.
async fn listed(realm: &Realm, flags: &str) -> Vec<String> {
    let out = realm.run(&format!("data refusals game.Buyer{flags} -o json"), 0, "").await;
    let rows: Vec<Value> = serde_json::from_str(&out).expect("JSON");
    rows.iter().map(|row| row["id"].as_str().expect("an id").to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn g11_the_refusals_of_a_bad_build_are_forgotten_and_their_retries_pay_once() {
    let (mut realm, refused) = (Realm::new(), Err(CallError::App("invalid".to_owned())));
    for _ in 0..2 {
        realm.add_with("", |node| build(node, "bad")).await;
    }
    until_ok("the store has tables", async || realm.nodes[1].stored::<BuyerService>().erase(1).await, LIMIT)
        .await;
    assert_eq!(redeem(&realm, 1, "free").await, Ok(100));
    assert_eq!(redeem(&realm, 1, "r1").await, refused);
    assert_eq!(redeem(&realm, 2, "r2").await, refused);
    realm.stop(1).await;
    realm.add_with("", |node| build(node, "good")).await;
    assert_eq!(redeem(&realm, 1, "r1").await, refused);
    assert_eq!(redeem(&realm, 1, "forged").await, refused);

    assert_eq!(listed(&realm, "").await, ["forged", "r1", "r2"]);
    assert_eq!(listed(&realm, " --method redeem --build bad --from 1h").await, ["r1", "r2"]);
    assert_eq!(listed(&realm, "/2").await, ["r2"]);
    for flags in [" --method other", " --to 1h"] {
        assert_eq!(listed(&realm, flags).await, [""; 0]);
    }

    // The node itself keeps a success, and a refusal that is not the one that was listed.
    let clear = |id: &str, version: &str| {
        let method = MethodId::of("redeem").0;
        format!(r#"grain state clear game.Buyer/1 millet.requests[{method},"{id}"] {version}"#)
    };
    realm.run(&clear("ZnJlZQ", "--any-version"), 1, "is no refusal").await;
    realm.run(&clear("cjE", "--if-version 1"), 1, "has changed").await;
    realm.run("data forget-refusals game.Buyer --build bad --dry-run", 0, "2 refusals would be").await;
    assert_eq!(redeem(&realm, 1, "r1").await, refused);

    realm.run("data forget-refusals game.Buyer --build bad", 0, "2 refusals forgotten").await;
    for _ in 0..2 {
        assert_eq!([redeem(&realm, 1, "r1").await, redeem(&realm, 2, "r2").await], [Ok(200), Ok(100)]);
        assert_eq!(redeem(&realm, 1, "free").await, Ok(100));
        realm.run("data forget-refusals game.Buyer --build bad", 0, "nothing was done").await;
    }
    assert_eq!(listed(&realm, "").await, ["forged"]);
    assert_eq!(redeem(&realm, 3, "refunded").await, refused);
    realm
        .run("data forget-refusals game.Buyer", 1, "refused refunded in game.Buyer/3 may have changed")
        .await;
    realm.run("data forget-refusals game.Buyer/3 --despite-effects", 0, "1 refusal forgotten").await;
    realm.run("history find game.Buyer --method redeem", 0, "game.Buyer/2").await;
    realm.stop(0).await;
}
