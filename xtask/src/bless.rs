//! `cargo xtask bless`: writes every golden file anew, from the code as it is. `git diff` then shows what has changed.

use std::path::Path;

use anyhow::{Result, bail};
use millet_process::succeeds;

use crate::{cargo, chart, packages, tidy};

/// How it is called.
pub const USAGE: &str = "       cargo xtask bless [--data VERSION]
  --data  only adds data directories of today's formats to raft-meta/tests/golden-data; those that are there never change";

/// The package, and a part of the name, of each test that writes golden files. Generators come before their users.
const TESTS: [(&str, &str); 6] = [
    ("millet-codec", "golden"),
    ("millet-proto", "golden"),
    ("millet-macros", "every_wrong_definition"),
    ("millet-contracts", "golden"),
    ("millet-admin", "golden"),
    ("millet-ctl", "golden"),
];

/// Writes the files; true if all were written.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let test = |package: &str, programs: &str, name: &str, version: &str| {
        eprintln!("bless: {package}");
        let mut test = cargo::command(root);
        test.args(["test", "--quiet", "--package", package, programs, "--", name]);
        succeeds(test.env("MILLET_BLESS", version).env("TRYBUILD", "overwrite"))
    };
    match options {
        [] => {}
        ["--data", version] if !version.is_empty() && version.chars().all(char::is_alphanumeric) => {
            return Ok(test("millet-raft-meta", "--test=storage", "golden::data_directories", version)?);
        }
        _ => bail!("usage:\n{USAGE}"),
    }
    packages::save(root)?;
    tidy::write(root)?;
    let mut passed = true;
    for (package, name) in TESTS {
        passed &= test(package, "--tests", name, "")?;
    }
    Ok(chart::run(root, &["--save"])? && passed)
}
