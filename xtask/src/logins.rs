//! `cargo xtask logins`: builds the realm and runs `realm logins`, in which logins of one user race on two gateways.

use std::{path::Path, process::Command};

use anyhow::Result;
use millet_process::succeeds;

use crate::cargo;

/// This task's line of the usage text.
pub const USAGE: &str = "       cargo xtask logins [--races N] [--json] [--release] [--rough] [--keep]";

/// Runs; true if every race left exactly one session and no turn was late.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let flags = if options.contains(&"--release") { &["--release"][..] } else { &crate::AS_TESTS };
    let mut realm = Command::new(cargo::executable(&mut cargo::command(root), "realm", flags)?);
    Ok(succeeds(realm.arg("logins").args(options.iter().filter(|option| **option != "--release")))?)
}
