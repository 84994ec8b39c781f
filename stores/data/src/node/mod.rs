//! The data of grains in a running cluster.
//!
//! `requests` travel to a grain as its calls do. Its node answers them in `serve`, after a `check` against the grain's
//! type, with one of the `jobs` that run under the grain's token. `ctx` and `pages` are what programs use.

mod check;
pub(crate) mod ctx;
mod history;
pub(crate) mod history_of;
mod jobs;
mod names;
pub(crate) mod pages;
pub(crate) mod rename;
pub(crate) mod replace;
pub(crate) mod requests;
mod serve;

use millet_runtime::{Detached, RuntimeBuilder, data};

use crate::stores::Stores;

/// Makes a node import, erase and expire the grains that it hosts.
pub fn install(builder: RuntimeBuilder) -> RuntimeBuilder {
    builder.resource(data::Handler(|grain, request| Box::pin(serve::answer(grain, request))))
}

/// The stores of a node.
pub fn stores(node: &Detached) -> Stores {
    Stores::new(data::stores(node))
}
