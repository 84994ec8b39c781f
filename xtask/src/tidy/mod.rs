//! `cargo xtask tidy`: the project's own rules, read off the tree. Every rule is a pure function from
//! texts to findings and has a test that shows it failing; this file only fetches and collects. The
//! same rules run in `cargo test`, through the test at the end of this file.

mod circles;
mod controls;
mod examples;
mod hygiene;
mod imports;
mod pages;
mod programs;
mod promises;
mod seams;
mod shown;
pub mod source;
mod system_calls;
mod test_build;

use std::{collections::BTreeMap, fmt, fs, path::Path};

use anyhow::{Context, Result};

use crate::workspace;

/// A breach of a rule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Finding {
    /// File, and line where there is one.
    at: String,
    /// What is wrong and what to do.
    says: String,
}

impl Finding {
    fn new(path: impl fmt::Display, says: impl Into<String>) -> Self {
        Self { at: path.to_string(), says: says.into() }
    }

    fn line(path: &str, line: usize, says: impl Into<String>) -> Self {
        Self::new(format_args!("{path}:{line}"), says)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.at, self.says)
    }
}

/// The project's text files by path from the workspace root. Pictures have an empty text, so pages can link to them.
pub type Tree = BTreeMap<String, String>;

/// Prints every breach; true if there is none.
pub fn report(root: &Path) -> Result<bool> {
    let found = findings(root)?;
    for finding in &found {
        eprintln!("tidy: {finding}");
    }
    eprintln!(
        "tidy: {}",
        if found.is_empty() { "clean".to_owned() } else { format!("{} findings", found.len()) }
    );
    Ok(found.is_empty())
}

/// Writes the table of the tests that show each promise.
pub fn write(root: &Path) -> Result<()> {
    let path = promises::PAGE;
    let text =
        shown::page(&read_tree(root, root)?).with_context(|| format!("{path} has no place for its list"))?;
    fs::write(root.join(path), text).context(path)
}

fn findings(root: &Path) -> Result<Vec<Finding>> {
    let tree = read_tree(root, root)?;
    let metadata = workspace::metadata(root)?;
    let members = workspace::members(&metadata);
    let mut found = [
        hygiene::check(&tree),
        seams::check(&tree),
        system_calls::check(&tree),
        promises::check(&tree),
        shown::check(&tree),
        circles::check(&tree),
        pages::check(&tree),
        examples::check(&tree),
        controls::check(&metadata),
        imports::check(&tree, &members),
        programs::check(&tree, &members),
        test_build::check(&tree, &members),
    ]
    .concat();
    found.sort();
    found.dedup();
    Ok(found)
}

/// Reads every text file below `dir`, leaving out what cargo and git keep, and code that is not written by hand today.
pub fn read_tree(root: &Path, dir: &Path) -> Result<Tree> {
    let mut tree = Tree::new();
    for entry in fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if name == "target"
            || name == "node_modules"
            || path.ends_with("proto/generated")
            || path.ends_with("compat/released/programs")
            || (name.starts_with('.') && !matches!(name.as_str(), ".ci" | ".cargo" | ".github"))
        {
            continue;
        }
        if path.is_dir() {
            tree.append(&mut read_tree(root, &path)?);
            continue;
        }
        let relative =
            path.strip_prefix(root).context("a path outside the tree")?.to_string_lossy().replace('\\', "/");
        match fs::read_to_string(&path) {
            Ok(text) => _ = tree.insert(relative, text),
            Err(_) if name.ends_with(".png") => _ = tree.insert(relative, String::new()),
            Err(_) => {}
        }
    }
    Ok(tree)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tree keeps every rule: this is what makes `cargo test --workspace` include tidy.
    #[test]
    fn the_tree_is_tidy() {
        let found = findings(&crate::root()).unwrap();
        let lines: Vec<String> = found.iter().map(Finding::to_string).collect();
        assert!(lines.is_empty(), "{} findings:\n{}", lines.len(), lines.join("\n"));
    }

    #[test]
    fn a_picture_is_in_the_tree_that_links_are_checked_against() {
        let root = crate::root();
        assert_eq!(read_tree(&root, &root.join("samples/arena")).unwrap()["samples/arena/picture.png"], "");
    }

    #[test]
    fn a_finding_names_file_and_line_first() {
        assert_eq!(Finding::line("a.rs", 3, "is wrong").to_string(), "a.rs:3: is wrong");
    }
}
