//! The workspace's own packages, as `cargo metadata` describes them.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context, Result};
use millet_process::said;
use serde_json::Value;

use crate::cargo::{self, list, text};

/// A package of this workspace.
#[derive(Default)]
pub struct Member {
    pub name: String,
    /// From the workspace's folder.
    pub folder: String,
    /// Its normal and build dependencies, outside crates too.
    pub imports: Vec<String>,
    /// Its dev-dependencies.
    pub test_imports: Vec<String>,
    /// The root files of its test programs in `tests/`, from the workspace's folder.
    pub test_programs: Vec<String>,
    /// The same for those that `cargo test` runs only on request.
    pub proofs: Vec<String>,
    /// Whether `cargo test` compiles its library or a program a second time, for unit tests.
    pub has_unit_tests: bool,
    /// Whether `cargo test` compiles it for its own sake: it has tests of any kind, or examples.
    pub is_tested: bool,
}

/// What cargo knows of every package that is built here. Fails if `Cargo.lock` does not fit the manifests.
pub fn metadata(root: &Path) -> Result<Value> {
    let args = ["metadata", "--format-version", "1", "--locked", "--filter-platform", &cargo::host()?];
    serde_json::from_str(&said(cargo::command(root).args(args))?).context("cargo metadata is not JSON")
}

/// The packages in `metadata` that come from this tree.
pub fn members(metadata: &Value) -> Vec<Member> {
    let root = format!("{}/", text(metadata, "workspace_root"));
    let relative = |path: &str| path.strip_prefix(&root).unwrap_or(path).to_owned();
    let member = |package: &Value| {
        let dependencies = |is_dev: bool| {
            let wanted = list(&package["dependencies"]).iter().filter(|d| (d["kind"] == "dev") == is_dev);
            wanted.map(|dependency| text(dependency, "name").to_owned()).collect()
        };
        let programs = |by_default: bool| {
            let targets = list(&package["targets"]).iter();
            let tests = targets.filter(|target| target["kind"][0] == "test" && target["test"] == by_default);
            tests.map(|target| relative(text(target, "src_path"))).collect()
        };
        let targets = || list(&package["targets"]).iter();
        Member {
            has_unit_tests: targets().any(|target| target["test"] == true && target["kind"][0] != "test"),
            is_tested: targets()
                .any(|t| t["test"] == true || t["doctest"] == true || t["kind"][0] == "example"),
            name: text(package, "name").to_owned(),
            folder: relative(text(package, "manifest_path").trim_end_matches("/Cargo.toml")),
            imports: dependencies(false),
            test_imports: dependencies(true),
            test_programs: programs(true),
            proofs: programs(false),
        }
    };
    list(&metadata["packages"]).iter().filter(|package| package["source"].is_null()).map(member).collect()
}

/// The packages that are compiled for the tests of `roots`: they, their dev-dependencies, and all that those import.
pub fn closure<'a>(members: &'a [Member], roots: &[&str]) -> Vec<&'a Member> {
    let mut names: BTreeSet<&str> = roots.iter().copied().collect();
    let tested = members.iter().filter(|member| roots.contains(&member.name.as_str()));
    names.extend(tested.flat_map(|member| &member.test_imports).map(String::as_str));
    loop {
        let found: Vec<_> = members.iter().filter(|member| names.contains(member.name.as_str())).collect();
        let before = names.len();
        names.extend(found.iter().flat_map(|member| &member.imports).map(String::as_str));
        if names.len() == before {
            return found;
        }
    }
}

/// The innermost package that holds a file.
pub fn owner<'a>(members: &'a [Member], file: &str) -> Option<&'a Member> {
    let holders = members.iter().filter(|member| Path::new(file).starts_with(&member.folder));
    holders.max_by_key(|member| member.folder.len())
}

#[cfg(test)]
impl Member {
    pub fn of(name: &str, folder: &str, imports: &[&str], test_imports: &[&str]) -> Self {
        let [imports, test_imports] =
            [imports, test_imports].map(|names| names.iter().map(|&name| name.to_owned()).collect());
        Self { name: name.into(), folder: folder.into(), imports, test_imports, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_dependency_is_an_import_and_a_dev_dependency_is_not() {
        let members = members(&metadata(&crate::root()).unwrap());
        let realm = owner(&members, "samples/realm/src/main.rs").unwrap();
        assert_eq!((&*realm.name, &*realm.folder), ("realm", "samples/realm"));
        assert_eq!(realm.test_programs, ["samples/realm/tests/main.rs"]);
        let has =
            |names: &[String]| ["millet-stub-gen", "millet-testkit"].map(|name| names.contains(&name.into()));
        assert_eq!([has(&realm.imports), has(&realm.test_imports)], [[true, false], [false, true]]);
    }
}
