//! Two users hand in the same purchase of the App Store at once, and two others one of Google Play.
//! Each round has new users, because a user may hand in only 60 refused receipts in ten minutes.

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    calls::Load,
    outcome::{Failure, Outcome},
    purchases::{expect_wallet, winner_of},
};

/// Above the numbers that K1 redeems, which count as used in every shop.
const FIRST_TRANSACTION: u64 = 1_000_000_000;

pub(super) async fn round(load: &Load, n: u64) -> Outcome {
    app_store(load, n).await?;
    google_play(load, n).await
}

/// Apple refunds one of four gems, and says so twice.
async fn app_store(load: &Load, n: u64) -> Outcome {
    let (apple, id) = (&load.stand_ins.apple, FIRST_TRANSACTION + n);
    let forged = load.stand_ins.forger.transaction(id, json!({ "productId": "gem" }));
    let sandbox = apple.transaction(id, json!({ "productId": "gem", "environment": "Sandbox" }));
    for transaction in [forged, sandbox] {
        let args = json!({ "transaction": transaction });
        load.refused(&format!("kit.Purchases/apple-{n}-a.apple"), args, "forbidden").await?;
    }
    let mut fields = json!({ "productId": "gem", "quantity": 4 });
    let paid = apple.transaction(id, fields.clone());
    let winner = race(load, "apple", n, json!({ "transaction": paid })).await?;
    fields["revocationPercentage"] = json!(25_000);
    let notice = apple.notification("REFUND", 1, &apple.transaction(id, fields));
    let notify = || load.call("kit.Cashier/0.apple_notification", json!({ "signedPayload": notice }));
    tokio::try_join!(notify(), notify())?;
    expect_wallet(load, &winner, json!({ "gems": 3 })).await
}

async fn google_play(load: &Load, n: u64) -> Outcome {
    let (google, token) = (&load.stand_ins.google, format!("paid-{n}"));
    let forged = json!({ "product": "gem", "token": "forged" });
    load.refused(&format!("kit.Purchases/google-{n}-a.google"), forged, "forbidden").await?;
    google.sell("gem", &token, json!({ "quantity": 2 }));
    let winner = race(load, "google", n, json!({ "product": "gem", "token": token })).await?;
    let (start, purchase) = (Instant::now(), format!("gem/tokens/{token}"));
    let is_consumed = || google.books().purchases[&purchase]["consumptionState"] == 1;
    while !is_consumed() {
        load.pause(start, &format!("{purchase} is not consumed")).await?;
    }
    expect_wallet(load, &winner, json!({ "gems": 2 })).await
}

/// Returns the user who is credited. The other must have nothing.
async fn race(load: &Load, shop: &str, n: u64, args: Value) -> Outcome<String> {
    let users = ["a", "b"].map(|seat| format!("{shop}-{n}-{seat}"));
    let routes = users.each_ref().map(|user| format!("kit.Purchases/{user}.{shop}"));
    let answers = tokio::try_join!(load.answer(&routes[0], &args), load.answer(&routes[1], &args))?;
    let winner =
        winner_of(&answers).ok_or_else(|| Failure::Violation(format!("{routes:?} got {answers:?}")))?;
    expect_wallet(load, &users[1 - winner], json!({})).await?;
    Ok(users[winner].clone())
}
