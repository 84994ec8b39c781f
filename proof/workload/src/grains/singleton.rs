//! A stub of one shard: all its ledgers are kept by one node at a time.

use millet::prelude::*;
use millet_oracle::history::{OpId, Served};

use super::ledger::{Appended, Ledger, Pages};

/// A grain with a ledger, of a type that has one shard.
pub struct Singleton {
    ledger: Ledger,
}

impl Grain for Singleton {
    type Service = SingletonService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(1)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { ledger: Ledger::create(c) }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.ledger.entries);
    }
}

#[millet::grain(name = "proof.Singleton", key = int)]
impl Singleton {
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

    /// Ends this activation as soon as nothing waits for it.
    #[outside]
    async fn step_down(&mut self, ctx: &Ctx<Self>) -> Served {
        ctx.deactivate_when_idle();
        self.ledger.by(ctx)
    }
}
