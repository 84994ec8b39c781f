//! Tests of metadata members: whole clusters, and storage under faults.

mod cluster;
#[path = "../store/tests/real/mod.rs"]
mod real;
mod storage;
