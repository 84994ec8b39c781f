//! Runs cargo, and finds what it has built.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Process, said, succeeds};

/// The cargo that has started this program, in a folder.
pub fn command(folder: &Path) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(folder);
    cargo
}

/// Where cargo builds.
pub fn target(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// The target triple of this machine.
pub fn host() -> Result<String> {
    let rustc = said(Command::new("rustc").arg("-vV"))?;
    let host = rustc.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).context("rustc -vV names no host")
}

/// Builds the three programs that users run, as the tests are built, and returns their folder.
pub fn programs(root: &Path) -> Result<PathBuf> {
    build(&mut command(root), &["realm", "milletctl", "millet"], &crate::AS_TESTS)?;
    Ok(target(root).join("debug"))
}

/// Builds programs with these flags.
pub fn build(cargo: &mut Command, names: &[&str], flags: &[&str]) -> Result<()> {
    cargo.args(["build", "--quiet"]).args(names.iter().flat_map(|name| ["--bin", name]));
    ensure!(succeeds(cargo.args(flags))?, "cannot build {}", names.join(", "));
    Ok(())
}

/// Builds one program with these flags and returns its file.
pub fn executable(root: &Path, name: &str, flags: &[&str]) -> Result<PathBuf> {
    let mut cargo = command(root);
    cargo.args(["build", "--quiet", "--bin", name, "--message-format=json-render-diagnostics"]).args(flags);
    if flags.contains(&"--profile") {
        // Whatever the shell says: split for incremental builds, code is inlined less.
        cargo.env("CARGO_INCREMENTAL", "0");
    }
    let mut build = Process::start(cargo.stdout(Stdio::piped()))?;
    let made = build.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(&line).ok());
    let made = made.filter(|made| made["target"]["name"] == name);
    let file = made.filter_map(|made| made["executable"].as_str().map(PathBuf::from)).last();
    ensure!(build.finish().is_ok(), "{name} does not build");
    file.with_context(|| format!("cargo names no executable of {name}"))
}
