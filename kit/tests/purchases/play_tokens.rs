//! A purchase of Google Play is its token and product, whatever its order id does, and is followed while it is pending.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use millet::{all::*, testing::*};
use millet_kit::{
    Code, Goods, Kit,
    purchases::{CASHIER, CashierService},
    wallet::WalletService,
};

use super::{buyer, erase, google::buy, open, play::Play, stored};
use crate::{game::*, stand_in};

/// Makes the call with which `kit.Purchases` of 0.1.2 credits a receipt.
#[derive(Grain)]
pub struct OldNode;

#[millet::grain(name = "game.OldNode", key = int)]
impl OldNode {
    /// Whether the receipt was new.
    async fn credit(&self, ctx: &Ctx<Self>, receipt: String) -> bool {
        let purchase = json!({
            "number": 0, "shop": "google", "receipt": receipt, "user": "ada", "product": "gold_100", "quantity": 1,
            "goods": { "gold": 100 }, "refunded": {}, "at_ms": 0, "is_sandbox": false,
        });
        let args =
            json!({ "order": { "purchase": purchase, "objection": null, "confirmation": null } }).to_string();
        let (caller, key) = (ctx.resource::<JsonCaller>().unwrap(), hashed(&receipt));
        let answer = caller.call("kit.Receipt", &key, "claim", &args, Duration::from_secs(5)).await.unwrap();
        serde_json::from_str::<serde_json::Value>(&answer).unwrap()["is_new"] == true
    }
}

fn hashed(text: &str) -> String {
    digest(&SHA256, text.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[tokio::test(start_paused = true)]
async fn the_receipts_of_0_1_2_count_once_in_both_directions() {
    let play = Play::start();
    let kit = Kit::new().shop(play.shop());
    let cluster = start(move |node| kit.clone().install(stand_in::reach(node)).grain::<OldNode>()).await;
    let old = cluster.get::<OldNodeService>(0);
    for (token, receipt) in [("t1", "GPA.t1".to_owned()), ("late", format!("token-{}", hashed("late")))] {
        assert_eq!(old.credit(receipt).await, Ok(true));
        play.sell("gold_100", token, json!({}));
        assert!(!buy(&cluster, "ada", token).await.unwrap().is_new, "{token}");
        assert_eq!(code(buy(&cluster, "bob", token).await), Code::Conflict);
    }
    play.sell("gold_100", "t2", json!({}));
    assert!(buy(&cluster, "ada", "t2").await.unwrap().is_new);
    assert_eq!(old.credit("GPA.t2".into()).await, Ok(false));
    assert_eq!(gold_of(&cluster, "ada").await, 300);
}

#[tokio::test(start_paused = true)]
async fn an_order_id_that_comes_or_goes_credits_nothing_and_hides_no_refund() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    let without = || json!({ "orderId": null });
    for (token, first, second) in [("late", without(), json!({})), ("gone", json!({}), without())] {
        play.sell("gold_100", token, first);
        assert!(buy(&cluster, "ada", token).await.unwrap().is_new);
        play.sell("gold_100", token, second);
        assert!(!buy(&cluster, "ada", token).await.unwrap().is_new);
    }
    assert_eq!(gold_of(&cluster, "ada").await, 200);
    play.books().voided =
        vec![json!([{ "purchaseToken": "late", "orderId": "GPA.late" }, { "purchaseToken": "gone" }])];
    cluster.skip(Duration::from_secs(10 * 60)).await;
    eventually(async || (gold_of(&cluster, "ada").await == 0).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn each_product_of_a_token_is_credited_and_a_cancellation_in_hand_takes_all_back() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    let (ada, wallet) = (buyer(&cluster, "ada"), cluster.get::<WalletService>(key("ada")));
    play.sell("gold_100", "t1", json!({ "quantity": 2 }));
    play.sell("no_ads", "t1", json!({}));
    assert_eq!(ada.google("no_ads".into(), "t1".into()).await.unwrap().purchase.receipt, "GPA.t1");
    assert_eq!(wallet.balance().await, Ok(Goods::from([("gold", 200), ("no_ads", 1)])));
    let second = buy(&cluster, "ada", "t1").await.unwrap();
    assert_eq!((second.purchase.receipt.as_str(), second.is_new), ("GPA.t1/gold_100", false));
    assert_eq!(
        cluster.get::<CashierService>(CASHIER).find("GPA.t1".into()).await.unwrap()[0].product,
        "no_ads"
    );
    play.until_set("gold_100/tokens/t1", "consumptionState").await;

    for product in ["gold_100", "no_ads"] {
        play.sell(product, "t1", json!({ "purchaseState": 1 }));
    }
    assert_eq!(code(buy(&cluster, "ada", "t1").await), Code::Conflict);
    assert_eq!(wallet.balance().await, Ok(Goods::default()));
}

#[tokio::test(start_paused = true)]
async fn a_pending_payment_is_credited_without_its_client() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    for (user, token) in [("ada", "hush_paid"), ("ada", "hush_unpaid"), ("bob", "hush_erased")] {
        play.sell("gold_100", token, json!({ "purchaseState": 2, "orderId": null }));
        assert_eq!(code(buy(&cluster, user, token).await), Code::Insufficient);
    }
    play.books().faults.push(("hush_paid", 503));
    eventually(async || (play.count("hush_paid") >= 3).then_some(())).await;
    erase(&cluster, "bob").await;
    for (token, state) in [("hush_paid", 0), ("hush_unpaid", 1), ("hush_erased", 0)] {
        play.sell(
            "gold_100",
            token,
            json!({ "purchaseState": state, "orderId": format!("GPA.{}", token.len()) }),
        );
    }
    cluster.skip(Duration::from_secs(60 * 60)).await;
    play.until_set("gold_100/tokens/hush_paid", "consumptionState").await;
    eventually(async || (!stored(&cluster).await.contains("hush")).then_some(())).await;
    assert_eq!([gold_of(&cluster, "ada").await, gold_of(&cluster, "bob").await], [100, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_stand_in_for_0_1_2_still_answers() {
    let play = Play::start();
    play.books().lacks_version_2 = true;
    let cluster = open(play.shop()).await;
    play.sell("gold_100", "t1", json!({ "quantity": 2 }));
    assert_eq!(code(buy(&cluster, "ada", "forged").await), Code::Forbidden);
    assert_eq!(buy(&cluster, "ada", "t1").await.unwrap().purchase.goods, gold(200));
}
