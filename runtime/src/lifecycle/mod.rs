//! How an activation starts (`start`) and ends (`end`), and the `image` that a migrating one takes from its end to its next start.

pub(crate) mod end;
pub(crate) mod image;
pub(crate) mod start;
