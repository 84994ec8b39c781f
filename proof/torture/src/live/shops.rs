//! Two users hand in the same purchase of the App Store at once, and two others one of Google Play.
//! `pending` does the same with payments that are not made yet.
//! Each round has new users, because a user may hand in only 60 refused receipts in ten minutes.

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    calls::Load,
    facts::Fact,
    outcome::{Failure, Outcome},
    purchases::{expect_wallet, held_by_one, winner_of},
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
    let winner = race(load, "apple", &users("apple", n), json!({ "transaction": paid })).await?;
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
    let winner =
        race(load, "google", &users("google", n), json!({ "product": "gem", "token": token })).await?;
    until_consumed(load, &token).await?;
    expect_wallet(load, &winner, json!({ "gems": 2 })).await
}

/// Two users hand in two pending tokens. One is paid later, and the other is cancelled. Nothing is credited before the
/// payment. Then the kit credits the paid one without a client, once.
pub(super) async fn pending(load: &Load, n: u64) -> Outcome {
    let (google, users) = (&load.stand_ins.google, users("pending", n));
    let (paid, cancelled) = (format!("cash-{n}"), format!("unpaid-{n}"));
    let args = |token: &str| json!({ "product": "gem", "token": token });
    let routes = users.each_ref().map(|user| format!("kit.Purchases/{user}.google"));
    for (token, quantity) in [(&paid, 2), (&cancelled, 5)] {
        google.sell("gem", token, json!({ "purchaseState": 2, "orderId": null, "quantity": quantity }));
        let hand_in = |route| load.refused(route, args(token), "insufficient");
        tokio::try_join!(hand_in(&routes[0]), hand_in(&routes[1]))?;
    }
    let look_count = || google.server.seen().iter().filter(|seen| seen.path.ends_with(&paid)).count();
    let (start, earlier_count) = (Instant::now(), look_count());
    while look_count() == earlier_count {
        load.pause(start, &format!("the kit does not ask about {paid} again")).await?;
    }
    for (user, route) in users.iter().zip(&routes) {
        // This call waits for the turn in which the kit has asked.
        load.refused(route, args(&cancelled), "insufficient").await?;
        load.check(&Fact::new(format!("kit.Wallet/{user}.balance"), json!({}), "", json!({}))).await?;
    }

    google.sell("gem", &cancelled, json!({ "purchaseState": 1, "quantity": 5 }));
    google.sell("gem", &paid, json!({ "quantity": 2 }));
    until_consumed(load, &paid).await?;
    load.expect(held_by_one(&users, "gems", 2)).await?;
    load.refused(&routes[0], args(&cancelled), "conflict").await?;
    let winner = race(load, "google", &users, args(&paid)).await?;
    expect_wallet(load, &winner, json!({ "gems": 2 })).await
}

async fn until_consumed(load: &Load, token: &str) -> Outcome {
    let (start, purchase) = (Instant::now(), format!("gem/tokens/{token}"));
    let is_consumed = || load.stand_ins.google.books().purchases[&purchase]["consumptionState"] == 1;
    while !is_consumed() {
        load.pause(start, &format!("{purchase} is not consumed")).await?;
    }
    Ok(())
}

fn users(part: &str, n: u64) -> [String; 2] {
    ["a", "b"].map(|seat| format!("{part}-{n}-{seat}"))
}

/// Returns the user who is credited. The other must have nothing.
async fn race(load: &Load, shop: &str, users: &[String; 2], args: Value) -> Outcome<String> {
    let routes = users.each_ref().map(|user| format!("kit.Purchases/{user}.{shop}"));
    let answers = tokio::try_join!(load.answer(&routes[0], &args), load.answer(&routes[1], &args))?;
    let winner =
        winner_of(&answers).ok_or_else(|| Failure::Violation(format!("{routes:?} got {answers:?}")))?;
    expect_wallet(load, &users[1 - winner], json!({})).await?;
    Ok(users[winner].clone())
}
