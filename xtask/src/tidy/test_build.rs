//! `cargo test --workspace` compiles only what it runs: no package of the proof, and no crate a second time for unit tests
//! that it does not have. A crate whose manifest turns unit tests off must have none, because they would never run.

use super::{Finding, Tree};
use crate::workspace::{self, Member};

/// The packages that only `cargo xtask check` compiles. Their tests run with `--benches`.
const PROOF: [&str; 6] =
    ["millet-benches", "millet-model", "millet-released", "millet-sim", "millet-torture", "millet-workload"];

/// Checks every package.
pub fn check(tree: &Tree, members: &[Member]) -> Vec<Finding> {
    let tested: Vec<_> =
        members.iter().filter(|member| member.is_tested).map(|member| &*member.name).collect();
    let says = "is compiled by `cargo test --workspace`; give its targets `test = false`, and let no test depend on it";
    let compiled =
        workspace::closure(members, &tested).into_iter().filter(|member| PROOF.contains(&&*member.name));
    let mut found: Vec<_> = compiled.map(|member| Finding::new(&member.name, says)).collect();
    for member in members.iter().filter(|member| !PROOF.contains(&&*member.name)) {
        let folder = format!("{}/src/", member.folder);
        let sources = tree.iter().filter(|(path, _)| path.starts_with(&folder) && path.ends_with(".rs"));
        let is_test =
            |line: &str| ["#[test]", "#[tokio::test"].iter().any(|mark| line.trim_start().starts_with(mark));
        let has_tests = sources.flat_map(|(_, text)| text.lines()).any(is_test);
        let says = match (member.has_unit_tests, has_tests) {
            (true, false) => {
                "is compiled again for unit tests, but has none; write `test = false` in its manifest"
            }
            (false, true) => "has unit tests that never run; remove `test = false` from its manifest",
            (true, true) | (false, false) => continue,
        };
        found.push(Finding::new(&member.name, says));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(members: &[Member], source: &str) -> Vec<String> {
        let tree = [("core/src/lib.rs".to_owned(), source.to_owned())].into();
        check(&tree, members).into_iter().map(|finding| finding.at).collect()
    }

    #[test]
    fn a_package_of_the_proof_that_a_test_depends_on_is_found() {
        let members = |is_tested| {
            [
                Member { is_tested, ..Member::of("core", "core", &[], &["tools"]) },
                Member::of("tools", "tools", &["millet-workload"], &[]),
                Member::of("millet-workload", "workload", &[], &[]),
            ]
        };
        assert_eq!(found(&members(true), ""), ["millet-workload"]);
        assert_eq!(found(&members(false), ""), [""; 0]);
    }

    #[test]
    fn the_manifest_must_say_whether_there_are_unit_tests() {
        let count = |has_unit_tests, source| {
            found(&[Member { has_unit_tests, ..Member::of("core", "core", &[], &[]) }], source).len()
        };
        assert_eq!([count(true, ""), count(false, "    #[test]")], [1, 1]);
        assert_eq!([count(false, ""), count(true, "    #[test]")], [0, 0]);
    }
}
