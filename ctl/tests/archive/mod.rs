//! `milletctl archive` as a process, against a real node and a folder. `cargo xtask disaster` adds S3 and kills.

#![expect(clippy::unwrap_used, reason = "the steps of tests are functions that they call")]

mod damage;
mod game;
mod moments;
mod writing;
