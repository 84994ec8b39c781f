//! Running turns.

pub(crate) mod readers;
pub(crate) mod run;
mod schedule;
pub(crate) mod system_lane;
pub(crate) mod traced;
mod turn;
