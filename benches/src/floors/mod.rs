//! Floors: the least that could do a row's work, without what a platform adds. They promise nothing else:
//! no bounds, no deadlines, no ownership, no isolation of panics. `etcd`, `nats`, `restate` and `sql` start other
//! servers that do the work.

pub mod cell;
pub mod channel;
pub mod etcd;
pub mod nats;
pub mod net;
pub mod restate;
pub mod select;
pub mod sql;
pub mod swap;
