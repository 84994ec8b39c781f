//! Lists, exports, imports, erases and expires the data of grains, in any store. docs/operate/data.md is the manual.
//!
//! - Without a token: `list` finds a type's grains, `table` reads rows, and `export` writes both as `line`s.
//!   `rows` shows one grain's tables.
//! - Under a grain's token: `import`, `erase`, and the stored time of `expiry`.
//! - `node` brings those to the grain's holder, and has what programs call. Only it knows the runtime.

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
mod table;
#[cfg(test)]
mod tests;
mod token;

pub use erase::ErasedGrain;
pub use error::DataError;
pub use export::{Exported, export};
pub use import::{ImportOptions, Imported};
pub use list::{Listed, list};
pub use node::{
    ctx::DataCtx,
    install,
    pages::{RowPages, StatePages, StoredGrains},
    requests::{erase, import},
    stores,
};
pub use rows::{rows, tables};
pub use stores::Stores;
