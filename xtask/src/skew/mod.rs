//! `cargo xtask skew`: versions may differ by one. Three nodes of an earlier commit's build are replaced one by one by
//! this one's, on real processes of the realm and under load, and call each other's grains meanwhile (`realm demo
//! --upgrade-from`). Then the earlier build is offered the data directories: it must take them if it knows their
//! feature level, and otherwise refuse them and change nothing.
//! Two nodes run redb and one sled, unless `MILLET_NODE_STATE_ENGINE` names one engine for all.

mod retries;
mod shared;
mod tree;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    hash::{DefaultHasher, Hasher as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use millet_process::Process;

use crate::cargo;
use tree::Tree;

/// How it is called.
pub const USAGE: &str = "       cargo xtask skew [REV | --retries [--build-only]]
  REV           the commit whose build is upgraded; else the one that was published last, xtask/src/skew/previous
  --retries     upgrades a smaller program from that one, on both stores, while its jobs are in mid-retry
  --build-only  only builds that program";

/// The commit that was published last; whoever publishes writes the next one here.
const PREVIOUS: &str = include_str!("previous");
/// What a build consists of.
const PROGRAMS: [&str; 3] = ["realm", "millet", "milletctl"];
/// Nodes of the cluster.
const NODES: usize = 3;
/// The load. It has no rate, so the demo takes a share of what the earlier build carries on this machine. A fixed rate
/// overloads a slow machine, and calls then time out with any build.
const LOAD: [&str; 2] = ["--players", "400"];
/// With the features of its tests and today's profile, an earlier commit shares the dependencies that have not changed.
const EARLIER: [&str; 5] = [
    "--workspace",
    "--examples",
    "--features=bin,otlp",
    "--config=profile.dev.opt-level=0",
    "--config=profile.dev.lto=false",
];
/// A build that refuses a directory has said so by then.
const REFUSED: Duration = Duration::from_secs(20);

/// Upgrades, then goes back; true if no call failed, nothing was lost or doubled, and going back was safe.
pub fn run(root: &Path, options: &[&str]) -> Result<bool> {
    let rev = match options {
        [] => PREVIOUS.trim(),
        ["--retries"] => return retries::run(root),
        ["--retries", "--build-only"] => return retries::program(root).map(|_| true),
        [rev] if !rev.starts_with('-') => rev,
        _ => bail!("usage:\n{USAGE}"),
    };
    let commit = tree::commit(root, rev)?;
    let target = cargo::target(root);
    let dir = target.join("skew");
    fs::create_dir_all(&dir).context("a folder for the earlier build")?;
    let start = Instant::now();
    let old = earlier(root, &target, &dir, &commit)?.join("realm");
    let new = cargo::programs(root)?.join("realm");
    println!("skew: both builds are there after {:.0} s", start.elapsed().as_secs_f64());

    let data = dir.join("data");
    let _from_before = fs::remove_dir_all(&data);
    fs::create_dir_all(&data).context("a folder for the nodes")?;
    let rolled = Command::new(&new)
        .args(["demo", "--keep", "--json", "--upgrade-from"])
        .arg(&old)
        .args(["--nodes", &NODES.to_string()])
        .args(LOAD)
        .env("TMPDIR", &data)
        .status()
        .context("realm demo")?;
    if !rolled.success() {
        println!("skew: FAILED to upgrade from {commit}; the nodes' logs are in {}", data.display());
        return Ok(false);
    }
    let back = go_back(root, &commit, &old, &data)?;
    println!("skew: ok, {:.0} s: upgraded from {commit}; {back}", start.elapsed().as_secs_f64());
    fs::remove_dir_all(&data).context("removing the nodes' data")?;
    Ok(true)
}

/// The folder with the programs of a commit, built in a working tree of its own and kept for the next time.
fn earlier(root: &Path, target: &Path, dir: &Path, commit: &str) -> Result<PathBuf> {
    let kept = dir.join(format!("build-{commit}"));
    if !kept.exists() {
        // At the same place every time: cargo names what it builds by it.
        let tree = Tree::add(root, &dir.join("tree"), commit)?;
        build(tree.path(), target, &kept)?;
    }
    Ok(kept)
}

/// The programs of the build that was published last.
pub fn published(root: &Path) -> Result<PathBuf> {
    let target = cargo::target(root);
    let dir = target.join("skew");
    fs::create_dir_all(&dir).context("a folder for the earlier build")?;
    earlier(root, &target, &dir, &tree::commit(root, PREVIOUS.trim())?)
}

/// The Helm chart that was published last, unpacked below `dir`.
pub fn published_chart(root: &Path, dir: &Path) -> Result<PathBuf> {
    tree::unpack(root, PREVIOUS.trim(), "helm/millet", dir)?;
    Ok(dir.join("helm/millet"))
}

/// Builds the programs of an earlier tree, and keeps them in `to`.
fn build(tree: &Path, target: &Path, to: &Path) -> Result<()> {
    let built = cargo::build(cargo::command(tree).env("CARGO_TARGET_DIR", target), &PROGRAMS, &EARLIER);
    built.with_context(|| tree.display().to_string())?;
    // The next build takes its place.
    let new = to.with_extension("new");
    fs::create_dir_all(&new)?;
    for name in PROGRAMS {
        fs::copy(target.join("debug").join(name), new.join(name)).context(name)?;
    }
    let _from_before = fs::remove_dir_all(to);
    fs::rename(new, to).with_context(|| to.display().to_string())
}

/// Starts the earlier build on each node's data.
fn go_back(root: &Path, commit: &str, old: &Path, data: &Path) -> Result<String> {
    let (was, now) = (tree::known_level(root, commit)?, tree::reached_level(root)?);
    let home = fs::read_dir(data)?.next().context("the demo has kept its folder")??.path();
    for node in 1..=NODES {
        let dir = home.join(format!("n{node}"));
        let before = files(&dir)?;
        ensure!(!before.is_empty(), "{} is empty", dir.display());
        let (is_refused, said) = offer(old, &dir, &home.join("back.log"))?;
        if was >= now {
            ensure!(
                !is_refused && said.contains("node started"),
                "the earlier build has not started:\n{said}"
            );
            continue;
        }
        ensure!(is_refused, "the earlier build has taken {}:\n{said}", dir.display());
        ensure!(said.contains("upgrade"), "the earlier build does not say what to do:\n{said}");
        let after = files(&dir)?;
        let changed = after.iter().find(|(path, sum)| before.get(*path) != Some(*sum)).map(|(path, _)| path);
        let gone = before.keys().find(|path| !after.contains_key(*path));
        if let Some(path) = changed.or(gone) {
            bail!("the earlier build has changed {} before it refused", path.display());
        }
    }
    Ok(match was >= now {
        true => format!("it starts again on the data, which are still at level {now}"),
        false => format!("level {was} refuses the data of level {now} and leaves them as they are"),
    })
}

/// Starts the earlier build. Returns whether it has ended with an error, and what it has said.
fn offer(old: &Path, dir: &Path, log: &Path) -> Result<(bool, String)> {
    let said = File::create(log)?;
    let any = "127.0.0.1:0";
    let mut node = Command::new(old);
    node.args(["node", "--name", "back", "--peer", any, "--api", any, "--members", any, "--dir"]).arg(dir);
    let ended =
        Process::start(node.stdin(Stdio::null()).stdout(said.try_clone()?).stderr(said))?.wait(REFUSED);
    Ok((ended.is_some_and(|status| !status.success()), fs::read_to_string(log)?))
}

/// A sum of every file below a folder, but for the lock: that holds who was there last.
fn files(dir: &Path) -> Result<BTreeMap<PathBuf, u64>> {
    let (mut sums, mut folders) = (BTreeMap::new(), vec![dir.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.file_name().is_some_and(|name| name != "lock") {
                let mut sum = DefaultHasher::new();
                sum.write(&fs::read(&path)?);
                sums.insert(path, sum.finish());
            }
        }
    }
    Ok(sums)
}
