//! Who may import whom: checks normal and build dependencies against the table of crates in contributing/crates.md.
//! A row may also name a module, such as `ports/src/peer`. Its walls are checked against the paths that code names.
//! Dev-dependencies are free: tests may look from anywhere.

use std::collections::BTreeSet;

use super::{
    Finding, Tree,
    circles::{module_of, written_paths},
    promises::quoted,
    source::{Source, is_test_path, test_files, within},
};
use crate::workspace::Member;

const PAGE: &str = "contributing/crates.md";
const HEAD: &str = "| crate or module (folder) | holds | may import | must never know |";

/// A row of the table. Only words in backquotes count.
struct Row<'a> {
    folders: Vec<&'a str>,
    /// Folders of this workspace.
    may_import: Vec<&'a str>,
    /// "all above": also the folders of every earlier row.
    may_import_above: bool,
    /// Outside crates.
    banned: Vec<&'a str>,
}

fn rows(page: &str) -> Vec<Row<'_>> {
    let lines =
        page.lines().skip_while(|line| *line != HEAD).skip(2).take_while(|line| line.starts_with('|'));
    let rows = lines.filter_map(|line| {
        let ["", folders, _, imports, banned, ""] = line.split('|').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(Row {
            folders: quoted(folders).collect(),
            may_import: quoted(imports).collect(),
            may_import_above: imports.contains("all above"),
            banned: quoted(banned).collect(),
        })
    });
    rows.collect()
}

/// Whether `folder` is in the list; `a/*` stands for every folder in `a`.
fn names(list: &[&str], folder: &str) -> bool {
    list.iter()
        .any(|name| name.strip_suffix('*').map_or(*name == folder, |parent| folder.starts_with(parent)))
}

/// The row of exactly this folder.
fn row_of(rows: &[Row], folder: &str) -> Option<usize> {
    rows.iter().position(|row| names(&row.folders, folder))
}

/// The folders that the row `at` may import.
fn allowed<'a>(rows: &[Row<'a>], at: usize) -> Vec<&'a str> {
    let above = rows[..at].iter().filter(|_| rows[at].may_import_above).flat_map(|row| &row.folders);
    rows[at].may_import.iter().chain(above).copied().collect()
}

/// Checks every package and every module against its row.
pub fn check(tree: &Tree, members: &[Member]) -> Vec<Finding> {
    let rows = rows(tree.get(PAGE).map_or("", String::as_str));
    let mut found: Vec<_> = members.iter().flat_map(|member| package(&rows, members, member)).collect();
    let tests = test_files(tree);
    let is_product = |path: &String| path.ends_with(".rs") && !is_test_path(path) && !tests.contains(path);
    for (path, text) in tree.iter().filter(|(path, _)| is_product(path)) {
        found.extend(file(&rows, members, path, text).into_iter().map(|says| Finding::new(path, says)));
    }
    found
}

/// A package may depend on another if its row names that, or one of its modules.
fn package(rows: &[Row], members: &[Member], member: &Member) -> Vec<Finding> {
    let Some(at) = row_of(rows, &member.folder) else {
        let says = format!("is not in the table of crates; add a row for `{}` to {PAGE}", member.folder);
        return vec![Finding::new(&member.name, says)];
    };
    let allowed = allowed(rows, at);
    let is_allowed = |folder: &str| {
        names(&allowed, folder) || allowed.iter().any(|module| within(module, &format!("{folder}/src")))
    };
    let mut found = Vec::new();
    for import in &member.imports {
        if members.iter().any(|other| other.name == *import && !is_allowed(&other.folder)) {
            found.push(format!("imports {import}, which its row in {PAGE} does not allow"));
        }
        if rows[at].banned.contains(&import.as_str()) {
            found.push(format!("depends on {import}, which it must never know; see {PAGE}"));
        }
    }
    found.into_iter().map(|says| Finding::new(&member.name, says)).collect()
}

/// What one source file names against the row of its module, or else of its package.
fn file(rows: &[Row], members: &[Member], path: &str, text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let Some(module) = module_of(path) else { return found };
    let home = module[0].trim_end_matches("/src");
    let own = module[..module.len().min(2)].join("/");
    let Some(at) = row_of(rows, &own).or_else(|| row_of(rows, home)) else { return found };
    let allowed = allowed(rows, at);
    // A local module may have the name of a package, so only the dependencies count.
    let imports = members.iter().find(|member| member.folder == home).map_or(&[][..], |it| &it.imports);
    let others: Vec<_> = members.iter().filter(|member| imports.contains(&member.name)).collect();
    let source = Source::read(path, text, false);
    let code: Vec<&str> = source.product_lines().map(|(_, line)| line).collect();
    for named in written_paths(&code.join("\n")) {
        if rows[at].banned.iter().any(|banned| banned.replace('-', "_") == named[0]) {
            found.insert(format!("names {}, which it must never know; see {PAGE}", named[0]));
        }
        let ups = named.iter().take_while(|part| *part == "super").count();
        let other = others.iter().find(|member| member.name.replace('-', "_") == named[0]);
        let (package, top) = match other {
            Some(other) => (other.folder.as_str(), named.get(1)),
            None if named[0] == "crate" => (home, named.get(1)),
            None if ups > 0 && ups + 1 >= module.len() => (home, named.get(ups)),
            None => continue,
        };
        let inner = top.map(|top| format!("{package}/src/{top}"));
        let folder = inner.as_deref().filter(|inner| row_of(rows, inner).is_some()).unwrap_or(package);
        let is_whole = package != home && names(&allowed, package);
        if folder != own && folder != home && !is_whole && !names(&allowed, folder) {
            found.insert(format!("imports `{folder}`, which its row in {PAGE} does not allow"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "|---|---|---|---|
| `core` | ids | – | `tokio` |
| `meta`, `runtime` | `x` | `core` | – |
| `server` | the facade | all above | – |
| `ctl` | the tool | `core` | – |
| `ports` | listeners | `core`, `meta` | – |
| `ports/src/grpc` | guards | `core` | `openraft` |
| `ports/src/peer` | calls | `ports/src/grpc` | – |
| `admin` | a service | `ports/src/grpc` | – |
";

    fn says(folder: &str, import: &str) -> Vec<String> {
        let others =
            ["core", "meta", "runtime", "server", "ctl"].map(|name| Member::of(name, name, &[], &[]));
        let members: Vec<_> =
            others.into_iter().chain([Member::of("new", folder, &[import], &["ctl"])]).collect();
        let tree = Tree::from([(PAGE.to_owned(), format!("{HEAD}\n{ROWS}"))]);
        check(&tree, &members).iter().map(Finding::to_string).collect()
    }

    #[test]
    fn an_import_outside_the_table_is_found() {
        assert_eq!(says("runtime", "core"), [""; 0]);
        assert!(says("runtime", "meta")[0].starts_with("new: imports meta"));
    }

    #[test]
    fn all_above_allows_earlier_rows_only() {
        assert_eq!(says("server", "meta"), [""; 0]);
        assert_eq!(says("server", "ctl").len(), 1);
    }

    #[test]
    fn what_a_crate_must_never_know_is_found() {
        assert!(says("core", "tokio")[0].contains("must never know"));
    }

    /// What is said about one file with this code.
    fn says_of(path: &str, code: &str) -> Vec<String> {
        let members = [("core", &[][..]), ("meta", &[]), ("ports", &["meta"]), ("admin", &["ports"])]
            .map(|(name, imports)| Member::of(name, name, imports, &[]));
        let tree = Tree::from([(PAGE.to_owned(), format!("{HEAD}\n{ROWS}")), (path.into(), code.into())]);
        check(&tree, &members).iter().map(Finding::to_string).collect()
    }

    #[test]
    fn a_wall_between_the_modules_of_one_crate_is_checked() {
        assert_eq!(says_of("ports/src/peer/a.rs", "use crate::{grpc::A, peer::B, Shared};"), [""; 0]);
        for code in ["use crate::{grpc::A, peer::B};", "fn f() { super::super::peer::g() }"] {
            assert!(says_of("ports/src/grpc/a.rs", code)[0].contains("imports `ports/src/peer`"), "{code}");
        }
        assert_eq!(
            says_of("ports/src/grpc/a.rs", "#[cfg(test)]\nmod tests { use crate::peer::B; }"),
            [""; 0]
        );
    }

    #[test]
    fn a_module_may_use_less_than_its_crate() {
        assert!(says_of("ports/src/grpc/mod.rs", "use meta::A;")[0].contains("imports `meta`"));
        assert!(says_of("ports/src/grpc/mod.rs", "use openraft::A;")[0].contains("must never know"));
    }

    #[test]
    fn a_row_may_allow_one_module_of_another_crate() {
        assert_eq!(says_of("admin/src/lib.rs", "use ports::grpc::A;"), [""; 0]);
        assert!(says_of("admin/src/lib.rs", "use ports::peer::A;")[0].contains("imports `ports/src/peer`"));
    }

    #[test]
    fn a_crate_without_a_row_is_found() {
        assert!(says("extras", "core")[0].contains("not in the table"));
    }
}
