//! Lists, exports, imports, erases and expires the data of grains, in any store. docs/operate/data.md is the manual.
//!
//! - Without a token: `list` finds a type's grains, `table` reads rows, and `export` writes both as `line`s.
//!   `rows` shows one grain's tables.
//! - Under a grain's token: `import`, `erase`, and the stored time of `expiry`.
//! - `work` exports and imports reminders and messages. `system` says what lasts of Millet's own types.
//! - `node` brings those to the grain's holder, and has what programs call.

mod erase;
mod error;
mod expiry;
mod export;
mod import;
mod line;
mod list;
mod node;
mod rows;
mod stores;
mod system;
mod table;
#[cfg(test)]
mod tests;
mod token;
mod work;

pub use erase::ErasedGrain;
pub use error::DataError;
pub use export::{Exported, export};
pub use import::{ImportOptions, Imported};
pub use list::{Listed, list};
pub use node::{
    ctx::DataCtx,
    install,
    pages::{RowPages, StatePages, StoredGrains},
    requests::{erase, import, import_work},
    stores,
};
pub use rows::{rows, tables};
pub use stores::Stores;
pub use work::{
    export::{ExportedWork, export_work},
    import::ImportedWork,
    verdict::{Pass, WorkCounts, WorkOptions},
};
