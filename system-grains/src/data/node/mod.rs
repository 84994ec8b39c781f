//! Routes operations on a grain's data to the node that may write it, in a running cluster.
//!
//! A write from outside must not race with the grain's turns. So a request travels as a call of a reserved method that
//! every grain has. The directory routes it as any call, but it reaches this module's handler instead of the grain's code.
//! The handler has the runtime end the activation after its turn, and run a job before the next activation loads anything.
//!
//! Invariants:
//!
//! - A job writes under the grain's fencing token, so the store refuses late writes of earlier activations.
//! - An import is compared with the store first, without the token. If it has nothing to write, it ends no activation. With
//!   `overwrite` it always runs as a job, because an active grain may have unsaved changes.
//!
//! For example, an import sends its piece from `requests`. On the grain's node, `serve` receives it and has `check`
//! compare it with what the grain declares. Then one of the `jobs` writes it.
//!
//! - `replace`, `refusals`, `rename`, `history`: further operations on the grain's node. `history_of` asks for the last.
//! - `ctx`, `pages`, `past_json`: what programs use. `names`: resolves the names and versions of their states.

mod check;
pub(crate) mod ctx;
mod history;
pub(crate) mod history_of;
mod jobs;
mod names;
pub(crate) mod pages;
pub(crate) mod past_json;
pub(crate) mod refusals;
pub(crate) mod rename;
pub(crate) mod replace;
pub(crate) mod requests;
mod serve;

use millet_runtime::{Detached, RuntimeBuilder, data};

use crate::data::stores::Stores;

/// Makes a node import, erase and expire the grains that it hosts.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.resource(data::Handler(|grain, request| Box::pin(serve::answer(grain, request))))
}

/// The stores of a node.
pub fn stores(node: &Detached) -> Stores {
    Stores::new(data::stores(node))
}
