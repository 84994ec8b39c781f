//! A ledger with write-behind, in a leased grain that the hash ring places. A crash may lose its newest entries; a
//! drain, a move or a leave may not.

use std::time::Duration;

use millet::prelude::*;
use millet_oracle::history::OpId;

use super::ledger::{Appended, Ledger, Pages};

/// Long enough for most hand-overs to find something unsaved.
const WINDOW: Duration = Duration::from_secs(2);

/// A leased grain that keeps a ledger and saves it with write-behind.
pub struct Diary {
    ledger: Ledger,
}

impl Grain for Diary {
    type Service = DiaryService;

    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Hash)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let mut ledger = Ledger::create(c);
        ledger.entries = ledger.entries.write_behind(WINDOW);
        Self { ledger }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.ledger.entries);
    }
}

#[millet::grain(name = "proof.Diary", key = int)]
impl Diary {
    /// Appends an op id; answered before it is saved.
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
