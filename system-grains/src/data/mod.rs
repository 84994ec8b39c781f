//! Lists, exports, imports, erases and expires the data of grains, in any store. docs/operate/data.md is the manual.
//!
//! Operators need a grain's data while the cluster runs, but a grain has a single writer, which caches its state. So reads
//! and writes take different paths. A read goes straight to the store, and activates nothing. A write travels to the
//! grain's node as a call does. That node ends the activation, and writes under the grain's fencing token before the next
//! one loads.
//!
//! Invariants:
//!
//! - A grain's states are written only under its fencing token, so an import or erasure never races with a turn.
//! - Lists, exports and imports run in bounded steps. The caller keeps the position between steps as a continuation token,
//!   so no node has to remember it.
//! - An export is no snapshot. Grains may change while it runs, and a table that has changed during its read is marked.
//! - A write that fails may be partly done, and is safe to retry.
//!
//! For example, `milletctl data export` calls [`export()`] until the continuation token is empty, and writes JSON lines.
//! [`import()`] groups such lines by grain, and sends each group to that grain's node.
//!
//! - Reads: `list` finds a type's grains, `table` reads rows, and `export` writes both as `line`s. `rows` shows one grain's
//!   tables. `backup` exports without a cluster. `evidence` is what the dry run of a new build reads.
//! - Writes: `import`, `replace` with its `difference`, `erase`, and the stored time of `expiry`.
//! - `dropped` keeps a restore from bringing erased grains back, or giving ids twice.
//! - `history` reads grains' earlier values, and finds their changes.
//! - `work` exports and imports reminders and messages. `system` says what an export keeps of Millet's own types.
//! - `node` routes writes to the grain's node, and has what programs call.

mod backup;
mod difference;
#[doc(hidden)]
pub mod dropped;
mod erase;
mod error;
#[doc(hidden)]
pub mod evidence;
mod expiry;
mod export;
pub mod history;
mod import;
mod line;
mod list;
mod node;
mod replace;
mod rows;
mod stores;
mod system;
mod table;
#[cfg(test)]
mod tests;
mod token;
mod work;

pub use backup::{Backup, ExportedBackup};
pub use difference::{Difference, Differences};
pub use erase::ErasedGrain;
pub use error::DataError;
pub use export::{Exported, export};
pub use import::{ImportOptions, Imported};
pub use list::{Listed, keys_after, list};
pub use node::{
    ctx::DataCtx,
    history_of::HistoryOf,
    install,
    pages::{RowPages, StatePages, StoredGrains},
    past_json::past_json,
    refusals::StoredRefusal,
    rename::{has_history, remove_renamed},
    replace::{GrainLines, Replaced},
    requests::{erase, forget_refusal, import, import_work, replace},
    stores,
};
pub use rows::{rows, tables};
pub use stores::Stores;
pub use work::{
    export::{ExportedWork, export_work},
    import::ImportedWork,
    verdict::{Pass, WorkCounts, WorkOptions},
};
