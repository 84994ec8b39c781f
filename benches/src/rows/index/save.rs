//! What an index adds to a save, on both stores.

use anyhow::{Result, bail, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet::NodeBuilder;

use crate::{
    drive,
    floors::sql::PROGRAM,
    orders::{self, Details, Order, OrderService, Orders, Scanned, plain},
    row::{Figures, Goal, Row, Side, Size},
    sweeps::{Rig, Store, wait},
};

/// Measures saves on the built-in store.
pub const BUILT_IN: Row = Row {
    name: "index-save",
    work: "as `state-write`, but 200,000 saves change 1,000 orders of 400 bytes. *one key*: each save gives its order \
           another key in an index with a projection. *no key*: the same index, and each save changes only a number \
           outside it. *no index*: the saves of *one key*, in a build without the index. The changes are counted in a \
           scan, and the whole index must equal that scan",
    sides: &[
        Side::new(ONE_KEY, |size| saves(Store::BuiltIn, Work::OneKey, size)),
        Side::new(NO_KEY, |size| saves(Store::BuiltIn, Work::NoKey, size)),
        Side::new(NO_INDEX, |size| saves(Store::BuiltIn, Work::NoIndex, size)),
    ],
    goals: &[
        Goal::at_most("cpu_us", 1.4).times(NO_INDEX),
        Goal::at_most("cpu_us", 1.05).by(NO_KEY).times(NO_INDEX),
    ],
    peers: &[],
    missing: &[],
};

/// The same on PostgreSQL.
pub const POSTGRES: Row = Row {
    name: "index-save-postgres",
    work: "as `index-save`, with 60,000 saves of random orders on one PostgreSQL server that syncs. `cpu_us` includes \
           the server, with a final vacuum and checkpoint",
    sides: &[
        Side::new(ONE_KEY, |size| saves(Store::Postgres, Work::OneKey, size)).needs(PROGRAM),
        Side::new(NO_KEY, |size| saves(Store::Postgres, Work::NoKey, size)).needs(PROGRAM),
        Side::new(NO_INDEX, |size| saves(Store::Postgres, Work::NoIndex, size)).needs(PROGRAM),
    ],
    ..BUILT_IN
};

const ONE_KEY: &str = "one key";
const NO_KEY: &str = "no key";
const NO_INDEX: &str = "no index";
const CALLERS: u64 = 64;
/// Totals are drawn below this number.
const TOTALS: u64 = 1_000_000;

#[derive(Clone, Copy, PartialEq)]
enum Work {
    OneKey,
    NoKey,
    NoIndex,
}

fn saves(store: Store, work: Work, size: Size) -> Result<Figures> {
    let (count, has_index) = (size.of(1_000, 100), work != Work::NoIndex);
    let build = if has_index { NodeBuilder::grain::<Order> } else { NodeBuilder::grain::<plain::Order> };
    Rig::run_with(store, size, build, move |rig| {
        let target =
            Orders { node: rig.node.clone(), has_index, totals: (work != Work::NoKey).then_some(TOTALS) };
        // Every order is stored, indexed and active before the clock runs.
        let place = async |key| target.node.get::<OrderService>(key).place(Details::new(key, count)).await;
        wait(stream::iter(0..count).map(place).buffer_unordered(CALLERS as usize).try_collect::<()>())?;
        if has_index {
            orders::until_indexed(&rig.node)?;
        }
        let (figures, saves) = if store == Store::BuiltIn {
            let saves = size.of(200_000, 128);
            (
                wait(drive::many(&target, CALLERS, count, saves, &rig.members.pids()))?,
                drive::asked(CALLERS, saves),
            )
        } else {
            let cost = rig.measure(&target, CALLERS, count, size.of(60_000, 128))?;
            (cost.figures(), cost.saves)
        };
        let scanned = Scanned::read(&rig.node, count)?;
        ensure!(scanned.changes == saves, "the orders have {} changes after {saves} saves", scanned.changes);
        if has_index && let Some(difference) = scanned.difference(&rig.node)? {
            bail!(difference);
        }
        Ok(figures)
    })
}
