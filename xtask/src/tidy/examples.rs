//! Every Rust example in API documentation is compiled: as a doc test, or as a part of another file.
//!
//! A doc test is a program to link, so most crates have `doctest = false`. Their examples are copies of compiled lines.

use super::{Finding, Tree};
use crate::markdown;

/// Tags with which rustdoc still compiles a block.
const COMPILED: [&str; 5] = ["", "rust", "no_run", "should_panic", "compile_fail"];
/// Begins a line that takes an example from a file.
const INCLUDE: &str = "#[doc = include_str!(\"";

/// Checks the fenced blocks of all doc comments.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for (path, text) in sources(tree).filter(|(_, text)| text.contains("```")) {
        for (tags, example) in markdown::all_blocks(&docs(text)) {
            let tags = || tags.split([',', ' ']);
            let says = if tags().any(|tag| matches!(tag, "text" | "rs") || tag.starts_with("ignore")) {
                "is not compiled; remove its tag, or write `plain` if it is not Rust"
            } else if tags().all(|tag| COMPILED.contains(&tag))
                && !has_doc_tests(tree, path)
                && !is_copy(tree, path, &example)
            {
                "is not run as a doc test; copy it word for word from a test or sample"
            } else {
                continue;
            };
            let first = example.lines().next().unwrap_or_default();
            found.push(Finding::new(path, format!("the example `{first}` {says}")));
        }
    }
    found
}

/// The Rust files, without those that are meant to fail: they have their errors beside them.
fn sources(tree: &Tree) -> impl Iterator<Item = (&String, &String)> {
    let compiles = |stem| !tree.contains_key(&format!("{stem}.stderr"));
    tree.iter().filter(move |(path, _)| path.strip_suffix(".rs").is_some_and(compiles))
}

/// The doc comments of a file, as one page.
fn docs(text: &str) -> String {
    let lines = text.lines().map(str::trim).filter_map(|line| {
        let comment = line.strip_prefix("///").or(line.strip_prefix("//!"));
        comment.or(line.starts_with(INCLUDE).then_some(line))
    });
    lines.flat_map(|line| [line.trim(), "\n"]).collect()
}

fn has_doc_tests(tree: &Tree, path: &str) -> bool {
    path.split_once("/src/").is_some_and(|(package, _)| {
        let manifest = tree.get(&format!("{package}/Cargo.toml"));
        tree.contains_key(&format!("{package}/src/lib.rs"))
            && manifest.is_some_and(|text| !text.contains("doctest = false"))
    })
}

/// Whether a file has the example's lines, at any indentation. An included file must be a module of some crate.
fn is_copy(tree: &Tree, path: &str, example: &str) -> bool {
    if let Some(file) = example.strip_prefix(INCLUDE).and_then(|rest| rest.strip_suffix("\")]\n")) {
        let end = format!("{}/{file}\"]", path.rsplit('/').nth(1).unwrap_or_default());
        return sources(tree).any(|(_, text)| text.contains(&end));
    }
    let wanted: Vec<_> = example.lines().collect();
    let Some(first) = wanted.first() else { return false };
    sources(tree).filter(|(_, text)| text.contains(first)).any(|(_, text)| {
        Vec::from_iter(text.lines().map(str::trim)).windows(wanted.len()).any(|lines| lines == wanted)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(manifest: &str, tag: &str, example: &str, test: &str) -> bool {
        let source = format!("/// ```{tag}\n{example}\n/// ```\n");
        let files = [("a/Cargo.toml", manifest), ("a/src/lib.rs", &source), ("a/tests/main.rs", test)];
        check(&files.map(|(path, text)| (path.to_owned(), text.to_owned())).into()).is_empty()
    }

    #[test]
    fn a_tag_that_hides_an_example_from_the_compiler_is_found() {
        let passes = |tag| passes("", tag, "/// call();", "");
        assert_eq!(["text", "ignore", "rust,ignore"].map(passes), [false; 3]);
        assert_eq!(["", "no_run", "toml"].map(passes), [true; 3]);
    }

    #[test]
    fn without_doc_tests_an_example_must_be_in_a_compiled_file() {
        let passes = |example, test| passes("doctest = false", "", example, test);
        assert!(passes("/// a();\n/// b();", "fn test() {\n    a();\n    b();\n}"));
        assert!(!passes("/// a();\n/// b();", "fn test() {\n    a();\n    // b();\n}"));
        let included = "#[doc = include_str!(\"shown.rs\")]";
        assert!(passes(included, "#[path = \"../src/shown.rs\"]\nmod shown;"));
        assert!(!passes(included, ""));
    }
}
