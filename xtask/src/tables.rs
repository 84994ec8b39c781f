//! `cargo xtask abuse` and `cargo xtask conformance`: two tests of `millet` that print a table, run alone with it shown.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, bail};
use millet_process::{Process, succeeds};

use crate::cargo;

/// How they are called.
pub const USAGE: &str = "       cargo xtask abuse [--tls] [--only ROW]
       cargo xtask conformance [--json]";

fn test(root: &Path, filter: &str) -> Command {
    let mut test = cargo::command(root);
    test.args([
        "test",
        "--quiet",
        "--package",
        "millet",
        "--test",
        "integration",
        "--",
        "--nocapture",
        filter,
    ]);
    test
}

/// Runs `server/tests/abuse`; true if no row failed.
pub fn abuse(root: &Path, options: &[&str]) -> Result<bool> {
    // Without options, a row of each kind goes through TLS as well.
    let mut test = test(root, if options.is_empty() { "abuse::" } else { "abuse::a_node_bears_every_row" });
    let mut words = options.iter();
    while let Some(&word) = words.next() {
        match word {
            "--tls" => test.env("MILLET_TEST_ABUSE_TLS", "1"),
            "--only" => test.env("MILLET_TEST_ABUSE_ROW", words.next().context("--only needs a row")?),
            _ => bail!("usage:\n{USAGE}"),
        };
    }
    Ok(succeeds(&mut test)?)
}

/// Runs `server/tests/conformance`; true if no row failed. With `--json` the last line has the counts.
pub fn conformance(root: &Path, options: &[&str]) -> Result<bool> {
    let mut test = test(root, "conformance::");
    match options {
        [] => Ok(succeeds(&mut test)?),
        ["--json"] => {
            let ended = Process::start(millet_process::piped(&mut test))?.finish();
            let printed = ended.as_ref().map_or_else(ToString::to_string, String::clone);
            let counts = |line: &str| {
                let (rows, failed) = line.strip_suffix(" failed")?.split_once(" rows, ")?;
                Some(format!(r#"{{"rows": {rows}, "failed": {failed}}}"#))
            };
            println!("{printed}");
            println!("{}", printed.lines().find_map(counts).context("the table has no end")?);
            Ok(ended.is_ok())
        }
        _ => bail!("usage:\n{USAGE}"),
    }
}
