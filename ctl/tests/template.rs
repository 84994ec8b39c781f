//! What `milletctl new` writes, compiled and tested here as well: a change of Millet that breaks it is seen in the
//! editor. `cargo xtask new-project` builds it as a project of its own.

#[allow(dead_code, reason = "its main is called by nobody here")]
#[allow(unexpected_cfgs, reason = "the project has features of its own")]
#[path = "../templates/hello/src/main.rs"]
mod hello;

#[allow(dead_code, reason = "its main is called by nobody here")]
#[allow(unexpected_cfgs, reason = "the project has features of its own")]
#[path = "../templates/game/src/main.rs"]
mod game;

#[test]
fn the_template_has_the_manifest_that_its_program_prints() {
    let node =
        millet::Node::builder().build_name("0.1.0").grain::<hello::Greeter>().grain::<hello::Guestbook>();
    assert_eq!(node.manifest().unwrap().to_json() + "\n", include_str!("../templates/hello/manifest.json"));
}

/// The template has copies, because a package holds no file from outside its folder.
#[test]
fn the_game_has_the_current_build_of_the_sdk() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    for file in ["millet.js", "millet-views.js"] {
        let read = |folder: &str| std::fs::read(root.join(folder).join(file)).unwrap();
        let is_current = read("templates/game/web") == read("../samples/arena/page/sdk");
        assert!(is_current, "copy samples/arena/page/sdk/{file} to ctl/templates/game/web");
    }
}

/// Cargo compiles a package again, and all that depends on it, when another one turns on one of its features.
#[test]
fn adding_the_kit_to_a_game_changes_no_package_that_is_built() {
    use std::{collections::BTreeSet, fs, path::Path, process::Command};

    let (root, dir) = (Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), tempfile::tempdir().unwrap());
    let game = dir.path().join("game");
    let mut new = Command::new(env!("CARGO_BIN_EXE_milletctl"));
    assert!(
        new.args(["new", "game"])
            .arg(&game)
            .arg("--millet-path")
            .arg(&root)
            .output()
            .unwrap()
            .status
            .success()
    );
    fs::copy(root.join("Cargo.lock"), game.join("Cargo.lock")).unwrap();
    let packages = || {
        let arguments = ["tree", "--offline", "--prefix=none", "--format={p} {f}"];
        let tree = Command::new(env!("CARGO")).current_dir(&game).args(arguments).output().unwrap();
        assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
        BTreeSet::from_iter(
            String::from_utf8(tree.stdout).unwrap().lines().map(|line| line.replace(" (*)", "")),
        )
    };
    let (before, manifest) = (packages(), game.join("Cargo.toml"));
    let kit = format!("[dependencies]\nmillet-kit = {{ path = {:?} }}\n", root.join("kit"));
    fs::write(&manifest, fs::read_to_string(&manifest).unwrap().replace("[dependencies]\n", &kit)).unwrap();
    let after = packages();
    assert!(after.len() > before.len());
    assert_eq!(
        Vec::from_iter(before.difference(&after)),
        [""; 0],
        "turn the kit's features on in millet-lite"
    );
}
