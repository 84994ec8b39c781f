//! Transactions (G10). Each grain is held from its first joined call to the outcome. The answer to a joined call carries the
//! grain's changes, and those of the grains that it has called. The node of the first grain sends them all in one commit,
//! and tells each grain the verdict.
//!
//! `coordinator`: attempts, the commit, the verdict. `participant`: a held grain. `scope`: the calls of a joined turn.

mod coordinator;
mod participant;
mod scope;

pub use scope::Scope;
