//! One test program a crate, because each is compiled and linked alone. A file of tests is a module of that program:
//! one that no `mod` names would never run.

use std::path::Path;

use super::{Finding, Tree};
use crate::workspace::{self, Member};

/// Checks every package's folder `tests`.
pub fn check(tree: &Tree, members: &[Member]) -> Vec<Finding> {
    let says = "has several test programs; make them modules of tests/main.rs, as in core/Cargo.toml";
    let several = members.iter().filter(|member| member.test_programs.len() > 1);
    let mut found: Vec<_> = several.map(|member| Finding::new(&member.name, says)).collect();
    for (path, text) in tree.iter().filter(|(path, _)| path.ends_with(".rs")) {
        let Some(member) = workspace::owner(members, path) else { continue };
        let is_in_tests = path.starts_with(&format!("{}/tests/", member.folder));
        let has_tests = ["#[test]", "::test", "\nmod "].iter().any(|mark| text.contains(mark));
        let is_program = member.test_programs.contains(path) || member.proofs.contains(path);
        if is_in_tests && has_tests && !is_program && !is_named(tree, path) {
            found.push(Finding::new(
                path,
                "is no module of its crate's test program; add a `mod` line for it",
            ));
        }
    }
    found
}

/// Whether the module above this file declares it.
fn is_named(tree: &Tree, file: &str) -> bool {
    let module = Path::new(file.trim_end_matches(".rs").trim_end_matches("/mod"));
    let (Some(folder), Some(name)) = (module.parent(), module.file_name()) else { return false };
    let above = ["/main.rs", "/mod.rs", ".rs"].map(|end| format!("{}{end}", folder.display()));
    let declaration = format!("mod {};", name.display());
    let mut lines = above.iter().filter_map(|path| tree.get(path)).flat_map(|text| text.lines());
    lines.any(|line| line.trim_start_matches("pub ") == declaration)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(programs: &[&str], files: &[(&str, &str)]) -> Vec<String> {
        let test_programs = programs.iter().map(|&path| path.to_owned()).collect();
        let tree = files.iter().map(|&(path, text)| (path.to_owned(), text.to_owned())).collect();
        let member = Member { test_programs, ..Member::of("core", "a", &[], &[]) };
        check(&tree, &[member]).into_iter().map(|finding| finding.at).collect()
    }

    #[test]
    fn a_second_test_program_is_found() {
        assert_eq!(found(&["a/tests/x.rs", "a/tests/y.rs"], &[]), ["core"]);
    }

    #[test]
    fn a_file_of_tests_that_no_module_names_is_found() {
        let files = [
            ("a/tests/main.rs", "mod keys;\nmod wal;\n// mod lost;\n"),
            ("a/tests/keys.rs", "#[test]"),
            ("a/tests/lost.rs", "#[tokio::test]"),
            ("a/tests/wal/mod.rs", "//! Doc.\nmod model;\n"),
            ("a/tests/wal/model.rs", "#[test]"),
            ("a/tests/wal/keys.rs", "#[test]"),
        ];
        assert_eq!(found(&["a/tests/main.rs"], &files), ["a/tests/lost.rs", "a/tests/wal/keys.rs"]);
    }
}
