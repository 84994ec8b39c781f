//! Rules are traced: every rule in proof/guarantees.md cites a test that exists, or says that it is open. Also
//! resolves such citations for the other pages. The promises' own table is made by `shown`.

use super::{
    Finding, Tree,
    source::{Source, is_test_path},
};

/// The page of the rules, and of the tests of each promise. The links that `shown` writes need it one folder deep.
pub const PAGE: &str = "proof/guarantees.md";

/// The rules of ownership, commits, history, the network, the archive, waiting, indexes and the edge.
fn ids() -> impl Iterator<Item = String> {
    let rules = |letter, last| (1..=last).map(move |number| format!("{letter}{number}"));
    rules('R', 34)
        .chain(rules('T', 17))
        .chain(rules('H', 7))
        .chain(rules('N', 7))
        .chain(rules('A', 5))
        .chain(rules('W', 14))
        .chain(rules('K', 5))
        .chain(rules('E', 32))
        .chain(rules('S', 5))
}

/// Checks the page against the tests in the tree.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let Some(page) = tree.get(PAGE) else {
        return vec![Finding::new(PAGE, "is missing")];
    };
    let mut found = Vec::new();
    for id in ids() {
        match row(page, &id) {
            None => found.push(Finding::new(PAGE, format!("has no row for {id}"))),
            Some((line, cells)) => proof(tree, &id, line, &cells, &mut found),
        }
    }
    found
}

fn proof(tree: &Tree, id: &str, line: usize, cells: &[&str], found: &mut Vec<Finding>) {
    let shown = cells.last().copied().unwrap_or_default();
    let cited: Vec<&str> = quoted(shown).filter(|word| word.contains("::")).collect();
    for test in &cited {
        if !test_exists(tree, test) {
            found.push(Finding::line(PAGE, line, format!("{id} cites {test}, which is not a test here")));
        }
    }
    let is_open = shown.strip_prefix("open: ").is_some_and(|why| why.len() >= 8);
    if cited.is_empty() && !is_open {
        found.push(Finding::line(
            PAGE,
            line,
            format!("{id} cites no test; cite one, or write `open: ` and what is missing"),
        ));
    }
}

/// The table row whose first cell is `id`: its line number and cells.
pub fn row<'a>(page: &'a str, id: &str) -> Option<(usize, Vec<&'a str>)> {
    page.lines().enumerate().find_map(|(number, line)| {
        let inner = line.trim().strip_prefix('|')?.strip_suffix('|')?;
        let cells: Vec<&str> = inner.split('|').map(str::trim).collect();
        (cells.first()?.trim_matches(['*', '`']) == id).then_some((number + 1, cells))
    })
}

/// The words in backquotes.
pub fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Whether `crate::path::test_name` is a test function: one of that name, in the crate's folder, in a
/// file that the path names or that has a module of that name.
pub fn test_exists(tree: &Tree, cited: &str) -> bool {
    let parts: Vec<&str> = cited.split("::").collect();
    let [krate, modules @ .., name] = parts.as_slice() else {
        return false;
    };
    tree.iter().filter(|(path, text)| path.ends_with(".rs") && text.contains(name)).any(|(path, text)| {
        let known = |module: &&str| {
            let in_path = path.trim_end_matches(".rs").split('/').any(|part| part == *module);
            in_path || text.contains(&format!("mod {module} "))
        };
        crate_of(tree, path).as_deref() == Some(krate)
            && modules.iter().all(known)
            && tests_in(path, text).any(|test| test == *name)
    })
}

/// The crate that a file belongs to, by the nearest manifest above it.
fn crate_of(tree: &Tree, path: &str) -> Option<String> {
    let manifest =
        path.rmatch_indices('/').find_map(|(at, _)| tree.get(&format!("{}/Cargo.toml", &path[..at])))?;
    let name = manifest.lines().find_map(|line| line.strip_prefix("name = "))?;
    Some(name.trim_matches('"').replace('-', "_"))
}

/// Names of the test functions in a file.
fn tests_in(path: &str, text: &str) -> impl Iterator<Item = String> {
    let source = Source::read(path, text, is_test_path(path));
    let mut marked = false;
    let mut names = Vec::new();
    for code in &source.code {
        marked |= code.contains("#[test]") || code.contains("::test]") || code.contains("::test(");
        if let Some((_, rest)) = code.split_once("fn ") {
            if marked {
                names.push(rest.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect());
            }
            marked = false;
        }
    }
    names.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(shown: &str) -> String {
        ids().map(|id| format!("| {id} | words | {shown} |\n")).collect()
    }

    fn tree(page: String) -> Tree {
        let test = "//! Doc.\n#[cfg(test)]\nmod tests {\n    #[test]\n    fn r1_holds() {}\n    fn no_test() {}\n}\n";
        Tree::from([
            (PAGE.to_owned(), page),
            ("raft-meta/Cargo.toml".to_owned(), "name = \"millet-raft-meta\"".to_owned()),
            ("raft-meta/src/meta/lease.rs".to_owned(), test.to_owned()),
        ])
    }

    #[test]
    fn a_page_that_cites_real_tests_passes() {
        assert_eq!(check(&tree(page("`millet_raft_meta::meta::lease::tests::r1_holds`"))), []);
        assert_eq!(check(&tree(page("open: the simulator is not there yet"))), []);
    }

    #[test]
    fn a_rule_without_a_row_or_a_test_is_found() {
        let whole = page("open: the simulator is not there yet");
        let without = whole.lines().filter(|line| !line.starts_with("| R5 ")).collect::<Vec<_>>().join("\n");
        assert!(check(&tree(without))[0].to_string().contains("no row for R5"));
        assert_eq!(check(&tree(page("surely"))).len(), ids().count());
        assert_eq!(check(&tree(page("open: "))).len(), ids().count());
    }

    #[test]
    fn a_citation_must_be_a_test_in_the_place_it_names() {
        let tree = tree(String::new());
        assert!(test_exists(&tree, "millet_raft_meta::meta::lease::tests::r1_holds"));
        assert!(!test_exists(&tree, "millet_raft_meta::meta::lease::tests::r2_holds"));
        assert!(!test_exists(&tree, "millet_raft_meta::meta::lease::tests::no_test"));
        assert!(!test_exists(&tree, "millet_raft_meta::log::tests::r1_holds"));
        assert!(!test_exists(&tree, "millet_runtime::meta::lease::tests::r1_holds"));
    }

    #[test]
    fn an_open_row_may_cite_what_is_there_but_nothing_that_is_not() {
        assert_eq!(
            check(&tree(page("open: only `millet_raft_meta::lease::gone` so far"))).len(),
            ids().count()
        );
    }
}
