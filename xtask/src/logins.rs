//! `cargo xtask logins`: builds the realm and runs `realm logins`, in which logins of one user race on two gateways.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};

/// This task's line of the usage text.
pub const USAGE: &str = "       cargo xtask logins [--races N] [--json] [--release] [--rough] [--keep]";

/// Runs; true if every race left exactly one session and no turn was late.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let (profile, flags) = if options.contains(&"--release") {
        ("release", &["--release"][..])
    } else {
        ("debug", &crate::AS_TESTS[..])
    };
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let built = Command::new(cargo)
        .args(["build", "--quiet", "--bin", "realm"])
        .args(flags)
        .current_dir(root)
        .status()
        .context("cannot run cargo build")?;
    ensure!(built.success(), "realm does not build");
    let target = root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()));
    let status = Command::new(target.join(profile).join("realm"))
        .arg("logins")
        .args(options.iter().filter(|option| **option != "--release"))
        .status()
        .context("cannot run realm")?;
    Ok(status.success())
}
