//! Sends between grains, beside Restate's one-way calls between virtual objects. Each turn sends the next one, so no
//! load generator is measured.

use std::{iter::successors, time::Instant};

use anyhow::{Result, ensure};
use futures::future::try_join_all;

use super::{
    bank::{Bank, Hosting, reach},
    grain::{AccountService, next_seed},
    load::wait,
};
use crate::{
    drive::{self, Cpu},
    floors::restate::{self, Restate},
    row::{Figures, Goal, Row, Side, Size},
};

/// Measures sends up to their stored effect.
pub const ROW: Row = Row {
    name: "commit-send",
    work: "256 chains of sends run through 1,000 accounts: each turn adds 1 to its saved number and sends to a random \
           account. Timed until the last turn; every account's number is checked. Ours: three member processes sync \
           every write, and the accounts are in one process, or in two (remote). Beside it three nodes of Restate that \
           sync every write on two, with virtual objects in one Node.js process. CPU of all processes",
    sides: &[
        Side::new("millet", |size| sends(Hosting::Local, size)),
        Side::new("Restate", calls).needs(restate::PROGRAM),
        Side::new("millet, remote", |size| sends(Hosting::REMOTE, size)),
    ],
    goals: &[Goal::at_least("per_s", 5.0).times("Restate")],
    peers: &[],
    missing: &[],
};

fn keys(size: Size) -> u64 {
    size.of(1_000, 20)
}

fn sends(hosting: Hosting, size: Size) -> Result<Figures> {
    Bank::run(hosting, move |bank| {
        bank.add_to_all(keys(size), 0)?;
        let (node, mut sent) = (bank.node.clone(), 0);
        let (figures, expected) = measure(size, &bank.pids(), |seeds, turns| {
            wait(try_join_all(seeds.iter().map(|seed| {
                let first = node.get::<AccountService>(seed % keys(size));
                async move { first.relay(*seed, turns, keys(size)).await }
            })))?;
            sent += seeds.len() as u64 * (turns - 1);
            reach("the number of taken messages", sent, || bank.taken())
        })?;
        ensure!(bank.add_to_all(keys(size), 0)? == expected, "a send was lost or doubled");
        Ok(figures)
    })
}

fn calls(size: Size) -> Result<Figures> {
    let mut restate = Restate::start(keys(size))?;
    let (figures, expected) = measure(size, &restate.pids(), |seeds, turns| {
        let seeds: Vec<_> = seeds.iter().map(u64::to_string).collect();
        restate.ask(&format!("relay {turns} {}", seeds.join(" "))).map(drop)
    })?;
    ensure!(restate.ask("counts")? == expected, "a call was lost or doubled");
    Ok(figures)
}

/// `relay` runs a chain of so many turns for each seed. A first round warms up, and gives the length of the measured
/// one. Returns the figures, and the turns that each key must have had.
fn measure(
    size: Size,
    others: &[u32],
    mut relay: impl FnMut(&[u64], u64) -> Result<()>,
) -> Result<(Figures, Vec<u64>)> {
    let (chains, mut state) = (size.callers(256), 0);
    let mut expected = vec![0; usize::try_from(keys(size))?];
    let mut round = |turns: u64| -> Result<(f64, f64)> {
        let seeds: Vec<_> =
            (0..chains).map(|n| drive::draw(&mut state, (1 << 30) / chains) * chains + n + 1).collect();
        for first in &seeds {
            for seed in successors(Some(*first), |seed| Some(next_seed(*seed))).take(usize::try_from(turns)?)
            {
                expected[usize::try_from(seed % keys(size))?] += 1;
            }
        }
        let (cpu, start, done) = (Cpu::start(others)?, Instant::now(), (chains * turns) as f64);
        relay(&seeds, turns)?;
        Ok((done / start.elapsed().as_secs_f64(), cpu.us()? / done))
    };
    // In shorter chains the first turn, which is called from outside, would weigh too much.
    let shortest = size.of(24, 3);
    let (per_s, _) = round(shortest)?;
    let (per_s, cpu_us) = round(shortest.max((per_s * size.time().as_secs_f64()) as u64 / chains))?;
    Ok((vec![("per_s", per_s), ("cpu_us", cpu_us), ("callers", chains as f64)], expected))
}
