//! The table of the tests that show each promise, made from the tests themselves: a test says `/// Shows G1a, C2.` in
//! the line before its attribute. The table's last column is written by hand, and kept.

use super::{
    Finding, Tree,
    promises::{PAGE, row},
};

/// Every clause of a promise.
const CLAUSES: &[&str] = &[
    "G1a", "G1b", "G1c", "G1d", "G2a", "G2b", "G2c", "G2d", "G3a", "G3b", "G3c", "G4a", "G4b", "G4c", "G4d",
    "G5a", "G5b", "G5c", "G6", "G7", "G8", "G9", "G10", "G11", "G12", "G13", "G14", "G15", "G16", "G17",
    "C1", "C2", "C3", "C4", "C5", "C6", "C7",
];
const HEAD: &str = "| promise | tests | besides |\n|---|---|---|\n";
const MARK: &str = "/// Shows ";

/// A test that says that it shows a clause.
struct Mark<'a> {
    clause: &'a str,
    path: &'a str,
    line: usize,
    /// `None`: what follows the mark is no test.
    test: Option<&'a str>,
}

fn marks(tree: &Tree) -> Vec<Mark<'_>> {
    let mut marks = Vec::new();
    for (path, text) in tree.iter().filter(|(path, _)| path.ends_with(".rs")) {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for (at, line) in lines.iter().enumerate() {
            let clauses = line.strip_prefix(MARK).and_then(|rest| rest.strip_suffix('.'));
            let Some(clauses) = clauses.filter(|clauses| is_clause_like(clauses)) else { continue };
            let test = test_at(&lines[at + 1..]);
            marks.extend(clauses.split(", ").map(|clause| Mark { clause, path, line: at + 1, test }));
        }
    }
    marks
}

/// Other comments may begin with the same word.
fn is_clause_like(text: &str) -> bool {
    matches!(text.as_bytes(), [b'G' | b'C', b'0'..=b'9', ..])
}

/// The name of the test that these lines begin with.
fn test_at<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let attributes = lines.iter().take_while(|line| line.starts_with("#[")).count();
    let is_test = lines[..attributes].iter().any(|line| line.contains("test]") || line.contains("::test("));
    let (_, rest) = lines.get(attributes).filter(|_| is_test)?.split_once("fn ")?;
    rest.split('(').next()
}

/// What is written by hand in a clause's row.
fn besides<'a>(page: &'a str, clause: &str) -> &'a str {
    row(page, clause).and_then(|(_, cells)| cells.get(2).copied()).unwrap_or_default()
}

/// The page with today's table; `None` if it has no place for one.
pub fn page(tree: &Tree) -> Option<String> {
    let page = tree.get(PAGE)?;
    let (before, rest) = page.split_once(HEAD)?;
    let after = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|'));
    let marks = marks(tree);
    let rows = CLAUSES.iter().map(|&clause| {
        let marks = marks.iter().filter(|mark| mark.clause == clause);
        let tests: Vec<_> =
            marks.filter_map(|mark| Some(format!("[{}](../{})", mark.test?, mark.path))).collect();
        format!("| {clause} | {} | {} |\n", tests.join(", "), besides(page, clause))
    });
    Some([before, HEAD, &rows.collect::<String>(), &after.collect::<String>()].concat())
}

/// Every mark stands at a test, every clause has a test or is open, and the table is today's.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let Some(wanted) = page(tree) else {
        return vec![Finding::new(PAGE, format!("has no table that begins with {HEAD:?}"))];
    };
    let marks = marks(tree);
    let wrong = marks.iter().filter(|mark| mark.test.is_none() || !CLAUSES.contains(&mark.clause));
    let says = |clause| format!("{clause} must be a clause of {PAGE}, and a test must follow");
    let mut found: Vec<_> =
        wrong.map(|mark| Finding::line(mark.path, mark.line, says(mark.clause))).collect();
    for clause in CLAUSES {
        if !marks.iter().any(|mark| mark.clause == *clause) && !besides(&wanted, clause).starts_with("open: ")
        {
            let says = format!("no test shows {clause}; mark one, or write `open: ` and what is missing");
            found.push(Finding::new(PAGE, says));
        }
    }
    if tree.get(PAGE) != Some(&wanted) {
        found.push(Finding::new(PAGE, "its table of tests is out of date; run `cargo xtask tidy --save`"));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All clauses but G1a are open.
    fn tree(source: &str) -> Tree {
        let rows: String = CLAUSES[1..].iter().map(|id| format!("| {id} |  | open: not built |\n")).collect();
        let page = format!("# A\n{HEAD}| G1a |  | the demo |\n{rows}\nMore.\n");
        Tree::from([(PAGE.to_owned(), page), ("core/tests/a.rs".to_owned(), source.to_owned())])
    }

    fn says(tree: &Tree) -> String {
        check(tree).iter().map(Finding::to_string).collect()
    }

    #[test]
    fn a_marked_test_is_in_the_table_once_that_is_saved() {
        let mut tree =
            tree("/// Shows what it can.\n/// Shows G1a, C2.\n#[tokio::test]\nasync fn holds() {}\n");
        assert!(says(&tree).contains("out of date"));
        let saved = page(&tree).unwrap();
        assert!(saved.contains("| G1a | [holds](../core/tests/a.rs) | the demo |\n"), "{saved}");
        assert!(saved.contains("| C2 | [holds]") && saved.ends_with("|\n\nMore.\n"), "{saved}");
        tree.insert(PAGE.to_owned(), saved);
        assert_eq!(check(&tree), []);
    }

    #[test]
    fn a_clause_without_a_test_and_a_mark_without_either_are_found() {
        assert!(says(&tree("")).contains("no test shows G1a"));
        assert!(says(&tree("/// Shows G1a.\nfn helps() {}\n")).contains("a.rs:1: G1a must"));
        assert!(says(&tree("/// Shows G99.\n#[test]\nfn holds() {}\n")).contains("a.rs:1: G99 must"));
    }
}
