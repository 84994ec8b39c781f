//! A program's own code around every turn of its grains, for logging, rights and metrics. Give a [`TurnHook`] to
//! `NodeBuilder::hook`. docs/hooks.md says which turns it sees.

#[doc(hidden)]
pub mod run;
mod turn;

pub use turn::{Cause, Denial, End, Turn, TurnHook};
