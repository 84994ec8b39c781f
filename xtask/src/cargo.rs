//! Runs cargo, finds what it has built, and reads its JSON.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use millet_process::{Process, said, succeeds};
use serde_json::Value;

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

/// Where cargo builds what needs no test build of the workspace's own crates. One build at a time holds a target folder,
/// so `.ci/run` names a second one in `XTASK_SIDE_TARGET`.
pub fn side_target(root: &Path) -> PathBuf {
    std::env::var_os("XTASK_SIDE_TARGET").map_or_else(|| target(root), |folder| root.join(folder))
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
pub fn executable(cargo: &mut Command, name: &str, flags: &[&str]) -> Result<PathBuf> {
    cargo.args(["build", "--quiet", "--bin", name, "--message-format=json-render-diagnostics"]).args(flags);
    let built = Process::start(cargo.stdout(Stdio::piped()))?.finish();
    let built = built.ok().with_context(|| format!("{name} does not build"))?;
    let made = executables(&built).filter(|(target, _)| target["name"] == name).last();
    made.map(|(_, file)| file).with_context(|| format!("cargo names no executable of {name}"))
}

/// Target and file of every program that the JSON messages of a build name.
pub fn executables(messages: &str) -> impl Iterator<Item = (Value, PathBuf)> {
    let messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    messages.filter_map(|message| Some((message["target"].clone(), message["executable"].as_str()?.into())))
}

/// The items of a JSON array; none if it is something else.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A field of a JSON object; empty if it is no text.
pub fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}
