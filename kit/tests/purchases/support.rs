//! What support sees of refused purchases and can do about them, and permits for a shop's review.

use std::{
    assert_matches,
    time::{Duration, UNIX_EPOCH},
};

use millet::{CallError, testing::*};
use millet_kit::{
    Code,
    desk::{DESK, DeskService, Order},
    purchases::{CASHIER, CashierService},
};

use super::{
    app_store::{SIGNED_MS, Signer},
    buyer, erase, open,
    play::Play,
    refused, start_log,
};
use crate::{game::*, guest::stored_text};

#[tokio::test(start_paused = true)]
async fn a_reviewer_without_a_known_id_buys_within_a_permit() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop()).await;
    let (desk, cashier) = (cluster.get::<DeskService>(DESK), cluster.get::<CashierService>(CASHIER));
    let test = |id, more: serde_json::Value| {
        let mut fields = json!({ "environment": "Sandbox" });
        fields.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        apple.transaction(id, fields)
    };
    let buy = async |user, id| buyer(&cluster, user).apple(test(id, json!({}))).await;
    assert_eq!(code(buy("reviewer", 1).await), Code::Forbidden);
    assert_eq!(refused(&cluster, "sandbox").await.user.as_deref(), Some("reviewer"));

    let allow = |seconds, count| Order::AllowSandbox { seconds, count };
    assert_eq!(code(desk.submit("a".into(), String::new(), "7".into(), allow(60, 201)).await), Code::Invalid);
    desk.submit("b".into(), String::new(), "7".into(), allow(60, 2)).await.unwrap();
    for (user, id) in [("reviewer", 1), ("reviewer", 1), ("other", 2)] {
        assert!(buy(user, id).await.unwrap().purchase.is_sandbox);
    }
    assert_eq!(code(buy("reviewer", 3).await), Code::Forbidden);

    cashier.allow_sandbox(Some("reviewer".into()), 60, 5).await.unwrap();
    assert_eq!(code(buy("other", 4).await), Code::Forbidden);
    buy("reviewer", 3).await.unwrap();
    cluster.skip(Duration::from_secs(61)).await;
    assert_eq!(code(buy("reviewer", 5).await), Code::Forbidden);

    let notice = apple.notification("REFUND", 1, &test(3, json!({ "revocationDate": SIGNED_MS })));
    cashier.apple_notification(notice).await.unwrap();
    assert_eq!(gold_of(&cluster, "reviewer").await, 100);
    erase(&cluster, "reviewer").await;
    for grain in ["kit.SandboxPermits", "kit.RefusedPurchases"] {
        assert!(!stored_text(&cluster, grain).await.contains("reviewer"), "{grain}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_sandbox_refund_before_its_permit_is_remembered() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop()).await;
    let (ada, cashier) = (buyer(&cluster, "ada"), cluster.get::<CashierService>(CASHIER));
    let test = |id, ms: Option<u64>| {
        apple.transaction(id, json!({ "environment": "Sandbox", "revocationDate": ms }))
    };
    cashier.apple_notification(apple.notification("REFUND", 1, &test(1, Some(SIGNED_MS)))).await.unwrap();
    assert_eq!(code(ada.apple(test(2, Some(SIGNED_MS))).await), Code::Conflict);

    cashier.allow_sandbox(None, 60, 5).await.unwrap();
    for id in [1, 2] {
        assert_eq!(code(ada.apple(test(id, None)).await), Code::Conflict, "{id}");
    }
    ada.apple(test(3, None)).await.unwrap();
    assert_eq!(gold_of(&cluster, "ada").await, 100);
}

#[tokio::test(start_paused = true)]
async fn the_studios_mistakes_are_told_from_forgeries_and_reach_the_desk() {
    let (apple, play) = (Signer::genuine(), Play::start());
    let cluster = open(play.sells(apple.shop())).await;
    let (ada, desk) = (buyer(&cluster, "ada"), cluster.get::<DeskService>(DESK));
    assert_eq!(code(ada.apple(Signer::genuine().transaction(1, json!({}))).await), Code::Forbidden);
    assert_eq!(code(ada.google("gold_100".into(), "forged".into()).await), Code::Forbidden);

    play.sell("gold_200", "t1", json!({}));
    play.books().reason = "applicationNotFound";
    play.books().faults.push(("t1", 404));
    let answer = ada.google("gold_200".into(), "t1".into()).await;
    assert_matches!(answer, Err(CallError::Platform(_)), "the client must retry: {answer:?}");
    assert!(refused(&cluster, "setup").await.message.contains("package name"));

    for _ in 0..2 {
        assert_eq!(code(ada.google("gold_200".into(), "t1".into()).await), Code::NotFound);
    }
    let foreign = apple.sign(&json!({
        "notificationType": "TEST", "signedDate": SIGNED_MS, "data": { "bundleId": "com.example.other" },
    }));
    assert_eq!(
        code(cluster.get::<CashierService>(CASHIER).apple_notification(foreign).await),
        Code::Forbidden
    );
    assert!(refused(&cluster, "other_app").await.message.contains("com.example.other"));
    let row = refused(&cluster, "unlisted").await;
    assert_eq!((row.product.as_str(), row.count, row.is_assignable), ("gold_200", 2, false));
    assert_eq!(desk.search("GPA.t1".into(), None).await.unwrap().found[0].user, "ada");
    let counts = desk.refused(None, None).await.unwrap().unwrap().counts;
    assert_eq!(json!(counts), json!({ "setup": 1, "unlisted": 2, "other_app": 1 }));
}

#[tokio::test(start_paused = true)]
async fn a_token_of_another_app_is_logged_and_a_forged_one_is_not() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let (log, play) = (start_log(), Play::start());
    let cluster = open(play.shop()).await;
    let ada = buyer(&cluster, "ada");
    for (reason, log_count) in [("invalid", 0), ("purchaseTokenDoesNotMatchPackageName", 1)] {
        play.books().reason = reason;
        assert_eq!(code(ada.google("gold_100".into(), "t1".into()).await), Code::Forbidden);
        assert_eq!(log().matches("a genuine purchase is refused").count(), log_count, "{reason}");
    }
    assert_eq!(refused(&cluster, "other_app").await.user.as_deref(), Some("ada"));
}

#[tokio::test(start_paused = true)]
async fn support_credits_what_is_too_old_and_google_is_told() {
    let play = Play::start();
    let cluster = open(play.shop().since(UNIX_EPOCH + Duration::from_millis(SIGNED_MS + 1))).await;
    let _player = enter(&cluster, "ada").await;
    play.sell("gold_100", "t1", json!({}));
    assert_eq!(code(buyer(&cluster, "ada").google("gold_100".into(), "t1".into()).await), Code::Conflict);
    let order = Order::Assign { shop: "google".into(), receipt: refused(&cluster, "too_old").await.receipt };
    cluster.get::<DeskService>(DESK).submit("a".into(), "ada".into(), "7".into(), order).await.unwrap();
    assert_eq!(gold_of(&cluster, "ada").await, 100);
    play.until_set("gold_100/tokens/t1", "consumptionState").await;

    for state in [0, 1] {
        play.sell("gold_100", "t2", json!({ "purchaseState": state }));
        assert_eq!(code(buyer(&cluster, "ada").google("gold_100".into(), "t2".into()).await), Code::Conflict);
    }
    let order = Order::Assign { shop: "google".into(), receipt: refused(&cluster, "too_old").await.receipt };
    let answer = cluster.get::<DeskService>(DESK).submit("b".into(), "ada".into(), "7".into(), order).await;
    assert_eq!(code(answer), Code::Conflict, "it is cancelled by now");
}

#[tokio::test(start_paused = true)]
async fn one_user_cannot_displace_the_refusals_of_others() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop()).await;
    for (user, id) in [("ada", 0)].into_iter().chain((1..=25).map(|id| ("eve", id))) {
        let unlisted = apple.transaction(id, json!({ "productId": "new" }));
        assert_eq!(code(buyer(&cluster, user).apple(unlisted).await), Code::NotFound);
    }
    let desk = cluster.get::<DeskService>(DESK);
    let first =
        eventually(async || desk.refused(None, None).await.ok()?.filter(|it| it.counts["unlisted"] == 26))
            .await;
    let rest = desk.refused(None, Some(first.refused[19].id)).await.unwrap().unwrap().refused;
    assert_eq!(Vec::from_iter(rest.iter().map(|row| row.user.as_deref())), [Some("ada")]);
}
