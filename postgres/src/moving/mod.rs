//! The *move*: an online migration of grain state from the built-in store to the database.
//!
//! Grains keep running meanwhile, and a write must never go to both stores. So the built-in store is *sealed* first: it
//! takes no more writes, and answers `Moved`. The data then arrives in two ways. `copy` fetches a state or an inbox
//! just before an operation uses it (copy on access), and `walk` fetches the rest (backfill).
//!
//! | phase | who serves |
//! |---|---|
//! | `Waiting` | the built-in store, until it is sealed |
//! | `Moving` | the database; lists read both stores (`lists`) |
//! | `Done` | the database alone |
//!
//! Invariants:
//!
//! - A state is copied whole before an operation uses it, and a type's floors before any of its tokens is checked.
//! - A copy can be repeated, and continues where an earlier one has stopped.
//! - The backfill's cursors are in the database, so any node can continue it.
//!
//! For example, a grain is activated before the backfill has reached it. Its open copies the state, and then raises the
//! floor in the database. When the backfill gets there, the database has the state already, and keeps it.
//!
//! `source` has the read-only questions to the built-in store.

pub(crate) mod copy;
pub(crate) mod lists;
pub(crate) mod source;
pub(crate) mod walk;
