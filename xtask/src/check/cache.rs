//! Tests of the script `.ci/cache`, on clones that hold only a lock file and empty files with the names that cargo gives.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use millet_process::said;

const LOCK: &str = "version = 4\n
[[package]]\nname = \"serde-json\"\nsource = \"registry+any\"\n
[[package]]\nname = \"serde\"\ndependencies = [\n \"serde-json\",\n]\n
[[package]]\nname = \"serde\"\nsource = \"registry+any\"\n";
const KEPT: [&str; 4] = [
    "debug/build/serde-json/000000000000000a/fingerprint/lib",
    "debug/build/serde-json/000000000000000a/out/libserde_json.rlib",
    "skew/retries-0123456789ab-1",
    "tests/trybuild/host/debug/build/serde-json/000000000000000c/fingerprint/lib",
];
/// The workspace has a package `serde` of its own.
const OWN: [&str; 4] = [
    "debug/build/serde/000000000000000b/fingerprint/lib",
    "debug/build/serde/000000000000000b/out/libserde.rlib",
    "debug/serde",
    "skew/retries-ba9876543210-1",
];

fn write(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

/// A folder whose cache was saved from a clone with all those files.
fn saved(name: &str) -> PathBuf {
    let dir = std::env::temp_dir().join(format!("millet-cache-{name}-{}", std::process::id()));
    KEPT.iter().chain(&OWN).for_each(|file| write(&dir.join("first/target").join(file), ""));
    cache(&dir, "first", &["save"]).unwrap();
    dir
}

fn cache(dir: &Path, clone: &str, args: &[&str]) -> std::io::Result<String> {
    let clone = dir.join(clone);
    write(&clone.join(".ci/cache"), &fs::read_to_string(crate::root().join(".ci/cache")).unwrap());
    write(&clone.join("Cargo.lock"), LOCK);
    write(&clone.join("xtask/src/skew/previous"), "0123456789abcdef\n");
    let mut script = Command::new("bash");
    script.arg(clone.join(".ci/cache")).args(args);
    said(script.env("GATE_CACHE", dir.join("cache")).env_remove("CARGO_TARGET_DIR"))
}

#[test]
fn another_clone_gets_the_dependencies_and_nothing_of_the_workspace() {
    let dir = saved("restored");
    cache(&dir, "second", &["restore"]).unwrap();
    let is_there = |file| dir.join("second/target").join(file).exists();
    assert_eq!((KEPT.map(is_there), OWN.map(is_there)), ([true; 4], [false; 4]));
    fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_build_that_fails_with_kept_files_runs_again_without_them() {
    let dir = saved("failed");
    cache(&dir, "second", &["build", "test", "!", "-e", "target/debug"]).unwrap();
    assert!(cache(&dir, "third", &["restore"]).is_err());
    assert!(cache(&dir, "third", &["build", "false"]).is_err());
    fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_copy_adds_the_dependencies_that_are_missing_and_replaces_none() {
    let dir = saved("copied");
    let side = dir.join("first/side");
    write(&side.join(KEPT[0]), "its own");
    cache(&dir, "first", &["copy", "target", "side"]).unwrap();
    let text = |file| fs::read_to_string(side.join(file)).ok();
    assert_eq!([KEPT[0], KEPT[1], OWN[1]].map(text), [Some("its own".into()), Some(String::new()), None]);
    fs::remove_dir_all(dir).unwrap();
}

#[test]
fn a_damaged_archive_is_not_used() {
    let dir = saved("damaged");
    let archive = fs::read_dir(dir.join("cache")).unwrap().next().unwrap().unwrap().path();
    fs::write(archive, "damaged").unwrap();
    assert!(cache(&dir, "second", &["build", "true"]).unwrap().contains("cannot unpack"));
    assert!(!dir.join("second/target/debug").exists());
    fs::remove_dir_all(dir).unwrap();
}
