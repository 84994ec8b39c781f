//! One changed row against the size of its table.

use std::sync::Arc;

use anyhow::{Result, ensure};
use millet::{PagedTable, prelude::*};

use super::rig::{Rig, Store, wait};
use crate::{
    drive::Target,
    row::{Figures, Size},
    sweep::Sweep,
};

/// Measures a table in the built-in store.
pub const BUILT_IN: Sweep = Sweep {
    name: "data-table-built-in",
    work: "one grain has a `PagedTable` of so many numbers. One task makes at least 10,000 calls that each read a random \
           row and add 1 to it. All rows are read back. Measured as `data-built-in`. Goal: a call costs at most 1.5 \
           times as much",
    axis: "rows",
    points: &[100, 1_000_000],
    memory: |_| 2 << 30,
    run: |rows, size| run(Store::BuiltIn, rows, size),
};

/// Measures a table in PostgreSQL.
pub const POSTGRES: Sweep = Sweep {
    name: "data-table-postgres",
    work: "the work and goal of `data-table-built-in`, measured as `data-postgres`",
    run: |rows, size| run(Store::Postgres, rows, size),
    ..BUILT_IN
};

/// Rows that one call inserts or sums.
const PAGE_ROWS: usize = 1_000;

struct Board {
    scores: PagedTable<u64, u64>,
}

impl Grain for Board {
    type Service = BoardService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { scores: c.paged_table("scores") }
    }

    millet::states!(scores);
}

#[millet::grain(name = "bench.Board", key = int)]
impl Board {
    /// Inserts a page of rows with the score 1, from `first` on and below `end`.
    async fn fill(&mut self, _ctx: &Ctx<Self>, first: u64, end: u64) -> Result<(), String> {
        let rows: Vec<_> = (first..end).take(PAGE_ROWS).map(|row| (row, 1)).collect();
        self.scores.insert_all(rows).await.map_err(|e| e.to_string())
    }

    /// Adds to a row, and answers its score.
    async fn add(&mut self, _ctx: &Ctx<Self>, row: u64, by: u64) -> Result<u64, String> {
        let score = self.scores.get_or_default(row).await.map_err(|e| e.to_string())?;
        *score += by;
        Ok(*score)
    }

    /// The sum of a page of rows.
    async fn sum(&mut self, _ctx: &Ctx<Self>, first: u64) -> Result<u64, String> {
        let rows = self.scores.range(first.., PAGE_ROWS).await.map_err(|e| e.to_string())?;
        Ok(rows.iter().map(|(_, score)| score).sum())
    }
}

#[derive(Clone)]
struct Rows(Arc<Node>);

impl Target for Rows {
    async fn ask(&self, key: u64, by: u64) -> Result<u64> {
        Ok(self.0.get::<BoardService>(0).add(key, by).await?)
    }
}

fn run(store: Store, rows: u64, size: Size) -> Result<Figures> {
    let rows = size.of(rows, 100);
    Rig::run::<Board>(store, size, move |rig| {
        let (board, pages) = (rig.node.get::<BoardService>(0), (0..rows).step_by(PAGE_ROWS));
        pages.clone().try_for_each(|first| wait(async { board.fill(first, rows).await }))?;
        let cost = rig.measure(&Rows(rig.node.clone()), 1, rows, size.of(10_000, 10))?;
        let sum = pages.map(|first| wait(async { board.sum(first).await })).sum::<Result<u64, _>>()?;
        ensure!(sum == rows + cost.saves, "{rows} rows hold {sum} after {} calls", cost.saves);
        Ok(cost.figures())
    })
}
