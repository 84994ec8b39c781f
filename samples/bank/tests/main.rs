//! The bank under crashes, and the examples of docs/testing.md for crashes and a failing store.

mod crashes;
mod gift;
