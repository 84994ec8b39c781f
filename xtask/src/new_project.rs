//! `cargo xtask new-project`: follows docs/getting-started.md as a new user would, with cargo and nothing from a network.
//! The page's files must be those that `milletctl new` writes, and each command must print what the page shows.
//!
//! What differs from the page: the versions are those of this workspace's lock file, and the ports are free ones.

use std::{collections::BTreeSet, fs, net::TcpListener, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use millet_process::said;

use crate::{
    cargo,
    markdown::{all_blocks, blocks},
};

/// How it is called.
pub const USAGE: &str = "       cargo xtask new-project";

const PAGE: &str = "docs/getting-started.md";
/// Where the page says that Millet is.
const REPOSITORY: &str = "file:///path/to/millet";
/// What a build without default features must not compile.
const HEAVY: [&str; 7] = ["aws-lc-sys", "openraft", "rcgen", "redb", "rustls", "sled", "tonic-reflection"];
/// Crates that it may compile, the project's own among them.
const MOST_CRATES: usize = 180;
/// Between what two commands have printed.
const NEXT: &str = "== next command ==";

/// Makes the project and follows the page; an error says where that fails.
pub fn run(root: &Path) -> Result<bool> {
    let target = cargo::target(root);
    let (dir, built) = (target.join("new-project"), target.join("new-project-build"));
    let _from_before = fs::remove_dir_all(&dir);
    let page = fs::read_to_string(root.join(PAGE)).context(PAGE)?;
    let milletctl = cargo::programs(root)?.join("milletctl");
    let new = |template: &str, folder: &str, from: &str, place: &Path| {
        let project = dir.join(folder).join("my-grains");
        said(Command::new(&milletctl).args(["new", template]).arg(&project).arg(from).arg(place))
            .map(|_| project)
    };

    let shown = new("hello", "shown", "--millet-git", REPOSITORY.as_ref())?;
    let written = fs::read_to_string(shown.join("Cargo.toml"))?;
    ensure!(
        blocks(&page, "toml").any(|block| block == written),
        "{PAGE} does not show the template's Cargo.toml"
    );

    let project = new("hello", "followed", "--millet-path", root)?;
    fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock")).context("Cargo.lock")?;
    fs::create_dir_all(&built)?;
    std::os::unix::fs::symlink(&built, project.join("target"))?;
    its_tests_build_little(&project)?;
    its_commands_share_one_build(&project)?;
    follow(&page, &project, &milletctl)?;
    without_tls_it_stays_on_its_machine(&project)?;
    it_builds_with_the_patch_of_older_templates(root, &project)?;
    a_wrong_kind_of_key_fails_the_build(&project)?;
    a_forgotten_derive_is_answered_with_its_fix(&project)?;
    the_game_passes_its_crash_test(root, &new("game", "game", "--millet-path", root)?, &built)?;
    fs::remove_dir_all(&dir).with_context(|| dir.display().to_string())?;
    Ok(true)
}

fn in_project(program: impl AsRef<std::ffi::OsStr>, project: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(project).env_remove("CARGO_TARGET_DIR").env("CARGO_NET_OFFLINE", "true");
    command
}

/// It shares the first project's build of all that TLS does not change.
fn the_game_passes_its_crash_test(root: &Path, project: &Path, built: &Path) -> Result<()> {
    fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock")).context("Cargo.lock")?;
    let printed = said(in_project("cargo", project).env("CARGO_TARGET_DIR", built).arg("test"))?;
    ensure!(printed.contains("a_crash_neither_loses_a_tap"), "the game's test has not run:\n{printed}");
    Ok(())
}

fn its_tests_build_little(project: &Path) -> Result<()> {
    let tree =
        said(in_project("cargo", project).args(["tree", "--no-default-features", "--prefix", "none"]))?;
    let crates: BTreeSet<_> =
        tree.lines().filter_map(|line| line.split(" (").next()?.split_once(' ')).collect();
    let heavy: Vec<_> = crates.iter().filter(|(name, _)| HEAVY.contains(name)).collect();
    ensure!(heavy.is_empty(), "a test in memory compiles {heavy:?}");
    ensure!(crates.len() <= MOST_CRATES, "a test compiles {} crates, over {MOST_CRATES}", crates.len());
    println!("new project: its tests compile {} crates", crates.len());
    Ok(())
}

fn its_commands_share_one_build(project: &Path) -> Result<()> {
    let builds = |edges| {
        let tree =
            said(in_project("cargo", project).args(["tree", "--prefix=none", "--format={p} {f}", edges]))?;
        anyhow::Ok(tree.lines().map(|line| line.replace(" (*)", "")).collect::<BTreeSet<_>>())
    };
    ensure!(
        builds("--edges=no-dev")? == builds("--edges=normal,build,dev")?,
        "the tests compile Millet again"
    );
    Ok(())
}

/// Runs the page's `sh` blocks in one shell. The lines of the `text` block behind one must be among what it prints.
fn follow(page: &str, project: &Path, milletctl: &Path) -> Result<()> {
    let blocks = all_blocks(page);
    let steps = blocks.iter().zip(blocks.iter().skip(1));
    let steps: Vec<_> =
        steps.filter(|(a, b)| (a.0, b.0) == ("sh", "text")).map(|(a, b)| (&a.1, &b.1)).collect();
    let commands = blocks.iter().filter(|(language, _)| *language == "sh").count();
    ensure!(commands > 0 && steps.len() == commands, "{PAGE}: each command needs its output behind it");

    // The shell ends the nodes that it has started, also where a command fails.
    let mut script = "set -e; trap 'kill -9 $(jobs -p) 2>/dev/null || :' EXIT\n".to_owned();
    script.extend(steps.iter().map(|(command, _)| format!("{command}echo '{NEXT}'\n")));
    let script = script.replace("milletctl dev", "\"$MILLETCTL\" dev --listen 127.0.0.1:7400");
    let script = script.replace(":74", &format!(":{}", free_hundred()?));
    let printed = said(in_project("bash", project).env("MILLETCTL", milletctl).args(["-c", &script]))?;
    for ((command, shown), printed) in steps.iter().zip(printed.split(NEXT)) {
        let missing = shown.lines().find(|line| !printed.lines().any(|printed| printed == *line));
        ensure!(missing.is_none(), "{PAGE}:\n{command}does not print {missing:?}, but:\n{printed}");
    }
    println!("new project: {} steps of {PAGE} print what it shows", steps.len());
    Ok(())
}

/// What stands for the 74 of the page's ports, so that all of them are free.
fn free_hundred() -> Result<u16> {
    let is_free =
        |hundred: &u16| (0..40).all(|n| TcpListener::bind(("127.0.0.1", hundred * 100 + n)).is_ok());
    (200..320).find(is_free).context("no 40 ports in a row are free")
}

/// Also where the settings allow plaintext; and tokens that it cannot check are not ignored.
fn without_tls_it_stays_on_its_machine(project: &Path) -> Result<()> {
    for (variable, value) in [
        ("MILLET_NODE_ADMIN_LISTEN", "0.0.0.0:0"),
        ("MILLET_NODE_MEMBERS", "127.0.0.1:1,far.invalid:1"),
        ("MILLET_SECURITY_TOKENS_FILE", "tokens"),
    ] {
        let mut node = in_project("timeout", project);
        node.args(["60", "target/debug/my-grains", "node"]).env("MILLET_SECURITY_ALLOW_PLAINTEXT", "true");
        node.envs(["PEER", "API", "ADMIN"].map(|port| (format!("MILLET_NODE_{port}_LISTEN"), "127.0.0.1:0")));
        let errors = String::from_utf8(node.env(variable, value).output()?.stderr)?;
        ensure!(errors.contains("the feature `tls`"), "with {variable}={value} a node says:\n{errors}");
    }
    without_webtransport_it_refuses_the_port(project)
}

fn without_webtransport_it_refuses_the_port(project: &Path) -> Result<()> {
    let mut node = in_project("timeout", project);
    node.args(["60", "target/debug/my-grains", "node"]).env("MILLET_NODE_ROLES", "meta,worker,gateway");
    let ports = ["PEER", "API", "ADMIN", "CLIENT", "CLIENT_WEBTRANSPORT"];
    node.envs(ports.map(|port| (format!("MILLET_NODE_{port}_LISTEN"), "127.0.0.1:0")));
    let errors = String::from_utf8(node.output()?.stderr)?;
    ensure!(errors.contains("feature webtransport"), "with a UDP port a node says:\n{errors}");
    Ok(())
}

fn it_builds_with_the_patch_of_older_templates(root: &Path, project: &Path) -> Result<()> {
    let (manifest, histogram) = (project.join("Cargo.toml"), root.join("raft-meta/histogram"));
    let patch = format!("\n[patch.crates-io]\nbase2histogram = {{ path = {histogram:?} }}\n");
    fs::write(&manifest, fs::read_to_string(&manifest)? + &patch)?;
    said(in_project("cargo", project).arg("build"))?;
    Ok(())
}

/// Only a full build evaluates the assertion, and only in code that is used.
fn a_wrong_kind_of_key_fails_the_build(project: &Path) -> Result<()> {
    let main = project.join("src/main.rs");
    let before = fs::read_to_string(&main)?;
    fs::write(&main, format!("{before}#[used] static KEY: fn(&Ctx<Greeter>) -> u64 = Ctx::int_key;"))?;
    let said = String::from_utf8(in_project("cargo", project).arg("build").output()?.stderr)?;
    ensure!(said.contains("this grain has text keys"), "`int_key` with text keys is told:\n{said}");
    Ok(fs::write(&main, before)?)
}

/// Here and not among the tests, where it would take a build of its own.
fn a_forgotten_derive_is_answered_with_its_fix(project: &Path) -> Result<()> {
    let main = project.join("src/main.rs");
    let mistake = "struct Bag; fn bag(c: &mut Create<'_, Greeter>) { c.state::<Bag>(\"bag\"); }";
    fs::write(&main, fs::read_to_string(&main)? + mistake)?;
    let build = in_project("cargo", project).args(["test", "--color=never"]).output();
    let said = String::from_utf8(build.context("cannot run cargo test")?.stderr)?;
    let errors: Vec<_> = said.lines().filter(|line| line.starts_with("error[")).collect();
    let is_clear = errors == ["error[E0277]: `Bag` cannot be kept as a state"];
    ensure!(is_clear && said.contains("add #[derive("), "a state without serde's derive is told:\n{said}");
    Ok(())
}

#[cfg(test)]
mod tests {
    /// A user's project has no lock file of ours, and cargo takes any later pre-release or release for compatible.
    #[test]
    fn every_pre_release_is_pinned_in_the_manifest() {
        let (lock, manifest) = (include_str!("../../Cargo.lock"), include_str!("../../Cargo.toml"));
        for package in lock.split("[[package]]").skip(1) {
            let mut quoted = package.split('"').skip(1).step_by(2);
            let (name, version) = (quoted.next().unwrap(), quoted.next().unwrap());
            let is_pre_release = version.split('+').next().unwrap().contains('-');
            let pin = format!("\n{name} = {{ version = \"={version}\"");
            assert!(!is_pre_release || manifest.contains(&pin), "pin {name} with `=` in Cargo.toml");
        }
    }
}
