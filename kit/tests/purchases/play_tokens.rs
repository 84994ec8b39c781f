//! A purchase of Google Play is its token and product, whatever its order id does, and is followed while it is pending.

use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use millet::{all::*, testing::*};
use millet_kit::{
    Code, Goods, Kit,
    desk::{DESK, DeskService, Order},
    purchases::{CASHIER, CashierService},
    wallet::WalletService,
};

use super::{buyer, erase, google::buy, open, play::Play, start_log, stored};
use crate::{game::*, guest::stored_text, stand_in};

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
    let cashier = cluster.get::<CashierService>(CASHIER);
    let late = eventually(async || cashier.find("GPA.late".into()).await.ok()?.pop()).await;
    assert_eq!(late.receipt, format!("token-{}", hashed("late")));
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

/// The user whom the desk finds by this text, once it does.
async fn found(cluster: &Cluster, text: &str) -> String {
    let desk = cluster.get::<DeskService>(DESK);
    eventually(async || desk.search(text.into(), None).await.ok()?.found.pop()).await.user
}

#[tokio::test(start_paused = true)]
async fn a_late_order_id_finds_credits_and_refunds_its_purchase() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    let (desk, cashier) = (cluster.get::<DeskService>(DESK), cluster.get::<CashierService>(CASHIER));
    let _player = enter(&cluster, "cy").await;
    // Cy's is a test purchase, which is refused.
    for (user, kind) in [("ada", 1), ("bob", 1), ("cy", 0)] {
        for order_id in [None, Some(format!("GPA.{user}"))] {
            play.sell("gold_100", user, json!({ "orderId": order_id, "purchaseType": kind }));
            assert_eq!(buy(&cluster, user, user).await.is_ok(), kind == 1);
        }
        assert_eq!(found(&cluster, &format!("GPA.{user}")).await, user);
    }
    let refunded = cashier.refund("google".into(), "GPA.ada".into()).await.unwrap().unwrap();
    assert_eq!(refunded.refunded, gold(100));
    let refund = Order::Refund { shop: "google".into(), receipt: "GPA.bob".into() };
    desk.submit("a".into(), "bob".into(), "7".into(), refund).await.unwrap();
    let assign = Order::Assign { shop: "google".into(), receipt: "GPA.cy".into() };
    desk.submit("b".into(), "cy".into(), "7".into(), assign).await.unwrap();
    assert!(!buy(&cluster, "cy", "cy").await.unwrap().is_new);
    for (user, amount) in [("ada", 0), ("bob", 0), ("cy", 100)] {
        assert_eq!(gold_of(&cluster, user).await, amount, "{user}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_kit_looks_for_a_missing_order_id_and_an_early_refund_by_it_holds() {
    let play = Play::start();
    let cluster = open(play.shop()).await;
    play.sell("gold_100", "hush_late", json!({ "purchaseState": 2, "orderId": null }));
    assert_eq!(code(buy(&cluster, "ada", "hush_late").await), Code::Insufficient);
    for token in ["hush_late", "hush_promo"] {
        play.sell("gold_100", token, json!({ "orderId": null }));
    }
    buy(&cluster, "bob", "hush_promo").await.unwrap();
    play.until_set("gold_100/tokens/hush_late", "consumptionState").await;
    let cashier = cluster.get::<CashierService>(CASHIER);
    assert_eq!(cashier.refund("google".into(), "GPA.1".into()).await, Ok(None));
    assert_eq!(gold_of(&cluster, "ada").await, 100);

    play.sell("gold_100", "hush_late", json!({ "orderId": "GPA.1", "consumptionState": 1 }));
    for (seconds, look_count) in [(60, 2), (60 * 60, 3), (24 * 60 * 60, 4)] {
        cluster.skip(Duration::from_secs(seconds)).await;
        eventually(async || (play.count("hush_promo") >= look_count).then_some(())).await;
        pass(Duration::from_secs(10)).await;
    }
    assert_eq!(found(&cluster, "GPA.1").await, "ada");
    eventually(async || (gold_of(&cluster, "ada").await == 0).then_some(())).await;
    eventually(async || (!stored_text(&cluster, "kit.PlayToken").await.contains("hush")).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_refund_by_an_id_that_names_nothing_says_so() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let (log, play) = (start_log(), Play::start());
    let cluster = open(play.shop()).await;
    let (desk, cashier) = (cluster.get::<DeskService>(DESK), cluster.get::<CashierService>(CASHIER));
    play.sell("gold_100", "t1", json!({}));
    buy(&cluster, "ada", "t1").await.unwrap();
    let order = Order::Refund { shop: "google".into(), receipt: "GPA.typo".into() };
    let refusal = desk.submit("a".into(), "ada".into(), "7".into(), order).await.unwrap_err();
    assert!(refusal.to_string().contains("no purchase has this receipt"), "{refusal}");
    assert_eq!(cashier.refund("google".into(), "GPA.typo".into()).await, Ok(None));
    assert!(log().lines().any(|line| line.contains("names no credited") && line.contains("GPA.typo")));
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
