//! Changes of one grain, with and without `GrainOptions::hot`.

use anyhow::{Result, ensure};

use super::{
    bank::{Bank, Hosting},
    grain::AccountService,
    load::Load,
};
use crate::{
    drive,
    row::{Figures, Goal, Row, Side, Size},
};

/// Measures the answered changes of one grain.
pub const ROW: Row = Row {
    name: "commit-hot",
    work: "256 tasks add to one account in their process; then one task alone. Every answer waits for a synced commit of \
           three member processes. The balance is read back. Beside it the same grain without `hot()`",
    sides: &[
        Side::new("millet", |size| saves(Hosting::Hot, 1, size.callers(256), size)),
        Side::new("not hot", |size| saves(Hosting::Local, 1, size.callers(256), size)),
    ],
    goals: &[Goal::at_least("per_s", 30.0).times("not hot"), Goal::at_most("failed", 0.0)],
    peers: &[],
    missing: &[],
};

/// Plain saves of random accounts out of `0..keys`.
pub(super) fn saves(hosting: Hosting, keys: u64, callers: u64, size: Size) -> Result<Figures> {
    Bank::run(hosting, move |bank| {
        bank.add_to_all(keys, 1)?;
        let node = bank.node.clone();
        let load = Load::new(move |mut seed| {
            let account = node.get::<AccountService>(drive::draw(&mut seed, keys));
            async move { Ok(account.add(1).await.map(drop)?) }
        });
        let mut figures = load.measure(callers, size.time(), &bank.pids())?;
        figures.extend(load.alone(size.time() / 5)?);
        figures.push(("failed", load.failed() as f64));
        let (sum, most) = (bank.add_to_all(keys, 0)?.iter().sum::<u64>(), keys + load.made());
        ensure!(
            (most - load.failed()..=most).contains(&sum),
            "the accounts hold {sum} after {most} adds of 1"
        );
        Ok(figures)
    })
}
