//! One account buys a permanent product, and three accounts then restore it at once, again and again.
//! Exactly one of them has it at any moment, until a refund takes it from that one.

use futures::future::try_join_all;
use serde_json::{Value, json};

use super::{
    calls::Load,
    facts::Fact,
    outcome::{Outcome, require},
    purchases::{expect_wallet, held_by_one},
};

/// Above the transactions of `shops`.
const FIRST_TRANSACTION: u64 = 2_000_000_000;
/// Of each account in a round.
const RESTORES: usize = 2;

/// Rounds alternate between the shops, and half of each shop's end with a refund.
pub(super) async fn round(load: &Load, n: u64) -> Outcome {
    let (shop, args) = buy(load, n);
    let users = ["a", "b", "c"].map(|seat| format!("restore-{n}-{seat}"));
    let receipt = hand_in(load, &users[0], shop, &args).await?;
    // A try without an answer can move the product later, so no fact says which account has it.
    let has_one_owner = held_by_one(&users, "crown", 1);
    try_join_all(users.iter().map(|user| restore(load, user, shop, &args, &has_one_owner))).await?;
    if n % 4 < 2 {
        return load.expect(has_one_owner).await;
    }

    let refund = load.call("kit.Cashier/0.refund", json!({ "shop": shop, "receipt": receipt }));
    let route = format!("kit.Purchases/{}.{shop}", users[0]);
    // This restore races with the refund, and may win or lose.
    let _either = tokio::try_join!(refund, load.answer(&route, &args))?;
    for user in &users {
        expect_wallet(load, user, json!({})).await?;
    }
    Ok(())
}

/// Returns the shop, and the arguments of its method.
fn buy(load: &Load, n: u64) -> (&'static str, Value) {
    if n.is_multiple_of(2) {
        let token = format!("owned-{n}");
        load.stand_ins.google.sell("crown", &token, json!({}));
        return ("google", json!({ "product": "crown", "token": token }));
    }
    let fields = json!({ "productId": "crown", "type": "Non-Consumable" });
    ("apple", json!({ "transaction": load.stand_ins.apple.transaction(FIRST_TRANSACTION + n, fields) }))
}

/// Each check runs while the other accounts restore.
async fn restore(load: &Load, user: &str, shop: &str, args: &Value, has_one_owner: &Fact) -> Outcome {
    for _ in 0..RESTORES {
        hand_in(load, user, shop, args).await?;
        load.check(has_one_owner).await?;
    }
    Ok(())
}

/// Returns the receipt.
async fn hand_in(load: &Load, user: &str, shop: &str, args: &Value) -> Outcome<Value> {
    let answer = load.call(&format!("kit.Purchases/{user}.{shop}"), args.clone()).await?;
    let purchase = &answer["purchase"];
    require(purchase["user"] == user, || format!("{user} has handed a receipt in, and got {answer}"))?;
    Ok(purchase["receipt"].clone())
}
