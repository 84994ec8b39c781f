//! Tests of whole clusters of metadata members. The storage proof is a program of its own, in `storage`.

mod cluster;
#[path = "../store/tests/real/mod.rs"]
mod real;
