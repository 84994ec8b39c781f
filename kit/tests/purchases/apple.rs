//! Transactions and notifications, signed by a chain that is built like the App Store's.

use std::{
    cell::Cell,
    time::{Duration, UNIX_EPOCH},
};

use futures::future::join_all;
use millet::testing::*;
use millet_kit::{
    Code,
    purchases::{AppStore, CASHIER, CashierService, PurchasesRef, Shop},
    wallet::WalletService,
};

use super::{
    APP,
    app_store::{INTERMEDIATE, LEAF, SIGNED_MS, Signer, UNMARKED, new_root},
    buyer, catalogue, open, stored,
};
use crate::game::*;

impl Signer {
    pub fn shop(&self) -> Shop {
        catalogue().apple(AppStore::new(APP, &self.root).unwrap())
    }
}

#[tokio::test(start_paused = true)]
async fn a_forged_or_foreign_transaction_stores_nothing() {
    let root = new_root();
    let marked = || Signer::under(&root, INTERMEDIATE, LEAF);
    let (apple, mut unsigned) = (marked(), marked());
    unsigned.header["alg"] = json!("none");
    let shop = catalogue().apple(AppStore::new(APP, root.pem().as_bytes()).unwrap());
    let cluster =
        open(shop.check_account_tokens().since(UNIX_EPOCH + Duration::from_millis(SIGNED_MS))).await;
    let (ada, bob) = (buyer(&cluster, "ada"), buyer(&cluster, "bob"));
    let for_bob = json!({ "appAccountToken": bob.account_token().await.unwrap().to_uppercase() });
    let forgers = [
        (Signer::genuine(), "game's root"),
        (Signer::under(&root, UNMARKED, LEAF), "markers"),
        (Signer::under(&root, INTERMEDIATE, UNMARKED), "markers"),
        (Signer { header: apple.header.clone(), ..marked() }, "signature"),
        (unsigned, "ES256"),
    ];
    let changes = [
        (json!({ "signedDate": 2 * SIGNED_MS }), "Expired"),
        (json!({ "bundleId": "com.example.other" }), "another app"),
        (json!({ "environment": "Sandbox" }), "sandbox"),
        (json!({ "environment": "Xcode" }), "Xcode"),
        (json!({ "inAppOwnershipType": "FAMILY_SHARED" }), "shared"),
        (json!({ "type": "Auto-Renewable Subscription" }), "subscription"),
        (json!({ "productId": "gold_200" }), "catalogue"),
        (json!({ "quantity": 0 }), "quantity"),
        (json!({ "purchaseDate": SIGNED_MS - 1 }), "older"),
        (for_bob.clone(), "another account"),
    ];
    let mut cases = Vec::from(forgers.map(|(forger, why)| (forger.transaction(1, json!({})), why)));
    cases.extend(changes.map(|(change, why)| (apple.transaction(1, change), why)));
    cases.resize(60, ("a.b.c".into(), "jwsRepresentation"));
    cases.push((apple.transaction(1, json!({})), "too many receipts"));
    for (transaction, why) in cases {
        let refusal = ada.apple(transaction).await.unwrap_err().to_string();
        assert!(refusal.contains(why), "{why}: {refusal}");
    }
    assert_eq!((stored(&cluster).await, gold_of(&cluster, "ada").await), (String::new(), 0));
    assert!(bob.apple(apple.transaction(1, for_bob)).await.unwrap().is_new);
}

#[tokio::test(start_paused = true)]
async fn a_client_buys_and_a_restore_credits_nothing() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop().allow_sandbox_for("tester")).await;
    let test = apple.transaction(1, json!({ "environment": "Sandbox" }));
    assert_eq!(code(buyer(&cluster, "ada").apple(test.clone()).await), Code::Forbidden);
    assert!(buyer(&cluster, "tester").apple(test).await.unwrap().purchase.is_sandbox);

    let ada = enter(&cluster, "ada").await;
    let products = ada.call("kit.Purchases.catalogue", json!({})).await.unwrap();
    assert_eq!(products["gold_100"]["goods"], json!(gold(100)));
    let no_ads = json!({ "productId": "no_ads", "type": "Non-Consumable", "originalTransactionId": "2" });
    for (id, changes, is_new) in
        [(1, json!({ "quantity": 3 }), true), (2, no_ads.clone(), true), (3, no_ads, false)]
    {
        let args = json!({ "transaction": apple.transaction(id, changes) });
        assert_eq!(ada.call("kit.Purchases.apple", args).await.unwrap()["is_new"], json!(is_new));
    }
    assert_eq!(ada.call("kit.Wallet.balance", json!({})).await, Ok(json!({ "gold": 300, "no_ads": 1 })));
    assert_eq!(ada.call("kit.Cashier/0.credit", json!({})).await.unwrap_err().error, "unknown_route");
}

#[tokio::test(start_paused = true)]
async fn the_latest_notification_holds_in_any_order() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop()).await;
    let (ada, cashier) = (buyer(&cluster, "ada"), cluster.get::<CashierService>(CASHIER));
    let paid = apple.transaction(1, json!({}));
    let revoked = apple.transaction(1, json!({ "revocationDate": SIGNED_MS }));
    let partly = apple.transaction(1, json!({ "revocationDate": SIGNED_MS, "revocationPercentage": 25_000 }));
    let notify = async |kind: &str, later_ms: u64, transaction: &str| {
        cashier.apple_notification(apple.notification(kind, later_ms, transaction)).await.unwrap();
        gold_of(&cluster, "ada").await
    };
    notify("REFUND", 1, &revoked).await;
    assert_eq!(code(ada.apple(paid.clone()).await), Code::Conflict);
    notify("REFUND_REVERSED", 2, &paid).await;
    ada.apple(paid.clone()).await.unwrap();

    let forged = Signer::genuine().notification("REFUND", 9, &revoked);
    assert_eq!(code(cashier.apple_notification(forged).await), Code::Forbidden);
    assert_eq!(notify("REFUND", 1, &revoked).await, 100);
    assert_eq!(notify("CONSUMPTION_REQUEST", 3, &paid).await, 100);
    assert_eq!([notify("REFUND", 4, &partly).await, notify("REFUND", 4, &partly).await], [75; 2]);
    assert_eq!(notify("REFUND", 5, &revoked).await, 0);
    assert_eq!(notify("REFUND_REVERSED", 6, &paid).await, 100);
}

#[tokio::test(start_paused = true)]
async fn a_refund_that_the_device_hands_in_takes_the_goods_back() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop()).await;
    let (ada, revoked) = (buyer(&cluster, "ada"), json!({ "revocationDate": SIGNED_MS }));
    ada.apple(apple.transaction(1, json!({}))).await.unwrap();
    for id in [1, 2] {
        assert_eq!(code(ada.apple(apple.transaction(id, revoked.clone())).await), Code::Conflict);
    }
    assert_eq!(code(ada.apple(apple.transaction(2, json!({}))).await), Code::Conflict);
    assert_eq!(gold_of(&cluster, "ada").await, 0);

    // A later reversal holds against the device's old copy.
    let reversal = apple.notification("REFUND_REVERSED", 1, &apple.transaction(1, json!({})));
    cluster.get::<CashierService>(CASHIER).apple_notification(reversal).await.unwrap();
    assert_eq!(code(ada.apple(apple.transaction(1, revoked)).await), Code::Conflict);
    assert_eq!(gold_of(&cluster, "ada").await, 100);
}

#[tokio::test(start_paused = true)]
async fn owned_purchases_that_are_sent_again_block_no_new_one() {
    let apple = Signer::genuine();
    let cluster = open(apple.shop()).await;
    let (ada, owned) = (buyer(&cluster, "ada"), apple.transaction(1, json!({})));
    for _ in 0..70 {
        ada.apple(owned.clone()).await.unwrap();
    }
    assert!(ada.apple(apple.transaction(2, json!({}))).await.unwrap().is_new);
}

#[tokio::test(start_paused = true)]
async fn a_thousand_receipts_from_two_accounts_each_count_once_through_kills() {
    const PAIRS: u64 = 50;
    const ROUNDS: u64 = 20;
    let apple = Signer::genuine();
    let mut cluster = open(apple.shop()).await;
    cluster.add().await.unwrap();
    cluster.slow_store(Duration::from_millis(20));
    let users = |pair: u64| [format!("ada{pair}"), format!("bob{pair}")];
    let pairs = Vec::from_iter((0..PAIRS).map(|pair| (pair, users(pair).map(|user| buyer(&cluster, &user)))));
    let failure_count = Cell::new(0);
    let hand_in = async |buyer: &PurchasesRef, transaction: &str| loop {
        match buyer.apple(transaction.to_owned()).await {
            Ok(_) => break 100_u64,
            Err(millet::CallError::Platform(_)) => failure_count.set(failure_count.get() + 1),
            refused => {
                assert_eq!(code(refused), Code::Conflict);
                break 0;
            }
        }
        assert!(failure_count.get() < 20_000, "the cluster does not recover");
        tokio::time::sleep(Duration::from_secs(2)).await; // tidy: sleep: between two tries, on the paused clock
    };
    let race = async |pair: u64, ada: PurchasesRef, bob: PurchasesRef| {
        let mut won = [0, 0];
        for round in 0..ROUNDS {
            let transaction = apple.transaction(pair * ROUNDS + round, json!({}));
            let (hers, his) = tokio::join!(hand_in(&ada, &transaction), hand_in(&bob, &transaction));
            assert_eq!(hers + his, 100, "pair {pair}, round {round}");
            won = [won[0] + hers, won[1] + his];
        }
        won
    };
    let kills = async {
        for moment in [CrashAt::Before, CrashAt::During, CrashAt::After] {
            let trap = cluster.inject(Writes::of_type::<WalletService>().skip(50), StoreFault::Crash(moment));
            let node = trap.hit().await.node;
            eventually(async || (!cluster.is_running(node)).then_some(())).await;
            cluster.add().await.unwrap();
        }
    };
    let mut races = Vec::new();
    for (pair, [ada, bob]) in pairs {
        races.push(race(pair, ada, bob));
    }
    let (won, ()) = tokio::join!(join_all(races), kills);

    assert!(failure_count.get() > 0, "no kill has hit a purchase");
    for (user, amount) in (0..PAIRS).flat_map(users).zip(won.into_iter().flatten()) {
        let history = answered(async || buyer(&cluster, &user).list(None).await).await.unwrap();
        assert_eq!((gold_of(&cluster, &user).await, 100 * history.len() as u64), (amount, amount), "{user}");
    }
}
