//! A ledger in a grain that is collected after a moment without calls, and comes back.

use std::time::Duration;

use millet::prelude::*;
use millet_oracle::history::OpId;

use super::ledger::{Appended, Ledger, Pages};

/// Without a call for this long it is collected.
pub const IDLE: Duration = Duration::from_millis(400);

/// A grain with a ledger that is collected after a moment without calls.
pub struct Sleeper {
    ledger: Ledger,
}

impl Grain for Sleeper {
    type Service = SleeperService;

    fn options() -> GrainOptions {
        GrainOptions::default().idle_after(IDLE)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { ledger: Ledger::create(c) }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.ledger.entries);
    }
}

#[millet::grain(name = "proof.Sleeper", key = int)]
impl Sleeper {
    /// Appends an op id; saved before it is answered.
    #[outside]
    async fn append(&mut self, ctx: &Ctx<Self>, op: OpId) -> Appended {
        self.ledger.append(ctx, op)
    }

    /// The whole ledger.
    #[outside]
    async fn read(&self, ctx: &Ctx<Self>) -> Pages {
        self.ledger.read(ctx)
    }
}
