//! A grain's stored fields, which are its states and tables: their form in memory and in the store, and how they are loaded.
//!
//! A state is one JSON value, so each save writes all of it. A table stores its rows one by one, so a save costs only what
//! has changed. In the store, a table is a state whose value is a header with the row count, plus ordered rows. One version
//! covers header and rows, so a table is fenced and checked like any state.
//!
//! A [`Table`] is loaded whole with its activation. A [`PagedTable`] reads rows on demand. Both are typed views of
//! `rows.rs`, which keeps the before-image of each row that a turn touches. That gives both the rows to write and the
//! rollback.
//!
//! For example, `get` on a paged table takes the first answer from:
//!
//! 1. the rows that this turn has touched (`rows.rs`);
//! 2. a Bloom filter of the keys, if the table has one (`filter.rs`, filled by `scanning.rs`);
//! 3. the cache (`cache.rs`), or the rows of commits that are staged and not yet stored (`staged_rows.rs`);
//! 4. the store (`reading.rs`).
//!
//! Invariants:
//!
//! - Reads see the turn's own changes, and those of every staged commit (Q11).
//! - A page from the store counts only at a version that this activation has loaded, saved or staged. Another version means
//!   another writer, and ends the activation.
//! - If a change of a table fails, nothing of its turn is stored (G8).
//! - JSON fields that only another build knows survive a save. Where they cannot, the loss is counted and logged (G12).
//!
//! | files | subject |
//! |---|---|
//! | `field`, `slots`, `stored`, `versions` | a type-erased field; its name and store; its JSON; upgrades |
//! | `whole`, `paged`, `paging`, `key` | the two public tables; a paged table's read state; order-preserving keys |
//! | `owner`, `loading`, `starting`, `retry` | the activation's lease; the load at its start; that load in one request; the retry loop of requests to a store |
//! | `indexed`, `unique` | the index entries that a change brings along; claims of unique keys |
//! | `rehearsal` | what a save would lose, for a dry run |
//! | `moves`, `departures`, `moved_rows`, `pairing`, `drops` | unknown JSON fields of rows that move |
//!
//! [`save`](crate::save) writes the fields.

mod cache;
mod departures;
pub mod drops;
pub mod field;
pub(crate) mod filter;
pub mod indexed;
mod key;
pub mod loading;
pub(crate) mod moved_rows;
pub(crate) mod moves;
mod owner;
mod paged;
mod paging;
mod pairing;
mod reading;
pub mod rehearsal;
pub mod retry;
mod rows;
mod scanning;
pub mod slots;
mod staged_rows;
pub mod starting;
pub mod stored;
#[cfg(test)]
mod tests;
pub(crate) mod unique;
mod versions;
mod whole;

pub use key::RowKey;
#[doc(hidden)]
pub use key::{encode as encode_key, show as show_key};
pub use millet_core::store::KeyPart;
pub use owner::Owner;
pub use paged::PagedTable;
pub use rows::Rows;
pub use whole::Table;
