//! Which files can change the result of a step. The answer errs towards yes: a file counts unless it is known to belong to
//! something that the step does not use.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use crate::{
    check::changed,
    tidy::Tree,
    workspace::{self, Member},
};

/// Folders outside the packages that Rust code reads only where it names them.
const APART: [&str; 3] = ["docs", "helm", "sdk"];

/// The code of one step.
pub enum Code<'a> {
    /// Every file of the repository.
    All,
    /// Some packages, and the files that belong to no package.
    Of(Packages<'a>),
}

/// The packages of a step, with all that they depend on.
pub struct Packages<'a> {
    members: &'a [Member],
    /// Those that the step names. Only their tests are compiled.
    roots: &'a [&'a str],
    compiled: BTreeSet<&'a str>,
    /// What their sources name outside their own folders.
    named: BTreeSet<PathBuf>,
}

impl<'a> Code<'a> {
    /// The code of a command that uses these packages. It is all if there are none, or if one is unknown.
    pub fn of(members: &'a [Member], tree: &Tree, roots: &'a [&'a str], runs_xtask: bool) -> Self {
        if roots.is_empty() || roots.iter().any(|name| members.iter().all(|member| member.name != *name)) {
            return Self::All;
        }
        let driver = runs_xtask.then_some("xtask");
        let used = workspace::closure(members, &[roots, driver.as_slice()].concat());
        let compiled = used.into_iter().map(|member| member.name.as_str()).collect();
        let mut packages = Packages { members, roots, compiled, named: BTreeSet::new() };
        while packages.follow_names(tree) {}
        Self::Of(packages)
    }

    /// Whether a change of this file can change the result.
    pub fn has(&self, file: &str) -> bool {
        match self {
            Self::All => true,
            Self::Of(packages) => packages.has(file),
        }
    }
}

impl Packages<'_> {
    fn has(&self, file: &str) -> bool {
        let path = Path::new(file);
        // Cargo unifies features, so every manifest has a say in how the dependencies are built.
        if path.ends_with("Cargo.toml") || self.compiles(file) {
            return true;
        }
        let is_page = !file.contains('/') && file.ends_with(".md");
        let is_apart = is_page || APART.iter().any(|folder| path.starts_with(folder));
        !is_apart && workspace::owner(self.members, file).is_none()
    }

    /// Whether the file is in one of the packages, or is named by one.
    fn compiles(&self, file: &str) -> bool {
        let is_own = workspace::owner(self.members, file).is_some_and(|member| {
            let is_test = Path::new(file).starts_with(Path::new(&member.folder).join("tests"));
            self.is_root(member) || (self.compiled.contains(&*member.name) && !is_test)
        });
        is_own || self.named.iter().any(|named| Path::new(file).starts_with(named))
    }

    fn is_root(&self, member: &Member) -> bool {
        self.roots.contains(&&*member.name)
    }

    /// Adds what the sources name; true if something was new, because that may name more.
    fn follow_names(&mut self, tree: &Tree) -> bool {
        let mut found = Vec::new();
        for (source, text) in tree.iter().filter(|(path, _)| path.ends_with(".rs") && self.compiles(path)) {
            let is_tested = workspace::owner(self.members, source).is_some_and(|member| self.is_root(member));
            let compiled = if is_tested { text.clone() } else { without_unit_tests(text) };
            found.extend(changed::named(self.members, source, &compiled));
        }
        let before = self.named.len();
        for path in found {
            // A module brings the modules that it declares, which lie beside or below it.
            let is_module = path.extension().is_some_and(|extension| extension == "rs");
            let folder = path.parent().filter(|folder| is_module && folder.file_name().is_some());
            self.named.insert(folder.map_or_else(|| path.clone(), Path::to_owned));
        }
        self.named.len() > before
    }
}

/// A formatted source without its module `tests`.
fn without_unit_tests(text: &str) -> String {
    let parts = text.split_once("\n#[cfg(test)]\nmod tests {\n");
    let kept = parts.and_then(|(before, rest)| Some([before, rest.split_once("\n}\n")?.1].join("\n")));
    kept.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has<const N: usize>(roots: &[&str], runs_xtask: bool, files: [&str; N]) -> [bool; N] {
        let members = [
            Member::of("core", "core", &[], &["tools"]),
            Member::of("runtime", "runtime", &["core"], &[]),
            Member::of("sim", "sim", &["runtime"], &["client"]),
            Member::of("client", "sdk/rust", &[], &[]),
            Member::of("tools", "tools", &[], &[]),
            Member::of("kit", "kit", &["runtime"], &[]),
            Member::of("xtask", "xtask", &[], &[]),
        ];
        let sources = [
            ("sim/src/main.rs", r#"#[path = "../../kit/tests/shop/mod.rs"]"#),
            ("kit/tests/shop/prices.rs", r#"include_str!("../../../docs/prices.md")"#),
            (
                "core/src/lib.rs",
                "\n#[cfg(test)]\nmod tests {\n    include_str!(\"../../docs/keys.md\");\n}\n",
            ),
        ];
        let tree = sources.map(|(path, text)| (path.to_owned(), text.to_owned())).into();
        let code = Code::of(&members, &tree, roots, runs_xtask);
        files.map(|file| code.has(file))
    }

    #[test]
    fn a_step_has_its_packages_and_their_dependencies() {
        assert_eq!(has(&["sim"], false, ["sim/tests/a.rs", "core/src/a.rs", "sdk/rust/src/a.rs"]), [true; 3]);
        assert_eq!(has(&["sim"], false, ["kit/src/a.rs", "core/tests/a.rs", "tools/src/a.rs"]), [false; 3]);
    }

    #[test]
    fn manifests_and_files_of_no_package_count_but_pages_charts_and_other_sdks_do_not() {
        assert_eq!(
            has(&["sim"], false, ["Cargo.lock", "kit/Cargo.toml", ".ci/install", "new/file"]),
            [true; 4]
        );
        assert_eq!(has(&["sim"], false, ["README.md", "docs/a.md", "helm/a", "sdk/godot/a"]), [false; 4]);
    }

    #[test]
    fn what_a_compiled_source_names_counts_at_any_distance() {
        let files = ["kit/tests/shop/prices.rs", "docs/prices.md", "docs/keys.md"];
        assert_eq!(has(&["sim"], false, files), [true, true, false]);
        assert_eq!(has(&["core"], false, files), [false, false, true]);
    }

    #[test]
    fn xtask_counts_where_the_command_runs_it() {
        let has_xtask = |runs_xtask| has(&["sim"], runs_xtask, ["xtask/src/sim.rs"])[0];
        assert_eq!([true, false].map(has_xtask), [true, false]);
    }

    #[test]
    fn without_a_package_or_with_an_unknown_one_every_file_counts() {
        assert_eq!(
            [has(&[], false, ["docs/a.md"]), has(&["sim", "gone"], false, ["docs/a.md"])],
            [[true]; 2]
        );
    }
}
