//! What one commit gives: `transfer`, `fair`, `send`, `task`, `hot`, `slow_store` and `topic` are the rows. They
//! share `grain` (an account), `bank` (the cluster) and `load` (callers that run for a time).

mod bank;
pub mod fair;
pub mod grain;
pub mod hot;
mod load;
pub mod send;
pub mod slow_store;
pub mod task;
pub mod topic;
pub mod transfer;
