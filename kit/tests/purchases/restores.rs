//! A permanent product follows its customer to a new account, and no restore makes goods.

use millet::{all::*, testing::*};
use millet_kit::{
    Code, Goods,
    desk::{DESK, DeskService, Order},
    purchases::{CASHIER, CashierService, Cause, Change, Product, Shop},
    wallet::WalletService,
};

use super::{
    app_store::{SIGNED_MS, Signer},
    buyer, catalogue, erase, open,
    play::Play,
    refused,
};
use crate::game::*;

/// A game's own record of a user's purchases, which its hook keeps.
#[derive(Grain)]
pub struct Patron {
    #[state("changes")]
    changes: Persistent<Vec<(Cause, i64)>>,
}

#[millet::grain(name = "game.Patron", key = text)]
impl Patron {
    async fn note(&mut self, change: Change) {
        self.changes.push((change.cause, change.amounts.amount("gold")));
    }

    async fn changes(&self) -> Vec<(Cause, i64)> {
        self.changes.clone()
    }
}

fn with_pack(shop: Shop) -> Shop {
    let shop = shop.product("pack", Product::permanent([("gold", 100)]));
    shop.on_change(|ctx, change| ctx.send::<PatronService>(&change.user).note(change.clone()))
}

/// A restore has an id of its own.
fn pack(apple: &Signer, id: u64, original: u64) -> String {
    let fields = json!({ "productId": "pack", "type": "Non-Consumable", "originalTransactionId": original.to_string() });
    apple.transaction(id, fields)
}

async fn expect_changes(cluster: &Cluster, user: &str, expected: &[(Cause, i64)]) {
    let patron = cluster.get::<PatronService>(user);
    let changes =
        eventually(async || patron.changes().await.ok().filter(|it| it.len() >= expected.len())).await;
    assert_eq!(changes, expected);
}

#[tokio::test(start_paused = true)]
async fn a_restore_moves_what_is_left_and_a_refund_follows_it() {
    let apple = Signer::genuine();
    let cluster = open(with_pack(apple.shop()).move_on_restore().check_account_tokens()).await;
    let (old, new) = (buyer(&cluster, "old"), buyer(&cluster, "new"));
    let wallet = |user| cluster.get::<WalletService>(key(user));
    let token = old.account_token().await.unwrap();
    let bought = json!({ "productId": "pack", "type": "Non-Consumable", "appAccountToken": token });
    let bought = apple.transaction(1, bought);
    old.apple(bought.clone()).await.unwrap();
    wallet("old").debit(gold(30)).await.unwrap();
    assert!(new.apple(bought.clone()).await.unwrap().is_new);
    assert!(!new.apple(pack(&apple, 2, 1)).await.unwrap().is_new);
    assert_eq!([gold_of(&cluster, "old").await, gold_of(&cluster, "new").await], [0, 70]);
    assert_eq!(old.list(None).await, Ok(vec![]));

    // Earned goods do not travel with it.
    wallet("new").credit(gold(500)).await.unwrap();
    old.apple(bought).await.unwrap();
    assert_eq!([gold_of(&cluster, "old").await, gold_of(&cluster, "new").await], [70, 500]);
    new.apple(pack(&apple, 3, 1)).await.unwrap();

    let revoked = json!({ "productId": "pack", "type": "Non-Consumable", "revocationDate": SIGNED_MS });
    let notice = apple.notification("REFUND", 1, &apple.transaction(1, revoked));
    cluster.get::<CashierService>(CASHIER).apple_notification(notice).await.unwrap();
    assert_eq!([gold_of(&cluster, "old").await, gold_of(&cluster, "new").await], [0, 500]);
    assert_eq!(wallet("old").debt().await, Ok(gold(30)), "what an account has spent stays its debt");
    assert_eq!(code(old.apple(pack(&apple, 4, 1)).await), Code::Conflict);
    let (moved, restored) = ((Cause::MovedAway, -70), (Cause::Restore, 70));
    expect_changes(&cluster, "old", &[(Cause::Purchase, 100), moved, restored, moved, (Cause::Refund, -30)])
        .await;
    expect_changes(&cluster, "new", &[restored, moved, restored, (Cause::Refund, -70)]).await;

    let consumable = apple.transaction(9, json!({}));
    old.apple(consumable.clone()).await.unwrap();
    assert_eq!(code(new.apple(consumable).await), Code::Conflict);
}

#[tokio::test(start_paused = true)]
async fn after_an_erasure_the_next_sender_gets_what_was_left() {
    let (apple, play) = (Signer::genuine(), Play::start());
    let cluster = open(with_pack(play.sells(apple.shop()))).await;
    let (old, new) = (buyer(&cluster, "old"), buyer(&cluster, "new"));
    play.sell("no_ads", "t1", json!({}));
    old.google("no_ads".into(), "t1".into()).await.unwrap();
    for id in [1, 2] {
        old.apple(pack(&apple, id, id)).await.unwrap();
    }
    cluster.get::<WalletService>(key("old")).debit(gold(120)).await.unwrap();
    erase(&cluster, "old").await;

    assert!(new.google("no_ads".into(), "t1".into()).await.unwrap().is_new);
    assert!(new.apple(pack(&apple, 3, 2)).await.unwrap().is_new);
    assert!(new.apple(pack(&apple, 4, 1)).await.unwrap_err().to_string().contains("spent"));
    let goods = cluster.get::<WalletService>(key("new")).balance().await;
    assert_eq!(goods, Ok(Goods::from([("gold", 80), ("no_ads", 1)])));
    assert_eq!(code(buyer(&cluster, "eve").apple(pack(&apple, 5, 2)).await), Code::Conflict);
}

#[tokio::test(start_paused = true)]
async fn an_earlier_owners_erasure_leaves_no_id_and_no_wallet() {
    let apple = Signer::genuine();
    let cluster = open(with_pack(apple.shop()).move_on_restore()).await;
    buyer(&cluster, "spender").apple(pack(&apple, 1, 1)).await.unwrap();
    cluster.get::<WalletService>(key("spender")).debit(gold(99)).await.unwrap();
    buyer(&cluster, "new").apple(pack(&apple, 2, 1)).await.unwrap();
    let is_named = async || crate::guest::stored_text(&cluster, "kit.Receipt").await.contains("spender");
    assert!(is_named().await);
    erase(&cluster, "spender").await;
    assert!(!is_named().await);
    cluster.get::<CashierService>(CASHIER).refund("apple".into(), "1".into()).await.unwrap();
    assert_eq!(cluster.get::<WalletService>(key("spender")).ledger(None).await, Ok(vec![]));
    assert_eq!(cluster.get::<WalletService>(key("new")).debt().await, Ok(gold(99)));
}

#[tokio::test(start_paused = true)]
async fn a_product_that_is_bought_again_after_its_refund_is_credited_again() {
    let apple = Signer::genuine();
    let cluster = open(with_pack(apple.shop())).await;
    let (ada, cashier) = (buyer(&cluster, "ada"), cluster.get::<CashierService>(CASHIER));
    let signed = |id, later_ms: u64, revoked_ms: Option<u64>| {
        let fields = json!({
            "productId": "pack", "type": "Non-Consumable", "originalTransactionId": "1",
            "purchaseDate": SIGNED_MS + later_ms, "revocationDate": revoked_ms.map(|ms| SIGNED_MS + ms),
        });
        apple.transaction(id, fields)
    };
    let gold_after = async |transaction| {
        drop(ada.apple(transaction).await);
        gold_of(&cluster, "ada").await
    };
    assert_eq!(gold_after(signed(1, 0, None)).await, 100);
    cashier.apple_notification(apple.notification("REFUND", 10, &signed(1, 0, Some(10)))).await.unwrap();
    assert_eq!(gold_after(signed(2, 5, None)).await, 0, "a restore from before the refund");
    assert_eq!(gold_after(signed(3, 20, None)).await, 100);
    assert_eq!(gold_after(signed(1, 0, Some(10))).await, 100);
    assert_eq!(gold_after(signed(3, 20, Some(30))).await, 0);
    assert_eq!(gold_after(signed(3, 20, None)).await, 0);
}

#[tokio::test(start_paused = true)]
async fn without_the_games_rule_support_moves_it() {
    let apple = Signer::genuine();
    let cluster = open(with_pack(apple.shop())).await;
    let (_player, desk) = (enter(&cluster, "new").await, cluster.get::<DeskService>(DESK));
    buyer(&cluster, "old").apple(pack(&apple, 1, 1)).await.unwrap();
    assert_eq!(code(buyer(&cluster, "new").apple(pack(&apple, 2, 1)).await), Code::Conflict);
    let row = refused(&cluster, "other_account").await;
    assert_eq!((row.user.as_deref(), row.is_assignable), (Some("new"), true));

    let assign = |receipt: &str| Order::Assign { shop: "apple".into(), receipt: receipt.into() };
    assert_eq!(code(desk.submit("a".into(), "new".into(), "7".into(), assign("5")).await), Code::NotFound);
    for id in ["b", "b", "c"] {
        desk.submit(id.into(), "new".into(), "7".into(), assign(&row.receipt)).await.unwrap();
    }
    assert_eq!([gold_of(&cluster, "old").await, gold_of(&cluster, "new").await], [0, 100]);
    assert!(!buyer(&cluster, "new").apple(pack(&apple, 2, 1)).await.unwrap().is_new);
    assert_eq!(desk.refused(None, None).await.unwrap().unwrap().refused, []);
}

#[tokio::test(start_paused = true)]
async fn no_crash_doubles_or_loses_a_restore_or_its_hook() {
    let play = Play::start();
    let kit = millet_kit::Kit::new().shop(with_pack(play.sells(catalogue())).move_on_restore());
    let scenario = async |trial: &Trial| {
        play.sell("pack", "t1", json!({}));
        let send =
            async |user| answered(async || buyer(trial, user).google("pack".into(), "t1".into()).await).await;
        send("old").await.unwrap();
        trial.with_crash(send("new")).await.unwrap();
        assert_eq!([gold_of(trial, "old").await, gold_of(trial, "new").await], [0, 100]);
        expect_changes(trial, "new", &[(Cause::Restore, 100)]).await;
    };
    let describe = move |node| kit.clone().install(crate::stand_in::reach(node)).grain::<Patron>();
    assert!(Crashes::new(2, describe).sample(6).run(scenario).await > 0);
}
