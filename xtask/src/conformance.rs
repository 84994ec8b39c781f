//! `cargo xtask conformance`: the table of `server/tests/conformance`, one line for each behaviour and place.

use std::path::Path;

use anyhow::{Result, ensure};
use millet_process::succeeds;

use crate::cargo;

/// Runs the program; true if no row failed.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    ensure!(matches!(options, [] | ["--json"]), "usage: cargo xtask conformance [--json]");
    let test = ["test", "--quiet", "--workspace", crate::OTLP, "--test", "conformance", "--"];
    Ok(succeeds(cargo::command(root).args(test).args(options))?)
}
