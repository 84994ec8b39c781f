//! Which crates `check quick` tests: those that hold or read a changed file, and those that depend on them.

use std::{
    collections::BTreeSet,
    path::{Component, Path, PathBuf},
    process::Command,
};

use anyhow::Result;
use millet_process::said;

use crate::{
    tidy::{self, Tree},
    workspace::{self, Member},
};

/// A change of one of these can change every crate.
const SHARED: [&str; 4] = ["Cargo.toml", "Cargo.lock", "rust-toolchain.toml", ".cargo/config.toml"];

/// The packages to test for all that differs from `since`, committed or not.
pub fn packages(root: &Path, since: Option<&str>) -> Result<Vec<String>> {
    let git = |args: &[&str]| said(Command::new("git").args(args).current_dir(root));
    let upstream = git(&["merge-base", "HEAD", "@{upstream}"]);
    let base = since.or(upstream.as_deref().ok().map(str::trim)).unwrap_or("HEAD");
    let files = git(&["diff", "--name-only", "--no-renames", "-z", base, "--"])?
        + &git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    let files: Vec<_> = files.split_terminator('\0').collect();
    let members = workspace::members(&workspace::metadata(root)?);
    Ok(affected(&members, &tidy::read_tree(root, root)?, &files).into_iter().map(str::to_owned).collect())
}

fn affected<'a>(members: &'a [Member], tree: &Tree, changed: &[&str]) -> BTreeSet<&'a str> {
    if changed.iter().any(|file| SHARED.contains(file)) {
        return members.iter().map(|member| member.name.as_str()).collect();
    }
    let readers =
        tree.iter().filter(|(path, text)| path.ends_with(".rs") && reads(members, path, text, changed));
    let (mut tested, mut rebuilt) = (BTreeSet::new(), BTreeSet::new());
    for file in changed.iter().copied().chain(readers.map(|(path, _)| path.as_str())) {
        let Some(member) = workspace::owner(members, file) else { continue };
        tested.insert(member.name.as_str());
        if !Path::new(file).starts_with(Path::new(&member.folder).join("tests")) {
            rebuilt.insert(member.name.as_str());
        }
    }
    let any_in =
        |names: &[String], set: &BTreeSet<&str>| names.iter().any(|name| set.contains(name.as_str()));
    while let Some(next) =
        members.iter().find(|m| !rebuilt.contains(&*m.name) && any_in(&m.imports, &rebuilt))
    {
        rebuilt.insert(&next.name);
    }
    tested.extend(members.iter().filter(|m| any_in(&m.test_imports, &rebuilt)).map(|m| m.name.as_str()));
    tested.extend(rebuilt);
    tested
}

/// Whether a source names a changed file, or a folder above it.
fn reads(members: &[Member], source: &str, text: &str, changed: &[&str]) -> bool {
    named(members, source, text)
        .iter()
        .any(|path| changed.iter().any(|file| Path::new(file).starts_with(path)))
}

/// The files and folders that a source names by a path that begins with `../`. Such a path starts at the source
/// (`#[path]`, `include!`) or at its package (files that tests open).
pub fn named(members: &[Member], source: &str, text: &str) -> Vec<PathBuf> {
    let package = workspace::owner(members, source).map(|member| Path::new(&member.folder));
    let starts = [Path::new(source).parent(), package];
    let paths =
        text.split('"').map(|text| text.trim_start_matches('/')).filter(|text| text.starts_with("../"));
    paths.flat_map(|path| starts.into_iter().flatten().filter_map(move |start| follow(start, path))).collect()
}

/// `None` for the workspace itself, and above it.
fn follow(start: &Path, path: &str) -> Option<PathBuf> {
    let mut at = start.to_owned();
    for part in Path::new(path).components() {
        if part == Component::ParentDir {
            at.pop().then_some(())?;
        } else {
            at.push(part);
        }
    }
    at.file_name().is_some().then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tested(changed: &str) -> String {
        let members = [
            Member::of("core", "core", &[], &[]),
            Member::of("kit", "core/kit", &["core"], &[]),
            Member::of("runtime", "runtime", &["core"], &["kit"]),
            Member::of("server", "server", &["runtime"], &[]),
            Member::of("ctl", "ctl", &[], &[]),
        ];
        let sources = [
            ("ctl/tests/main.rs", r#"#[path = "../../server/tests/player.rs"]"#),
            ("server/tests/pages/all.rs", r#"read(package.join("../docs/operate"))"#),
        ];
        let tree = sources.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
        affected(&members, &tree, &[changed]).into_iter().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_change_reaches_dependents_at_any_distance() {
        assert_eq!(tested("core/src/lib.rs"), "core kit runtime server");
        assert_eq!(tested("server/src/lib.rs"), "server");
        assert_eq!(tested("Cargo.lock"), "core ctl kit runtime server");
    }

    #[test]
    fn a_change_of_tests_or_their_tools_goes_no_further() {
        assert_eq!(tested("core/tests/keys.rs"), "core");
        assert_eq!(tested("core/kit/src/lib.rs"), "kit runtime");
    }

    #[test]
    fn a_file_that_another_crate_reads_counts_for_that_crate() {
        assert_eq!(tested("server/tests/player.rs"), "ctl server");
        assert_eq!(tested("docs/operate/metrics.md"), "server");
        assert_eq!(tested("docs/grains.md"), "");
    }
}
