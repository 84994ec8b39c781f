//! `cargo xtask abuse`: the wire abuse program (`server/tests/abuse`) with its table shown, or one row (`--only`),
//! in plaintext or through TLS (`--tls`).

use std::path::Path;

use anyhow::Result;
use millet_process::succeeds;

use crate::cargo;

/// Runs the program with these options; true if nothing failed.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let test = ["test", "-p", "millet", "--test", "abuse", "--"];
    Ok(succeeds(cargo::command(root).args(test).args(options))?)
}
