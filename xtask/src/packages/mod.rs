//! `cargo xtask packages`: packages the crates that users need, and checks what they hold. It publishes nothing.
//! `included` finds the files that code includes, and `outside` builds new projects as a user does.

mod included;
mod outside;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use millet_process::said;

use crate::{
    cargo::{self, list, text},
    tidy, workspace,
};

/// The sources of `millet`, and their copy in `millet-lite`.
const FACADE: &str = "server/src";
const LITE: &str = "server/lite/src";

/// Packages the crates; an error says what one lacks.
pub fn check(root: &Path) -> Result<()> {
    let names = package(root, &cargo::target(root).join("packages/unpacked"))?;
    println!("packages: {} crates are whole", names.len());
    Ok(())
}

/// As [`check`], then builds and tests new projects outside the checkout. A failure leaves their folder.
pub fn build(root: &Path) -> Result<()> {
    let dir = std::env::temp_dir().join(format!("millet-packages-{}", std::process::id()));
    fs::create_dir(&dir).with_context(|| dir.display().to_string())?;
    let names = package(root, &dir.join(outside::CRATES))?;
    outside::run(root, &dir, &names).with_context(|| format!("in {}", dir.display()))?;
    Ok(fs::remove_dir_all(&dir)?)
}

/// Copies the library of `millet` to `millet-lite`.
pub fn save(root: &Path) -> Result<()> {
    for file in facade_files(root)? {
        fs::copy(root.join(FACADE).join(&file), root.join(LITE).join(&file)).context(file)?;
    }
    Ok(())
}

/// `lib.rs` and its modules. The other files there belong to the program `millet`.
fn facade_files(root: &Path) -> Result<Vec<String>> {
    let lib = fs::read_to_string(root.join(FACADE).join("lib.rs"))?;
    let modules = lib
        .lines()
        .filter_map(|line| line.trim_start_matches("pub ").strip_prefix("mod ")?.strip_suffix(';'));
    Ok(modules.chain(["lib"]).map(|module| format!("{module}.rs")).collect())
}

/// Packages every crate that may be published, unpacks it into `to/NAME` and checks it. Returns the names.
fn package(root: &Path, to: &Path) -> Result<Vec<String>> {
    for file in facade_files(root)? {
        let [original, copy] = [FACADE, LITE].map(|folder| fs::read(root.join(folder).join(&file)).ok());
        ensure!(original == copy, "{LITE}/{file} differs from {FACADE}; run `cargo xtask packages --save`");
    }
    let metadata = workspace::metadata(root)?;
    let crates: Vec<_> = list(&metadata["packages"])
        .iter()
        .filter(|package| package["source"].is_null() && package["publish"].is_null())
        .collect();
    let names: Vec<_> = crates.iter().map(|package| text(package, "name").to_owned()).collect();

    let target = cargo::target(root).join("packages");
    let _from_before = fs::remove_dir_all(&target);
    let mut command = cargo::command(root);
    command
        .args(["package", "--quiet", "--no-verify", "--allow-dirty", "--offline", "--target-dir"])
        .arg(&target);
    said(command.args(names.iter().map(|name| format!("--package={name}"))))?;

    for (package, name) in crates.iter().zip(&names) {
        for key in ["description", "license"] {
            ensure!(!text(package, key).is_empty(), "the manifest of {name} has no {key}");
        }
        let archive = target.join(format!("package/{name}-{}.crate", text(package, "version")));
        let unpacked = to.join(name);
        fs::create_dir_all(&unpacked)?;
        said(Command::new("tar").args(["--strip-components=1", "-xzf"]).arg(archive).current_dir(&unpacked))?;
        let folder =
            Path::new(text(package, "manifest_path")).parent().context("a manifest has no folder")?;
        let missing = missing(folder, &unpacked)?;
        ensure!(missing.is_empty(), "the package {name} lacks {missing:?}; keep them in the crate's folder");
    }
    Ok(names)
}

/// The files that the package of the crate in `folder` needs and does not hold.
fn missing(folder: &Path, unpacked: &Path) -> Result<Vec<PathBuf>> {
    let mut needed = vec![PathBuf::from("LICENSE"), PathBuf::from("README.md")];
    for path in included::paths(&tidy::read_tree(unpacked, unpacked)?) {
        if folder.join(&path).is_dir() {
            let files = said(Command::new("git").args(["ls-files", "-z"]).current_dir(folder.join(&path)))?;
            needed.extend(files.split_terminator('\0').map(|file| path.join(file)));
        } else {
            needed.push(path);
        }
    }
    needed.retain(|path| !unpacked.join(path).is_file());
    Ok(needed)
}
