//! How an activation starts (`start`) and ends (`end`).

pub(crate) mod end;
pub(crate) mod start;
