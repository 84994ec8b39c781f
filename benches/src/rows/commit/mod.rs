//! What one commit gives: `transfer`, `send`, `hot` and `topic` are the rows. They share `grain` (an account),
//! `bank` (the cluster) and `load` (callers that run for a time).

mod bank;
pub mod grain;
pub mod hot;
mod load;
pub mod send;
pub mod topic;
pub mod transfer;
