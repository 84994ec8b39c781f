//! `cargo xtask skew --retries`: builds one small program with the last release, and runs the test `rolling` of
//! `compat/released` on it. That test counts effects and no times, so it needs no idle machine.

use std::{
    fs::{self, File},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use millet_process::succeeds;

use super::{
    PREVIOUS, shared,
    tree::{self, Tree},
};
use crate::cargo;

const SOURCE: &str = "compat/released/programs/6bfb1ff8/retries.rs";
/// The packages of Millet that the release optimizes for its tests.
const OPTIMIZED: [&str; 6] = ["core", "directory", "edge", "placement", "state", "store"];

/// True if the upgrade has doubled and lost nothing, on both stores.
pub fn run(root: &Path) -> Result<bool> {
    let released = program(root)?;
    cargo::programs(root)?;
    let test = ["test", "--workspace", "--test", "rolling", "--", "--nocapture"];
    Ok(succeeds(cargo::command(root).args(test).env("RELEASED_RETRIES", released))?)
}

/// The last release's program. It is built unless it is there.
pub fn program(root: &Path) -> Result<PathBuf> {
    let commit = tree::commit(root, PREVIOUS.trim())?;
    // `.ci/cache` keeps this file between checkouts, so its name stands for what it is built from. The lock file is
    // left out: the program is the release's with any compatible dependencies.
    let mut inputs = DefaultHasher::new();
    let recipe = [include_str!("retries.rs"), include_str!("shared.rs")];
    (fs::read(root.join(SOURCE)).context(SOURCE)?, recipe).hash(&mut inputs);
    let folder = cargo::target(root).join("skew");
    fs::create_dir_all(&folder).context("a folder for the earlier build")?;
    // The gate begins this build early, and its test waits here until that has ended.
    let lock = File::create(folder.join("lock"))?;
    lock.lock().context("waiting for another build of the last release")?;
    let released = folder.join(format!("retries-{commit}-{:016x}", inputs.finish()));
    if !released.exists() {
        build(root, &commit, &released).with_context(|| format!("building {SOURCE} with {commit}"))?;
    }
    Ok(released)
}

/// As an example, and with today's profile, the program shares most dependencies with the tests. An example of `hello`
/// needs only `millet`, while one of `compat/released` would compile the release's kit as well.
fn build(root: &Path, commit: &str, to: &Path) -> Result<()> {
    let target = cargo::side_target(root);
    let tree = Tree::add(root, &cargo::target(root).join("skew/tree"), commit)?;
    shared::take_dependencies(root, tree.path())?;
    let examples = tree.path().join("samples/hello/examples");
    fs::create_dir_all(&examples)?;
    fs::copy(root.join(SOURCE), examples.join("released-retries.rs"))?;
    let mut cargo = cargo::command(tree.path());
    cargo.args(["build", "--quiet", "--workspace", "--example=released-retries"]);
    cargo.arg("--config=profile.dev.lto=false").env("CARGO_TARGET_DIR", &target);
    cargo.args(OPTIMIZED.map(|name| format!("--config=profile.dev.package.millet-{name}.opt-level=0")));
    ensure!(succeeds(&mut cargo)?, "cargo has failed");
    Ok(fs::rename(target.join("debug/examples/released-retries"), to)?)
}
