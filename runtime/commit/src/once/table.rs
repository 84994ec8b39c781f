//! The table of a grain's answered requests. Rows of the method 0 are Millet's own.

use std::sync::Arc;

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD as BASE64};
use millet_core::{ErrorKind, limits, store::start::Loaded};

use crate::{
    Active, Cause,
    borrowed::BorrowedGrain,
    fields::{
        Owner,
        field::{StateOrTable as _, Visitor},
        filter::ROWS_PER_READ,
        loading,
        slots::Slot,
    },
    rules::millis,
    state::{Record, RequestKey, Requests},
    wire::{Returned, decode},
};

/// The table's name.
pub const SLOT: &str = "millet.requests";
/// The cache is small, because retries are rare and come soon.
const CACHE_BYTES: usize = 4096;
/// Millet's own rows are below this key. Every new request reads some of them.
const FIRST_ANSWER: RequestKey = (1, String::new());

/// When a row of the table `millet.requests` expires, if its answer is a refusal. `None` for any other row.
pub fn refusal_expiry_ms(row: &[u8]) -> Option<u64> {
    let record: Record = serde_json::from_slice(row).ok()?;
    let is_refusal = match decode::<Returned>(&BASE64.decode(&record.answer).ok()?).ok()? {
        Returned::Value(_) => record.is_err,
        Returned::Error(_) | Returned::Refusal(_) => true,
    };
    is_refusal.then_some(record.until_ms)
}

impl Active {
    /// The activation has opened the table together with its own states, which saves its first request a round.
    pub fn note_opened_requests(&self, opened: Loaded) {
        self.state().opened_requests = Some(Box::new(opened));
    }
}

impl BorrowedGrain<'_> {
    /// The table. Its first use opens it, also for a sharded grain, which fences every earlier writer.
    pub(super) async fn requests(&mut self) -> Result<&mut Requests, ErrorKind> {
        let table = match self.requests.take() {
            Some(table) => table,
            None => Box::pin(open(&self.active)).await.inspect_err(|why| self.active.end_if_fenced(why))?,
        };
        Ok(self.requests.insert(table))
    }

    /// Gives the table a filter when that pays, so that a new request needs no read.
    pub(super) async fn filter_requests(&mut self, cause: Cause) -> Result<(), ErrorKind> {
        let is_ahead = self.active.commits.is_ahead();
        // Every grain is ahead within a batch of messages.
        let is_busy = is_ahead && (cause != Cause::Message || self.active.resident.settings().is_hot);
        let table = self.requests().await?;
        let Some(scan) = table.ask_for_filter(is_busy, &FIRST_ANSWER) else { return Ok(()) };
        // This one read replaces those of the request, of its player and of the next round.
        if table.len() <= ROWS_PER_READ && !is_ahead {
            return scan.run().await.map_err(|what| ErrorKind::Unavailable { what });
        }
        self.active.node().spawner.spawn("request-ids", scan.beside_turns());
        Ok(())
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.active.node().clock.wall_ms()
    }

    /// For how long an answer is kept.
    pub(super) fn kept_ms(&self) -> u64 {
        millis(self.active.resident.settings().requests_kept)
    }
}

async fn open(active: &Active) -> Result<Box<Requests>, ErrorKind> {
    let slot = Slot::new(SLOT, active.node().store().map_err(|why| ErrorKind::Aborted { why })?.clone());
    let mut table = Box::new(Requests::in_slot(slot.clone()).cache_bytes(CACHE_BYTES));
    let fields = &mut |see: Visitor<'_>| see(table.as_state_or_table());
    let owner: Arc<dyn Owner> = active.resident.clone();
    let opened = Vec::from_iter(active.state().opened_requests.take().map(|loaded| *loaded));
    let until = owner.now().after(limits::DEFAULT_DEADLINE);
    let pages = loading::load(&*owner, fields, &[slot], opened, true, until).await?;
    loading::load_tables(owner, fields, pages.unwrap_or_default()).await?;
    Ok(table)
}
