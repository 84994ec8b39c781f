//! Running turns.

pub(crate) mod entry;
pub(crate) mod readers;
pub(crate) mod run;
pub(crate) mod system_lane;
pub(crate) mod traced;
