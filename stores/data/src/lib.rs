//! Lists, exports, imports, erases and expires the data of grains, in any store. docs/operate/data.md is the manual.
//!
//! - Without a token: `list` finds a type's grains, `table` reads rows, and `export` writes both as `line`s.
//!   `rows` shows one grain's tables. `backup` exports without a cluster.
//! - Under a grain's token: `import`, `replace` with its `difference`, `erase`, and the stored time of `expiry`.
//! - `history` reads what grains had, and finds their changes.
//! - `work` exports and imports reminders and messages. `system` says what lasts of Millet's own types.
//! - `evidence` is what the dry run of a new build reads.
//! - `node` brings those to the grain's holder, and has what programs call.

mod backup;
mod difference;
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
    rename::{has_history, remove_renamed},
    replace::{GrainLines, Replaced},
    requests::{erase, import, import_work, replace},
    stores,
};
pub use rows::{rows, tables};
pub use stores::Stores;
pub use work::{
    export::{ExportedWork, export_work},
    import::ImportedWork,
    verdict::{Pass, WorkCounts, WorkOptions},
};
