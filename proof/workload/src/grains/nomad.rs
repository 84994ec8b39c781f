//! A ledger in a grain that migrates. It answers from a copy in its memory, so an image that is out of date loses
//! acknowledged entries (R23).

use millet::prelude::*;
use millet_oracle::history::{Entry, OpId, Served};

use super::ledger::{Appended, Ledger, Pages};

/// A leased grain that takes a copy of its ledger along.
pub struct Nomad {
    ledger: Ledger,
    /// `None` until it is made from the store, or has arrived in an image.
    copy: Option<Vec<Entry>>,
}

impl Grain for Nomad {
    type Service = NomadService;

    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Random)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { ledger: Ledger::create(c), copy: None }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.ledger.entries);
    }

    async fn activate(&mut self, _ctx: &Ctx<Self>) -> Result<(), String> {
        self.copy.get_or_insert_with(|| self.ledger.entries.clone());
        Ok(())
    }

    millet::migrates!(copy);
}

#[millet::grain(name = "proof.Nomad", key = int)]
impl Nomad {
    /// Appends an op id; saved before it is answered.
    #[outside]
    async fn append(&mut self, ctx: &Ctx<Self>, op: OpId) -> Appended {
        let appended = self.ledger.append(ctx, op);
        let copy = self.copy.get_or_insert_default();
        copy.extend(self.ledger.entries.last());
        Appended { position: copy.len() as u64, ..appended }
    }

    /// The whole copy.
    #[outside]
    async fn read(&self, ctx: &Ctx<Self>) -> Pages {
        Pages { entries: self.copy.clone().unwrap_or_default(), by: self.ledger.by(ctx) }
    }

    /// Moves to another node after this turn, if there is one.
    #[outside]
    async fn wander(&mut self, ctx: &Ctx<Self>) -> Served {
        ctx.migrate();
        self.ledger.by(ctx)
    }

    /// Ends this activation as soon as nothing waits for it. The next one has no image.
    #[outside]
    async fn step_down(&mut self, ctx: &Ctx<Self>) -> Served {
        ctx.deactivate_when_idle();
        self.ledger.by(ctx)
    }
}
