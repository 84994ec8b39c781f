//! Finds the files that a crate's code includes when it is compiled as a dependency, that is without its tests.

use std::path::{Path, PathBuf};

use crate::tidy::{
    Tree,
    source::{Source, test_files},
};

const MARKS: [&str; 4] = ["include!(", "include_str!(", "include_bytes!(", "#[path ="];

/// The included paths, from the crate's folder. Of a path that `concat!` builds, the first part: a folder.
pub fn paths(tree: &Tree) -> Vec<PathBuf> {
    let tests = test_files(tree);
    let mut paths = Vec::new();
    for (file, text) in tree {
        let is_code = file.ends_with(".rs") && !file.starts_with("templates/");
        if !is_code || !MARKS.iter().any(|mark| text.contains(mark)) {
            continue;
        }
        let source = Source::read(file, text, tests.contains(file));
        for (line, code) in source.product_lines() {
            for mark in MARKS.into_iter().filter(|mark| code.contains(mark)) {
                // The argument may stand on the next line.
                let rest = source.raw[line - 1..].concat();
                let arguments = rest.split(mark).skip(1).take(code.matches(mark).count());
                paths.extend(arguments.filter_map(literal).map(|path| Path::new(file).with_file_name(path)));
            }
        }
    }
    paths
}

/// The text that an argument begins with. A file that a build script writes has none.
fn literal(argument: &str) -> Option<&str> {
    argument.trim_start().trim_start_matches("concat!(").trim_start().strip_prefix('"')?.split('"').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn includes_count_except_in_tests_comments_and_build_output() {
        let code = r#"
const A: [&str; 2] = [include_str!("../../a"), include_str!("b")];
const C: &[u8] = include_bytes!(
    concat!("../page/", "c")
);
#[path = "d.rs"]
mod d;
// include!("comment");
include!(concat!(env!("OUT_DIR"), "/built.rs"));
#[cfg(test)]
const E: &str = include_str!("test");
"#;
        let tree = Tree::from([("src/lib.rs".to_owned(), code.to_owned())]);
        assert_eq!(paths(&tree), ["src/../../a", "src/b", "src/../page", "src/d.rs"].map(PathBuf::from));
    }
}
