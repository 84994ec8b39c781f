//! Each receipt is sent for two accounts at once, through two nodes. Every tenth is then refunded twice at once.

use std::time::Duration;

use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::{
    calls::Load,
    facts::Fact,
    outcome::{Answer, Failure, Outcome, has_code},
};

pub(super) const CREDIT: &str = "kit.Cashier/0.credit";
const FIND: &str = "kit.Cashier/0.find";
/// Pairs of accounts. Each has one receipt under way.
const PAIRS: usize = 4;
/// Between two receipts of a pair that is behind.
const LEAST_PAUSE: Duration = Duration::from_millis(250);

/// Spreads the receipts over `length`. Returns the id of a buyer.
pub(super) async fn run(load: &Load, length: Duration, receipts: u64) -> Outcome<String> {
    let start = Instant::now();
    let due = move |n: u64| (n, start + length.mul_f64(n as f64 / receipts as f64));
    let pairs =
        (0..PAIRS as u64).map(|first| pair(load, (first..receipts).step_by(PAIRS).map(due).collect()));
    Ok(try_join_all(pairs).await?.remove(0))
}

/// The control of every run: after one gem too many, the audit must fail. It forgets all other facts.
pub(super) async fn check_the_audit(load: &Load, buyer: &str) -> Outcome {
    load.call(CREDIT, sale("control", buyer, 1)).await?;
    load.facts.borrow_mut().retain(|fact| fact.route.starts_with(&format!("kit.Wallet/{buyer}.")));
    match load.audit().await {
        Err(Failure::Violation(_)) => Ok(()),
        other => Err(Failure::Invalid(format!("the audit has missed a gem too many: {other:?}"))),
    }
}

/// The arguments of [`CREDIT`].
pub(super) fn sale(receipt: &str, user: &str, quantity: u64) -> Value {
    json!({ "shop": "web", "receipt": receipt, "user": user, "product": "gem", "quantity": quantity })
}

/// A wallet holds just these goods, and has no debt.
pub(super) async fn expect_wallet(load: &Load, user: &str, goods: Value) -> Outcome {
    load.remember(Fact::new(format!("kit.Wallet/{user}.debt"), json!({}), "", json!({})));
    load.expect(Fact::new(format!("kit.Wallet/{user}.balance"), json!({}), "", goods)).await
}

/// At one moment, one of these users has this amount of a kind, and the others have none.
pub(super) fn held_by_one(users: &[String], kind: &str, amount: u64) -> Fact {
    let amounts = |owner| Value::from_iter((0..users.len()).map(|i| if i == owner { amount } else { 0 }));
    let (route, args) =
        (format!("proof.Broker/{}.amounts", users[0]), json!({ "users": users, "kind": kind }));
    (1..users.len()).map(amounts).fold(Fact::new(route, args, "", amounts(0)), Fact::or)
}

async fn pair(load: &Load, receipts: Vec<(u64, Instant)>) -> Outcome<String> {
    let (users, mut gems) = ([load.guest().await?.user, load.guest().await?.user], [0, 0]);
    for (n, due) in receipts.into_iter().take_while(|_| !load.has_stopped()) {
        sleep_until(due.max(Instant::now() + LEAST_PAUSE)).await;
        // Quantities differ, so that a lost credit does not hide a doubled one.
        let (receipt, quantity) = (format!("order-{n}"), 1 + n % 97);
        let sales = users.each_ref().map(|user| sale(&receipt, user, quantity));
        let answers = tokio::try_join!(load.answer(CREDIT, &sales[0]), load.answer(CREDIT, &sales[1]))?;
        let winner =
            winner_of(&answers).ok_or_else(|| Failure::Violation(format!("{receipt} got {answers:?}")))?;
        load.remember(Fact::new(FIND, json!({ "receipt": receipt }), "*.user", json!([users[winner]])));
        if n % 10 == 3 {
            let refund = || load.call("kit.Cashier/0.refund", json!({ "shop": "web", "receipt": receipt }));
            tokio::try_join!(refund(), refund())?;
            // Whatever a replay is told, it must not bring the gems back.
            let _either = load.answer(CREDIT, &sales[winner]).await?;
            load.remember(Fact::new(
                FIND,
                json!({ "receipt": receipt }),
                "*.refunded.gems",
                json!([quantity]),
            ));
            load.count("refunds");
        } else {
            gems[winner] += quantity;
        }
        load.count("receipts");
    }
    for (user, gems) in users.iter().zip(gems) {
        expect_wallet(load, user, if gems == 0 { json!({}) } else { json!({ "gems": gems }) }).await?;
    }
    Ok(users[0].clone())
}

/// `None` unless one account is credited, and the other is told of the conflict.
pub(super) fn winner_of(answers: &(Answer, Answer)) -> Option<usize> {
    match answers {
        (Ok(_), other) if has_code(other, "conflict") => Some(0),
        (other, Ok(_)) if has_code(other, "conflict") => Some(1),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_product_that_is_lost_doubled_or_shared_has_no_one_owner() {
        let fact = held_by_one(&["a", "b", "c"].map(String::from), "crown", 1);
        let holds = |amounts: [u64; 3]| fact.judge(&json!(amounts)).is_ok();
        assert!(holds([1, 0, 0]) && holds([0, 0, 1]));
        assert!(!holds([0, 0, 0]) && !holds([0, 2, 0]) && !holds([1, 0, 1]));
    }

    #[test]
    fn a_receipt_has_exactly_one_winner() {
        let refused = |code: &str| -> Answer { Err(json!({ "code": code }).to_string()) };
        assert_eq!(winner_of(&(refused("conflict"), Ok(Value::Null))), Some(1));
        assert_eq!(winner_of(&(Ok(Value::Null), Ok(Value::Null))), None);
        assert_eq!(winner_of(&(refused("conflict"), refused("conflict"))), None);
        assert_eq!(winner_of(&(Ok(Value::Null), refused("not_found"))), None);
    }
}
