//! Transactions of two grains, beside plain saves and beside a transfer in SQL.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use anyhow::{Result, ensure};

use super::{
    bank::{Bank, Hosting},
    grain::AccountService,
    hot::saves,
    load::Load,
};
use crate::{
    drive,
    floors::sql::{self, Copies, Draw},
    row::{Figures, Goal, Row, Side, Size},
};

/// Measures transfers that seldom meet.
pub const UNIFORM: Row = Row {
    name: "commit-transfer",
    work: "64 tasks move 1 between two random accounts of 10,000; then one task alone. Three member processes sync every \
           write. The accounts are active in the callers' process, or in two others (remote). Every balance is checked. \
           `repeats`: attempts taken back, a transfer. Beside it plain saves of the same grains, and one PostgreSQL \
           server that syncs: a prepared call of a function with two updates in key order, from pgbench, over the best \
           of 64, 16 and 4 connections (`callers`), and over all 64 (`unpooled_per_s`)",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Local, Draw::Uniform, size)),
        Side::new("plain saves", |size| saves(Hosting::Local, accounts(size), size.callers(CALLERS), size)),
        Side::new("PostgreSQL", |size| in_sql(Copies::One, Draw::Uniform, size)).needs(sql::PROGRAM),
        Side::new("millet, remote", |size| transfers(Hosting::REMOTE, Draw::Uniform, size)),
    ],
    goals: &[
        Goal::at_least("per_s", 0.35).times("plain saves"),
        Goal::at_most("one_p50_us", 1.5).times("plain saves"),
        Goal::at_most("failed", 0.0),
    ],
    peers: &[],
    missing: &[],
};

/// Measures transfers that mostly want the same few accounts.
pub const SKEWED: Row = Row {
    name: "commit-zipf",
    work: "as commit-transfer, with both accounts drawn by Zipf's law with the exponent 1.5: 62 % of the transfers need \
           the first account",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Local, ZIPF, size)),
        Side::new("PostgreSQL", |size| in_sql(Copies::One, ZIPF, size)).needs(sql::PROGRAM),
        Side::new("millet, hot", |size| transfers(Hosting::Hot, ZIPF, size)),
    ],
    goals: &[Goal::at_least("per_s", 1.0).times("PostgreSQL"), Goal::at_most("failed", 0.0)],
    ..UNIFORM
};

const CALLERS: u64 = 64;
pub(super) const ZIPF: Draw = Draw::Zipf(1.5);
/// No account runs out of money.
const OPENING: u64 = 1_000_000_000;

fn accounts(size: Size) -> u64 {
    size.of(10_000, 50)
}

/// Measures transfers between grains, and checks every balance.
pub(super) fn transfers(hosting: Hosting, draw: Draw, size: Size) -> Result<Figures> {
    Bank::run(hosting, move |bank| {
        let (node, pairs) = (bank.node.clone(), Pairs::new(accounts(size), draw));
        let expected: Arc<[_]> =
            bank.add_to_all(accounts(size), OPENING)?.into_iter().map(AtomicU64::new).collect();
        let ledger = expected.clone();
        let load = Load::new(move |seed| {
            let (from, to) = pairs.draw(seed);
            let (payer, ledger) = (node.get::<AccountService>(from as u64), ledger.clone());
            async move {
                payer.transfer(to as u64, 1).await?;
                ledger[from].fetch_sub(1, Relaxed);
                ledger[to].fetch_add(1, Relaxed);
                Ok(())
            }
        });
        let mut figures = load.measure(size.callers(CALLERS), size.time(), &bank.pids())?;
        figures.push(("repeats", bank.repeated()? as f64 / load.made() as f64));
        figures.extend(load.alone(size.time() / 5)?);
        figures.push(("failed", load.failed() as f64));
        let expected: Vec<_> = expected.iter().map(|balance| balance.load(Relaxed)).collect();
        audit(&bank.add_to_all(accounts(size), 0)?, &expected, load.failed())?;
        Ok(figures)
    })
}

/// Compares the balances with the answered transfers. A failed one may have happened, but only whole.
fn audit(found: &[u64], expected: &[u64], failed: u64) -> Result<()> {
    let [sum, money] = [found, expected].map(|balances| balances.iter().sum::<u64>());
    ensure!(sum == money, "the accounts hold {sum}, and began with {money}");
    let off: u64 = found.iter().zip(expected).map(|(found, expected)| found.abs_diff(*expected)).sum();
    ensure!(off <= 2 * failed, "the balances are off by {off}, and {failed} transfers have failed");
    Ok(())
}

/// PostgreSQL is often faster behind a small pool, so its best rate counts.
pub(super) fn in_sql(copies: Copies, draw: Draw, size: Size) -> Result<Figures> {
    let callers = size.callers(CALLERS);
    let mut bank = sql::Bank::start(copies, accounts(size), OPENING, draw, callers)?;
    let alone = bank.alone(size.of(1_000, 10))?;
    let unpooled = bank.rate(callers, size.time())?;
    let (mut best, mut pool) = (unpooled, callers);
    for clients in [64, 16, 4].into_iter().filter(|clients| *clients < callers) {
        let rate = bank.rate(clients, size.time())?;
        if rate > best {
            (best, pool) = (rate, clients);
        }
    }
    Ok([vec![("per_s", best), ("callers", pool as f64), ("unpooled_per_s", unpooled)], alone].concat())
}

/// Draws the accounts of a transfer as pgbench's script does.
struct Pairs {
    /// The running sum of the weights of the accounts that pay.
    sums: Vec<u64>,
    shop: Option<usize>,
}

impl Pairs {
    fn new(accounts: u64, draw: Draw) -> Self {
        let (payers, exponent, shop) = match draw {
            Draw::Uniform => (accounts, 0.0, None),
            Draw::Zipf(exponent) => (accounts, exponent, None),
            Draw::Shop => (accounts - 1, 0.0, Some(accounts as usize - 1)),
        };
        let mut sum = 0;
        let sums = (1..=payers).map(|rank| {
            sum += (1e12 / (rank as f64).powf(exponent)) as u64;
            sum
        });
        Self { sums: sums.collect(), shop }
    }

    fn draw(&self, mut seed: u64) -> (usize, usize) {
        let [from, to] = [(); 2].map(|()| {
            let point = drive::draw(&mut seed, self.sums[self.sums.len() - 1]);
            self.sums.partition_point(|sum| *sum <= point)
        });
        (from, self.shop.unwrap_or(if to == from { (to + 1) % self.sums.len() } else { to }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_two_accounts_with_the_stated_skew() {
        for (draw, expected) in [(ZIPF, 6_050..6_400), (Draw::Uniform, 0..10)] {
            let pairs = Pairs::new(10_000, draw);
            let drawn: Vec<_> = (0..10_000).map(|seed| pairs.draw(seed)).collect();
            assert!(drawn.iter().all(|(from, to)| from != to));
            let first = drawn.iter().filter(|(from, to)| *from == 0 || *to == 0).count();
            assert!(expected.contains(&first), "{first}");
        }
    }

    #[test]
    fn every_player_pays_the_shop() {
        let pairs = Pairs::new(3, Draw::Shop);
        let drawn: std::collections::BTreeSet<_> = (0..100).map(|seed| pairs.draw(seed)).collect();
        assert_eq!(Vec::from_iter(drawn), [(0, 2), (1, 2)]);
    }

    #[test]
    fn an_audit_finds_a_lost_transfer_and_half_a_transfer() {
        assert!(audit(&[4, 6], &[4, 6], 0).is_ok());
        assert!(audit(&[4, 6], &[5, 5], 1).is_ok());
        assert!(audit(&[5, 5], &[4, 6], 0).is_err());
        assert!(audit(&[4, 5], &[5, 5], 1).is_err());
    }
}
