//! How an activation starts and ends.

pub(crate) mod end;
pub(crate) mod start;
