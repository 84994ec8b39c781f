//! Transactions (G10): calls of several grains that take effect together or not at all.
//!
//! Isolation comes from two-phase locking. An attempt locks each grain at its first call, and the grain is then *held*: it
//! runs nothing but the calls of its holders. Wait-die prevents deadlocks between transactions (`rules/lock.rs`). Atomicity
//! needs no two-phase commit, because all grains are in one store: the changes travel back with the replies, and become one
//! commit.
//!
//! For example, a buyer's `#[transaction]` method calls a seller:
//!
//! 1. `coordinator.rs` starts an attempt on the buyer's node, and asks for the buyer's lock (`participant.rs`).
//! 2. `holding.rs` takes a snapshot of the buyer's states, and runs the method.
//! 3. `scope.rs` turns the method's call into a *joined* call, and `joining.rs` delivers it. The seller is locked and runs
//!    in the same way. Its reply carries its changes, and those of the grains that it has called (`rules/members.rs`).
//! 4. `committing.rs` stores one commit, and sends each grain the *verdict*. The grain keeps its changes or rolls them back
//!    (`rules/ending.rs`), and releases its lock.
//!
//! If other work waits for one of the grains, step 4 uses early lock release. The commit goes to the queue of the most
//! contested grain's node (`rules/route.rs`), and `handing.rs` frees that node's grains before the store has answered.
//! Their later outputs wait for the commit, as after any queued save.
//!
//! Invariants:
//!
//! - Grains that only read are in the commit too, with token and version: a lock does not survive its node (T3).
//! - An attempt aborts if it meets a second activation of one of its grains (T4), or if a call's outcome is unknown (T5).
//! - The caller hears `Aborted` only if the changes can never be stored. A write that times out is `Unknown` (T6).
//! - A grain that has handed over changes and gets no verdict ends its activation. It never rolls back by itself (T1).
//! - An attempt that loses a conflict is retried with its original timestamp, until the deadline (T8).

mod committing;
mod coordinator;
mod handing;
mod holding;
mod joining;
mod participant;
mod scope;

pub use scope::Scope;
