//! Tests of the directory: its pure rules, and whole clusters in one process.

mod cluster;
mod rules;
