//! The market's grain. It writes each change into a journal, and tells each caller where that journal stood.

use std::cell::{Cell, RefCell};

use futures::future::{BoxFuture, join_all};
use millet::{PagedTable, Table, prelude::*, testing::pass};
use serde::{Deserialize, Serialize};

use super::{MS, SECOND};

/// Added to an order's id for the turn of its message or timer.
pub const FOLLOW_UP: u64 = 1_000_000;
/// How far a stall may be in debt.
pub const CREDIT: i64 = 20;
/// The shelves are cleared at every so many lines.
const CLEAR_EVERY: u64 = 11;

#[derive(Clone, Copy, Debug, Default)]
pub struct Build {
    pub is_sharded: bool,
    pub is_hot: bool,
    pub has_history: bool,
    pub is_paged: bool,
}

thread_local! {
    /// A test and its nodes have one thread.
    pub static BUILD: Cell<Build> = Cell::default();
    pub static CREATED_COUNT: Cell<u64> = Cell::default();
    /// What plain readers have seen, whether or not their answer has left. A hot grain's are left out.
    pub static PEEKED: RefCell<Vec<Seen>> = RefCell::default();
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Adds coins, or refuses for lack of credit.
    Book(i64),
    /// Takes a coin, and sends it. With further steps, the message is a transaction.
    Post(u64, Vec<Step>),
    /// Adds the coin of this sender's line.
    Receive(u64, u64),
    /// Calls a `&self` method, which reads the next stall of the list in turn.
    Read(Vec<u64>),
    /// Calls these stalls in parallel.
    Join(Vec<(u64, Vec<Step>)>),
    /// Changes the write-behind state.
    Visit,
    Timer,
    Migrate,
    WaitMs(u32),
    Refuse,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Till {
    pub line_count: u64,
    pub coins: i64,
    /// Drawn for each change, so two attempts of one order differ.
    pub stamp: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Line {
    pub id: u64,
    pub before: Till,
    pub after: Till,
    pub to: Option<u64>,
    pub from: Option<(u64, u64)>,
}

/// A stall at the start of a call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Seen {
    pub key: u64,
    pub till: Till,
    /// Its tables agree with its till.
    pub is_whole: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Statement {
    pub seen: Seen,
    pub lines: Vec<Line>,
    pub visits: Vec<u64>,
}

/// A refusal also tells what it has seen.
pub type Answer = Result<Vec<Seen>, CallError<Vec<Seen>>>;

pub struct Stall {
    till: Persistent<Till>,
    journal: Table<u64, Line>,
    /// The numbers of the last two lines. Commits that are merged put, remove and clear the same rows here.
    shelf: Table<u64, u64>,
    paged_shelf: PagedTable<u64, u64>,
    visits: Persistent<Vec<u64>>,
}

impl Grain for Stall {
    type Service = StallService;
    fn options() -> GrainOptions {
        let build = BUILD.get();
        let options = if build.is_sharded { GrainOptions::sharded(6) } else { GrainOptions::default() };
        let options = if build.is_hot { options.hot() } else { options };
        if build.has_history { options.history(3600 * SECOND) } else { options }
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        CREATED_COUNT.set(CREATED_COUNT.get() + 1);
        Self {
            till: c.state("till"),
            journal: c.table("journal"),
            shelf: c.table("shelf"),
            paged_shelf: c.paged_table("paged_shelf"),
            visits: c.state::<Vec<u64>>("visits").write_behind(50 * MS),
        }
    }
    millet::states!(till, journal, shelf, paged_shelf, visits);
}

#[millet::grain(name = "test.Stall", key = int)]
impl Stall {
    async fn plain(
        &mut self,
        ctx: &Ctx<Self>,
        id: u64,
        steps: Vec<Step>,
    ) -> Result<Vec<Seen>, CallError<Vec<Seen>>> {
        let mut seen = vec![self.see(ctx).await?];
        for step in steps {
            seen = append(seen, self.take(ctx, id, step).await)?;
        }
        Ok(seen)
    }

    #[transaction]
    async fn atomic(
        &mut self,
        ctx: &Ctx<Self>,
        id: u64,
        steps: Vec<Step>,
    ) -> Result<Vec<Seen>, CallError<Vec<Seen>>> {
        self.plain(ctx, id, steps).await
    }

    #[transaction]
    #[once(id)]
    async fn once(
        &mut self,
        ctx: &Ctx<Self>,
        id: u64,
        steps: Vec<Step>,
    ) -> Result<Vec<Seen>, CallError<Vec<Seen>>> {
        self.plain(ctx, id, steps).await
    }

    #[transaction]
    async fn read(&self, ctx: &Ctx<Self>, others: Vec<u64>) -> Result<Vec<Seen>, CallError<Vec<Seen>>> {
        append(vec![self.see(ctx).await?], read_all(ctx, &others).await)
    }

    async fn peek(&self, ctx: &Ctx<Self>) -> Result<Vec<Seen>, CallError<Vec<Seen>>> {
        let seen = self.see(ctx).await?;
        if !BUILD.get().is_hot {
            PEEKED.with_borrow_mut(|peeked| peeked.push(seen.clone()));
        }
        Ok(vec![seen])
    }

    async fn statement(&self, ctx: &Ctx<Self>) -> Result<Statement, PlatformError> {
        let lines = self.journal.iter().map(|row| row.1.clone()).collect();
        Ok(Statement { seen: self.see(ctx).await?, lines, visits: self.visits.clone() })
    }
}

impl Stall {
    fn take<'a>(&'a mut self, ctx: &'a Ctx<Self>, id: u64, step: Step) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let line = Line { id, ..Line::default() };
            match step {
                Step::Book(coins) => self.book(ctx, coins, line).await?,
                Step::Receive(key, at) => self.book(ctx, 1, Line { from: Some((key, at)), ..line }).await?,
                Step::Post(to, mut steps) => {
                    steps.insert(0, Step::Receive(ctx.int_key(), self.till.line_count));
                    self.book(ctx, -1, Line { to: Some(to), ..line }).await?;
                    match steps.len() {
                        1 => ctx.send::<StallService>(to).plain(id + FOLLOW_UP, steps)?,
                        _ => ctx.send::<StallService>(to).atomic(id + FOLLOW_UP, steps)?,
                    }
                }
                Step::Read(keys) => return read_all(ctx, &keys).await,
                Step::Join(calls) => {
                    let call = |(key, steps): (u64, _)| async move {
                        ctx.get::<StallService>(key).atomic(id, steps).await
                    };
                    return join_all(calls.into_iter().map(call)).await.into_iter().try_fold(vec![], append);
                }
                Step::Visit => self.visits.push(id),
                Step::Timer => {
                    ctx.timer(15 * MS, None, move |stall, ctx| {
                        Box::pin(async move { _ = stall.take(ctx, id + FOLLOW_UP, Step::Book(0)).await })
                    });
                }
                Step::Migrate => _ = ctx.migrate(),
                Step::WaitMs(ms) => pass(ms * MS).await,
                Step::Refuse => return Err(CallError::App(vec![])),
            }
            Ok(vec![])
        })
    }

    async fn book(&mut self, ctx: &Ctx<Self>, coins: i64, line: Line) -> Result<(), CallError<Vec<Seen>>> {
        let (before, number) = (*self.till, self.till.line_count);
        if before.coins + coins < -CREDIT {
            return Err(CallError::App(vec![]));
        }
        if BUILD.get().is_paged {
            if number.is_multiple_of(CLEAR_EVERY) {
                self.paged_shelf.clear().await?;
            }
            self.paged_shelf.insert(number % 4, number).await?;
            self.paged_shelf.remove(&((number + 2) % 4)).await?;
        }
        if number.is_multiple_of(CLEAR_EVERY) {
            self.shelf.clear();
        }
        self.shelf.insert(number % 4, number);
        self.shelf.remove(&((number + 2) % 4));
        *self.till = Till { line_count: number + 1, coins: before.coins + coins, stamp: ctx.random_u64() };
        self.journal.insert(number, Line { before, after: *self.till, ..line });
        Ok(())
    }

    async fn see(&self, ctx: &Ctx<Self>) -> Result<Seen, PlatformError> {
        let count = self.till.line_count;
        let cleared_at = count.saturating_sub(1) / CLEAR_EVERY * CLEAR_EVERY;
        let mut rows = Vec::from_iter((cleared_at..count).rev().take(2).map(|number| (number % 4, number)));
        rows.sort_unstable();
        let mut is_whole = self.journal.len() as u64 == count;
        is_whole &= Vec::from_iter(self.shelf.iter().map(|(key, value)| (*key, *value))) == rows;
        // A range asks the store, so one in each call would leave little to queue.
        if BUILD.get().is_paged && count.is_multiple_of(3) {
            is_whole &= self.paged_shelf.range(.., 10).await? == rows;
        }
        Ok(Seen { key: ctx.int_key(), till: *self.till, is_whole })
    }
}

async fn read_all(ctx: &Ctx<Stall>, keys: &[u64]) -> Answer {
    let Some((key, others)) = keys.split_first() else { return Ok(vec![]) };
    ctx.get::<StallService>(*key).read(others.to_vec()).await
}

fn append(seen: Vec<Seen>, answer: Answer) -> Answer {
    match answer {
        Ok(more) => Ok([seen, more].concat()),
        Err(CallError::App(more)) => Err(CallError::App([seen, more].concat())),
        failure => failure,
    }
}
