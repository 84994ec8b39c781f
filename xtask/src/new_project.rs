//! `cargo xtask new-project`: what `milletctl new` writes builds and passes its own test, with cargo and nothing from a
//! network: the versions are those of this workspace's lock file, the target folder is this one's.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};

use crate::first_hour;

/// How it is called.
pub const USAGE: &str = "       cargo xtask new-project";

/// Packages that the project builds with other features than this workspace, and so anew: as fast as can be.
const ANEW: [&str; 5] = ["core", "proto", "placement", "store", "directory"];

/// Makes a project, and runs its test; true if that passed.
pub fn run(root: &Path) -> Result<bool> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), Into::into);
    let dir = target.join("new-project");
    let _from_before = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
    let project = dir.join("my-grains");

    let made = Command::new(first_hour::build(root)?.join("milletctl"))
        .args(["new", "hello"])
        .arg(&project)
        .arg("--millet-path")
        .arg(root)
        .status();
    ensure!(made.context("cannot run milletctl")?.success(), "milletctl new makes no project");
    fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock")).context("Cargo.lock")?;

    // As the workspace builds, so that what is built already serves: its profiles end its manifest.
    let workspace = fs::read_to_string(root.join("Cargo.toml")).context("the workspace's manifest")?;
    let from = workspace.find("[profile.dev]").context("the workspace has a profile for tests")?;
    let mut profiles = workspace[from..].to_owned();
    profiles.extend(ANEW.map(|name| format!("millet-{name}.opt-level = 0\n")));
    let profile = dir.join("profile.toml");
    fs::write(&profile, profiles).context("the profile")?;
    let test = || {
        let mut test = Command::new(&cargo);
        test.arg("--config").arg(&profile).args(["test", "--offline"]);
        test.env("CARGO_TARGET_DIR", &target).current_dir(&project);
        test
    };
    let passed = test().status().context("cannot run cargo test")?.success();
    if passed {
        a_forgotten_derive_is_answered_with_its_fix(&project, test())?;
        fs::remove_dir_all(&dir).with_context(|| dir.display().to_string())?;
    }
    Ok(passed)
}

/// Here and not among the tests, where it would take a build of its own.
fn a_forgotten_derive_is_answered_with_its_fix(project: &Path, mut build: Command) -> Result<()> {
    let main = project.join("src/main.rs");
    let mistake = "struct Bag; fn bag(c: &mut Create<'_, Greeter>) { c.state::<Bag>(\"bag\"); }";
    fs::write(&main, fs::read_to_string(&main)? + mistake)?;
    let said =
        String::from_utf8(build.arg("--color=never").output().context("cannot run cargo test")?.stderr)?;
    let errors: Vec<_> = said.lines().filter(|line| line.starts_with("error[")).collect();
    let is_clear = errors == ["error[E0277]: `Bag` cannot be kept as a state"];
    ensure!(is_clear && said.contains("add #[derive("), "a state without serde's derive is told:\n{said}");
    Ok(())
}
