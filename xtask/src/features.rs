//! `cargo xtask features`: `cargo test -p ANY` must build every dependency with the features that `cargo test --workspace`
//! gives it. Otherwise a change of command compiles that dependency again, and all above it. See `testkit/features`.

use std::{collections::BTreeSet, path::Path};

use anyhow::Result;
use millet_process::said;

use crate::{cargo, parallel, workspace};

/// Packages that are tested with features of their own.
const APART: [(&str, &str); 3] = [
    ("millet-feature-list", "it has no tests"),
    ("millet-lite", "it exists to have fewer"),
    ("millet-macros", "trybuild would compile each dev-dependency once more"),
];

/// The packages here only re-export, and have no tests.
const STUBS: &str = "compat/packages/";

/// Prints every difference; true if there is none.
pub fn run(root: &Path) -> Result<bool> {
    let whole = builds(root, &["--workspace"])?;
    let mut members = workspace::members(&workspace::metadata(root)?);
    members.retain(|member| APART.iter().all(|(name, _)| *name != member.name));
    members.retain(|member| !member.folder.starts_with(STUBS));
    let each =
        parallel::map(&members, parallel::cores(), |_, member| builds(root, &["--package", &member.name]));
    let mut found = Vec::new();
    for (member, alone) in members.iter().zip(each) {
        found.extend(differences(&alone?, &whole).map(|says| format!("{}: {says}", member.name)));
    }
    found.iter().for_each(|finding| eprintln!("features: {finding}"));
    if !found.is_empty() {
        eprintln!(
            "features: run `cargo hakari generate`, or name the missing ones in that package's dev-dependencies"
        );
    }
    Ok(found.is_empty())
}

/// A line `package|features` for each build of a dependency.
fn builds(root: &Path, packages: &[&str]) -> Result<BTreeSet<String>> {
    let tree =
        said(cargo::command(root).args(["tree", "--prefix", "none", "--format", "{p}|{f}"]).args(packages))?;
    Ok(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}

fn differences<'a>(alone: &'a BTreeSet<String>, whole: &'a BTreeSet<String>) -> impl Iterator<Item = String> {
    alone.difference(whole).filter_map(|line| line.split_once('|')).map(|(package, features)| {
        let shared: Vec<_> =
            whole.iter().filter_map(|line| line.strip_prefix(package)?.strip_prefix('|')).collect();
        format!("{package} has the features {features:?}, but in the workspace {shared:?}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_with_other_features_is_found() {
        let set = |lines: &[&str]| lines.iter().map(|&line| line.to_owned()).collect();
        let whole = set(&["log v1|std", "tokio v1|net,rt"]);
        assert_eq!(differences(&set(&["log v1|std"]), &whole).count(), 0);
        let found: Vec<_> = differences(&set(&["tokio v1|rt"]), &whole).collect();
        assert_eq!(found, [r#"tokio v1 has the features "rt", but in the workspace ["net,rt"]"#]);
    }
}
