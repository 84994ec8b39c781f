//! Hosts.

pub(crate) mod dispatch;
pub(crate) mod inspected;
