//! The World seam and the two libraries that may be named in few places: what keeps production and
//! simulation the same assembly, and openraft and tonic replaceable.

use super::{
    Finding, Tree,
    source::{Source, within},
};

/// Folders that run inside the World.
const INSIDE: &[&str] = &[
    "core",
    "proto",
    "placement",
    "raft-meta",
    "directory",
    "runtime",
    "stub-gen",
    "ports",
    "system-grains",
    "kit",
    "sdk",
    "server",
    "codec",
    "admin",
    "postgres",
];

/// The first runs in build scripts, never in a node. The second is empty.
const OUTSIDE: [&str; 2] = ["stub-gen/src", "raft-meta/histogram"];
/// The one module of `world` that runs inside it.
const SETTINGS: &str = "world/src/config/mod.rs";

/// What makes clippy refuse the calls that `clippy.toml` lists.
const LINT: &str = "#![cfg_attr(not(test), deny(clippy::disallowed_methods";

/// Who may name a library.
struct Named {
    library: &'static str,
    places: &'static [&'static str],
    instead: &'static str,
}

const NAMED: &[Named] = &[
    Named {
        library: "openraft",
        places: &["raft-meta/src/raft"],
        instead: "only the adapter in raft-meta/src/raft names openraft",
    },
    Named {
        library: "tonic",
        places: &[
            "proto",
            "raft-meta/src/member",
            "raft-meta/src/raft",
            "raft-meta/src/service",
            "raft-meta/src/client",
            "server/assembly/src/adapters",
            "server/assembly/src/deploys/live.rs",
            "world/src",
            "server/assembly/src/node",
            "admin/src/http",
            "admin/src/service",
            "admin/src/serving.rs",
            "ports/src/api",
            "ports/src/grpc",
            "ports/src/listen",
            "ports/src/peer",
            "ports/src/security/access.rs",
            "sdk",
            "stub-gen",
            "compat/contracts",
            "ctl",
            "archive/src/archiver",
            "samples",
            "benches",
            "proof/fuzz",
        ],
        instead: "only drivers name tonic: raft-meta's raft, service and client, the assembly, world, ports, sdk, proto",
    },
];

/// Checks every Rust file outside its tests.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let tests = super::source::test_files(tree);
    let mut found = Vec::new();
    for (path, text) in tree.iter().filter(|(path, _)| path.ends_with(".rs")) {
        let source = Source::read(path, text, tests.contains(path));
        world(&source, &mut found);
        libraries(&source, &mut found);
    }
    found
}

fn world(source: &Source, found: &mut Vec<Finding>) {
    let path = source.path;
    let is_root =
        path.ends_with("/src/lib.rs") || path.ends_with("/src/main.rs") || path.contains("/src/bin/");
    let is_in = |folders: &[&str]| folders.iter().any(|folder| within(path, folder));
    let is_inside = is_in(INSIDE) && !is_in(&OUTSIDE);
    if (is_root && is_inside || path == SETTINGS) && !source.raw.iter().any(|line| line.starts_with(LINT)) {
        found.push(Finding::new(path, format!("runs inside the World, so it needs {LINT}, …))]")));
    }
}

fn libraries(source: &Source, found: &mut Vec<Finding>) {
    if within(source.path, "xtask") {
        return;
    }
    for Named { library, places, instead } in NAMED {
        if places.iter().any(|place| within(source.path, place)) {
            continue;
        }
        for (line, code) in source.product_lines() {
            if names(code, library) {
                found.push(source.finding(line, format!("names {library}; {instead}")));
            }
        }
    }
}

/// Whether `name` stands in the code with no letter directly around it: `openraft::Raft` names
/// `openraft`, `my_openraft` does not. A trailing `_` is let through, so `tonic_prost` names `tonic`.
pub fn names(code: &str, name: &str) -> bool {
    code.match_indices(name).any(|(at, _)| {
        let before = code[..at].chars().next_back();
        let after = code[at + name.len()..].chars().next();
        !before.is_some_and(|c| c.is_alphanumeric() || c == '_') && !after.is_some_and(char::is_alphanumeric)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn says(path: &str, text: &str) -> Vec<String> {
        check(&Tree::from([(path.to_owned(), text.to_owned())])).iter().map(Finding::to_string).collect()
    }

    #[test]
    fn a_crate_inside_the_world_must_turn_the_lint_on() {
        for root in ["runtime/commit/src/lib.rs", "server/src/main.rs", SETTINGS] {
            assert_eq!(says(root, &format!("// {LINT}))]\n")).len(), 1, "{root}");
            assert!(says(root, &format!("{LINT}))]\n")).is_empty(), "{root}");
        }
        for other in ["runtime/src/turn.rs", "world/src/lib.rs", "stub-gen/src/lib.rs", "ctl/src/main.rs"] {
            assert!(says(other, "").is_empty(), "{other}");
        }
    }

    #[test]
    fn openraft_is_named_in_one_module_only() {
        assert_eq!(says("raft-meta/src/meta/apply.rs", "use openraft::Raft;\n").len(), 1);
        assert!(says("raft-meta/src/raft/network.rs", "use openraft::Raft;\n").is_empty());
        assert!(says("raft-meta/src/raft.rs", "use openraft::Raft;\n").is_empty());
    }

    #[test]
    fn tonic_is_named_by_drivers_only() {
        assert_eq!(says("runtime/src/deps.rs", "use tonic::Status;\n").len(), 1);
        assert_eq!(says("directory/src/trip.rs", "use tonic_health::server;\n").len(), 1);
        assert!(says("ports/src/peer/lane.rs", "use tonic::Status;\n").is_empty());
        assert!(says("runtime/src/deps.rs", "let platonic = 1;\n").is_empty());
    }
}
