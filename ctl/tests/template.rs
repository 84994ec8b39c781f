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
