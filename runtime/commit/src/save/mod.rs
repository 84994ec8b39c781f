//! The path of a save: from a turn's changes in memory to one atomic write in the store (G8).
//!
//! A caller must not hear of a write-through change that a crash can still lose. But a round trip to the store takes far
//! longer than a turn, so a busy grain cannot wait for each one. There are two paths, and
//! `runtime/src/state/save_policy.rs` chooses at the end of a plain turn:
//!
//! ```plain
//! direct:  direct.rs (calls encode.rs) --------------------------------------------------> store.rs
//! queued:  changes.rs (calls encode.rs) --> queued.rs --> node's queue --> queue_driver.rs --> store.rs
//! ```
//!
//! - **Direct**: the turn waits for its write. It needs no queue and no [`Commits`](crate::Commits), which keeps idle grains
//!   small. It also serves stores that have only `save`.
//! - **Queued**: for turns with sends, `#[once]` and message turns, hot grains, and types with history. The turn *stages*
//!   its changes: the node's queue takes them, and memory counts them as stored. A hot grain starts its next turn at once
//!   (pipelining). Turns that are staged while a commit is in flight share the next one (group commit). Replies and other
//!   outputs wait until all that was staged before them is stored (an output gate).
//!
//! For example, a hot grain runs three turns while its wallet is at version 7:
//!
//! 1. `encode.rs` turns the wallet into JSON, and `changes.rs` makes that a part of a commit. `queued.rs` stages it.
//! 2. `queue_driver.rs` takes it from the queue, and `store.rs` writes it. The store will have version 8.
//! 3. Meanwhile the other two turns are staged. `rules/group.rs` merges them into one commit, with the third turn's value.
//! 4. The store confirms version 8, and the first reply leaves. It confirms version 9, and the other two leave.
//!
//! Invariants:
//!
//! - Every write carries the activation's fencing token and the version that it builds on. Each try passes the exit check
//!   (R12).
//! - No output leaves before every commit that its turn has seen is stored (Q1).
//! - An activation's commits reach the store in order, with one in flight (Q7).
//! - A failed write ends every activation whose memory counts it as stored (Q2). After an unknown outcome the next
//!   activation opens its states, which fences a write that arrives late (R3).
//!
//! A transaction gets each grain's parts from `changes.rs`, and its coordinator stores them or hands them to a queue.
//! `undo.rs` rolls a turn back. `purge.rs` deletes the rows of a large table that was cleared.

pub(crate) mod changes;
pub mod direct;
pub mod encode;
pub mod purge;
mod queue_driver;
mod queued;
pub mod store;
pub(crate) mod undo;
