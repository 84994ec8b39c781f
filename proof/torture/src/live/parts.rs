//! Runs the parts of the load side by side, each in paced rounds, and says which have done too little.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::sleep;

use super::{
    accounts,
    calls::{Load, REST},
    matches,
    outcome::{Failure, Outcome},
    own_data, purchases, restores, shops, social, support,
};

/// Between two rounds of the costly parts.
const LONG_REST: Duration = Duration::from_secs(15);

/// Runs until the faults are over. Returns the id of a buyer.
pub(super) async fn run(load: &Load, length: Duration, receipts: u64) -> Outcome<String> {
    let (buyer, ..) = tokio::try_join!(
        purchases::run(load, length, receipts),
        matches::run(load),
        rounds(load, "accounts", REST, |n| accounts::round(load, n)),
        rounds(load, "friends_and_chat", REST, |n| social::friends(load, n)),
        rounds(load, "guilds_and_boards", REST, |n| social::guild(load, n)),
        rounds(load, "gm_and_desk", REST, |n| support::round(load, n)),
        rounds(load, "imports", LONG_REST, |n| accounts::imported(load, n)),
        rounds(load, "mail_and_own_data", LONG_REST, |n| own_data::round(load, n)),
        rounds(load, "shops", LONG_REST, |n| shops::round(load, n)),
        rounds(load, "pending_payments", LONG_REST, |n| shops::pending(load, n)),
        rounds(load, "restores", LONG_REST, |n| restores::round(load, n)),
        rounds(load, "presence_and_seasons", LONG_REST, |n| social::presence(load, n)),
    )?;
    Ok(buyer)
}

/// The parts that have done too little under faults.
pub(super) fn idle(work: &BTreeMap<&'static str, u64>, receipts: u64) -> Vec<&'static str> {
    let least = [
        ("receipts", receipts),
        ("refunds", 1),
        ("streamed_matches", 1),
        // One for each provider, and for each kind of hash.
        ("accounts", 2),
        ("imports", 2),
        ("mail_and_own_data", 1),
        ("shops", 1),
        ("pending_payments", 1),
        // One for each shop, and the second ends with a refund.
        ("restores", 2),
        ("presence_and_seasons", 1),
        ("friends_and_chat", social::ENDINGS),
        ("guilds_and_boards", 1),
        ("gm_and_desk", 1),
    ];
    least.into_iter().filter(|(part, least)| work.get(part) < Some(least)).map(|(part, _)| part).collect()
}

async fn rounds<F: Future<Output = Outcome>>(
    load: &Load,
    part: &'static str,
    rest: Duration,
    round: impl Fn(u64) -> F,
) -> Outcome {
    for n in (1..).take_while(|_| !load.has_stopped()) {
        match Box::pin(round(n)).await {
            Ok(()) => load.count(part),
            Err(Failure::RateLimited(why)) => {
                tracing::warn!(part, why, "a round ends early");
                load.count("rate_limited");
            }
            Err(failure) => return Err(failure),
        }
        sleep(rest).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_without_work_and_a_missing_receipt_fail_the_run() {
        let mut work = BTreeMap::from_iter(idle(&BTreeMap::new(), 10).into_iter().map(|part| (part, 10)));
        assert!(idle(&work, 10).is_empty());
        work.insert("accounts", 0);
        assert_eq!(idle(&work, 11), ["receipts", "accounts"]);
    }
}
