//! A ledger in a leased grain: lives where it is called first, moves when its node goes.

use std::time::Duration;

use millet::{Table, prelude::*};
use millet_oracle::history::{OpId, Served};

use super::ledger::{Appended, Ledger, Pages};

/// Long enough for a fault to begin before the timer fires.
const LATER: Duration = Duration::from_millis(1_500);

/// A leased grain that keeps a ledger.
pub struct Counter {
    ledger: Ledger,
    /// The ledger's length, in a second state.
    length: Persistent<u64>,
    /// For even keys, the length again, as the key of the only row. Odd keys commit without a table.
    last: Table<u64, OpId>,
}

impl Counter {
    /// If a turn has saved the ledger without its length or its row (G8), the next entry repeats a version, which breaks I1.
    fn push(&mut self, ctx: &Ctx<Self>, op: OpId) -> Appended {
        let mut appended = self.ledger.append(ctx, op);
        *self.length += 1;
        let mut length = *self.length;
        if ctx.int_key().is_multiple_of(2) {
            let next = self.last.iter().next().map_or(1, |(key, _)| key + 1);
            self.last.clear();
            self.last.insert(next, op);
            length = if next == appended.position { length } else { next };
        }
        appended.version = (appended.version + length).saturating_sub(appended.position);
        self.ledger.entries.last_mut().expect("just appended").version = appended.version;
        appended
    }
}

impl Grain for Counter {
    type Service = CounterService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { ledger: Ledger::create(c), length: c.state("length"), last: c.table("last") }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.ledger.entries);
        p.visit(&mut self.length);
        p.visit_table(&mut self.last);
    }
}

#[millet::grain(name = "proof.Counter", key = int)]
impl Counter {
    /// Appends an op id; saved before it is answered.
    #[outside]
    async fn append(&mut self, ctx: &Ctx<Self>, op: OpId) -> Appended {
        let appended = self.push(ctx, op);
        self.ledger.linger().await;
        appended
    }

    /// The whole ledger.
    #[outside]
    async fn read(&self, ctx: &Ctx<Self>) -> Pages {
        self.ledger.read(ctx)
    }

    /// Has a counter append, once at most: another one by a tell, itself by a timer. Whether the tell has left or
    /// the timer is set; if not, nobody will append.
    #[outside]
    async fn pass_on(&mut self, ctx: &Ctx<Self>, op: OpId, to: u64) -> bool {
        if *ctx.key() == Key::Int(to) {
            let timer = ctx.timer(LATER, None, move |me, ctx| Box::pin(async move { _ = me.push(ctx, op) }));
            return timer.is_set();
        }
        let other = ctx.get::<CounterService>(to);
        other.tell::<counter::Append>(counter::AppendArgs { op }).is_ok()
    }

    /// Ends this activation as soon as nothing waits for it.
    #[outside]
    async fn step_down(&mut self, ctx: &Ctx<Self>) -> Served {
        ctx.deactivate_when_idle();
        self.ledger.by(ctx)
    }
}
