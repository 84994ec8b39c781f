//! `cargo xtask torture`: builds the torture binary in the profile that tests share, and runs its driver
//! with the options given. The driver says which there are: `cargo xtask torture --help`.

use std::{path::Path, process::Command};

use anyhow::Result;
use millet_process::succeeds;

use crate::cargo;

/// Runs; true if nothing was violated and every kind of fault took effect.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let torture = cargo::executable(&mut cargo::command(root), "millet-torture", &crate::AS_TESTS)?;
    Ok(succeeds(Command::new(torture).arg("run").args(options).current_dir(root))?)
}
