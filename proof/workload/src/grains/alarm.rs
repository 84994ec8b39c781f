//! A ledger to which reminders append (I6).

use std::time::{Duration, SystemTime};

use millet::{prelude::*, reminders::Schedule};
use millet_oracle::history::{OpId, Served};

use super::ledger::{Ledger, Pages};

/// A leased grain that appends an op id when its reminder is due.
pub struct Alarm {
    ledger: Ledger,
}

impl Grain for Alarm {
    type Service = AlarmService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { ledger: Ledger::create(c) }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.ledger.entries);
    }
}

#[millet::grain(name = "proof.Alarm", key = int)]
impl Alarm {
    /// Sets a reminder for this time since 1970, whose turn takes `ring_ms`. After an error it may be set or not.
    #[outside]
    async fn set(&self, ctx: &Ctx<Self>, op: OpId, due_ms: u64, ring_ms: u64) -> Result<Served, String> {
        let (by, due) = (self.ledger.by(ctx), SystemTime::UNIX_EPOCH + Duration::from_millis(due_ms));
        let set =
            ctx.remind::<alarm::Ring>(&op.to_string(), alarm::RingArgs { op, ring_ms }, Schedule::at(due));
        set.await.map(|()| by).map_err(|e| e.to_string())
    }

    /// Appends, unless an earlier call of the same reminder has.
    async fn ring(&mut self, ctx: &Ctx<Self>, op: OpId, ring_ms: u64) {
        if self.ledger.entries.iter().all(|entry| entry.op != op) {
            let by = self.ledger.by(ctx);
            tokio::time::sleep(Duration::from_millis(ring_ms)).await;
            self.ledger.append_as(by, op);
        }
    }

    /// How many reminders are still to be answered.
    #[outside]
    async fn pending(&self, ctx: &Ctx<Self>) -> Result<u64, String> {
        ctx.reminders().await.map(|set| set.len() as u64).map_err(|e| e.to_string())
    }

    /// The whole ledger.
    #[outside]
    async fn read(&self, ctx: &Ctx<Self>) -> Pages {
        self.ledger.read(ctx)
    }
}
