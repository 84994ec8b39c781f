//! A grain's tables, and how its tables and states are loaded and saved. It knows an activation only as an [`Owner`].
//!
//! - `whole`, `paged`: the two tables that users see. Both are typed views of `rows`, with `key`s.
//! - `paging`: what a paged one knows without a read: its `cache`, its `staged_rows` rows, and a `filter` that `scanning` fills.
//! - `loading`: all of a grain's stored fields, at its activation.
//! - `staging`: encodes a turn's changes, for every kind of turn. `undo` rolls them back. `saving` stores them at once;
//!   the `pipeline` and transactions store them later.
//! - `versions`: upgrades of stored values. `moves`, with `departures`, `moved_rows` and `pairing`: unknown fields follow their
//!   row. `drops` counts those that do not.
//! - `purging`: removes the rows of a large table after it was cleared.
//! - `reading`, `writing`: requests to a store, the loop that retries them, and what a failure means.
//! - `field`, `slots`, `stored`: a stored field without its type, its name and store, and its JSON.

mod cache;
mod departures;
pub mod drops;
pub mod field;
mod filter;
mod key;
pub mod loading;
pub(crate) mod moved_rows;
pub(crate) mod moves;
mod owner;
mod paged;
mod paging;
mod pairing;
mod reading;
pub mod retry;
mod rows;
mod scanning;
pub mod slots;
mod staged_rows;
pub mod stored;
#[cfg(test)]
mod tests;
mod versions;
mod whole;

pub use key::RowKey;
pub(crate) use key::show as show_key;
pub use millet_core::store::KeyPart;
pub use owner::Owner;
pub use paged::PagedTable;
pub use rows::Rows;
pub use whole::Table;
