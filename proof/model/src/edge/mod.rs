//! The client edge: [`session`] for C1 and C4, [`stream`] for C2.

pub mod session;
pub mod stream;

use crate::scenario::those;
pub use crate::scenario::{RESTLESS, Scenario, Search};
