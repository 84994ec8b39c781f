//! The path of a save.

pub(crate) mod changes;
pub mod direct;
pub mod encode;
pub mod purge;
mod queue_driver;
mod queued;
pub mod store;
pub(crate) mod undo;
