//! Import circles: modules of one folder that reach each other through their imports. A subfolder counts as one module,
//! and a name that is re-exported counts for the module that defines it. Tests may import what they like.
//!
//! The circles that exist are listed in `circles.txt`. The list may only get shorter.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Finding, Tree,
    source::{Source, is_test_path, test_files},
};

const LIST: &str = "xtask/src/tidy/circles.txt";
/// Re-exports that are followed in a row.
const HOPS: usize = 8;

/// A module or an item. It begins with the crate's `src` folder.
pub type Path = Vec<String>;
/// What each module of one folder imports of the others.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// The circles in the tree are those in the list.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let list = tree.get(LIST).map_or("", String::as_str);
    let listed: BTreeSet<String> =
        list.lines().filter(|line| !line.starts_with('#')).map(Into::into).collect();
    let found = circles(tree);
    let new = found.difference(&listed).map(|circle| {
        let says = "import each other in a circle; move what they share into a module of its own";
        Finding::new(
            circle,
            format!("{says}. If a listed circle has shrunk to this, change its line in {LIST}"),
        )
    });
    let gone = listed.difference(&found).map(|circle| Finding::new(LIST, format!("has no longer: {circle}")));
    new.chain(gone).collect()
}

/// One line for each circle: its folder, then its modules.
fn circles(tree: &Tree) -> BTreeSet<String> {
    let named = named_paths(tree);
    let mut folders = BTreeMap::<String, Graph>::new();
    for (from, paths) in &named {
        for to in paths.iter().map(|path| home(&named, path.clone())) {
            let shared = from.iter().zip(&to).take_while(|(a, b)| a == b).count();
            // Otherwise one lies within the other.
            if let (Some(one), Some(other)) = (from.get(shared), to.get(shared)) {
                let graph = folders.entry(from[..shared].join("/")).or_default();
                graph.entry(one.clone()).or_default().insert(other.clone());
            }
        }
    }
    let mut circles = BTreeSet::new();
    for (folder, graph) in &folders {
        let reached: BTreeMap<_, _> = graph.keys().map(|from| (from.as_str(), reach(graph, from))).collect();
        for (from, all) in &reached {
            let leads_back = |to: &&str| reached.get(to).is_some_and(|back| back.contains(from));
            let circle: Vec<&str> = all.iter().copied().filter(leads_back).collect();
            if !circle.is_empty() {
                circles.insert(format!("{folder}: {}", circle.join(" ")));
            }
        }
    }
    circles
}

/// What `from` imports, at once or through others.
fn reach<'a>(graph: &'a Graph, from: &'a str) -> BTreeSet<&'a str> {
    let (mut reached, mut next) = (BTreeSet::new(), vec![from]);
    while let Some(module) = next.pop() {
        let imports = graph.get(module).into_iter().flatten().map(String::as_str);
        next.extend(imports.filter(|import| reached.insert(*import)));
    }
    reached
}

/// The module that defines what `path` names.
fn home(named: &BTreeMap<Path, Vec<Path>>, mut path: Path) -> Path {
    let depth = |path: &Path| (1..=path.len()).rfind(|n| named.contains_key(&path[..*n])).unwrap_or(0);
    for _ in 0..HOPS {
        let (module, item) = path.split_at(depth(&path));
        let mut imports = named.get(module).into_iter().flatten();
        match imports.find(|import| import.last() == item.first() && **import != path) {
            Some(import) => path = import.clone(),
            None => break,
        }
    }
    path[..depth(&path)].to_vec()
}

/// For each module outside tests, the paths within its crate that its code names.
fn named_paths(tree: &Tree) -> BTreeMap<Path, Vec<Path>> {
    let files = || tree.iter().filter(|(file, _)| file.ends_with(".rs") && !is_test_path(file));
    let tests = test_files(tree);
    let modules: Vec<_> = files()
        .filter(|(file, _)| !tests.contains(*file))
        .filter_map(|(file, text)| Some((module_of(file)?, Source::read(file, text, false))))
        .collect();
    let known: BTreeSet<&Path> = modules.iter().map(|(module, _)| module).collect();
    let mut named = BTreeMap::<Path, Vec<Path>>::new();
    for (module, source) in &modules {
        let code: Vec<&str> = source.product_lines().map(|(_, line)| line).collect();
        let paths = written_paths(&code.join("\n")).into_iter();
        named
            .entry(module.clone())
            .or_default()
            .extend(paths.filter_map(|path| absolute(module, &path, &known)));
    }
    named
}

/// The module that a source file holds.
pub fn module_of(file: &str) -> Option<Path> {
    let (krate, inner) = file.strip_suffix(".rs")?.split_once("/src/")?;
    let parts = inner.split('/').filter(|part| !matches!(*part, "lib" | "main" | "mod"));
    Some([format!("{krate}/src")].into_iter().chain(parts.map(Into::into)).collect())
}

/// `None`: the path leads out of the crate.
fn absolute(module: &[String], path: &[String], known: &BTreeSet<&Path>) -> Option<Path> {
    let ups = path.iter().take_while(|part| *part == "super").count();
    match path.first()?.as_str() {
        "crate" => Some([&module[..1], &path[1..]].concat()),
        "self" => Some([module, &path[1..]].concat()),
        "super" => Some([&module[..module.len().saturating_sub(ups).max(1)], &path[ups..]].concat()),
        _ => known.contains(&[module, &path[..1]].concat()).then(|| [module, path].concat()),
    }
}

/// Every path of two parts or more in the code, with `a::{b, c}` written out.
pub fn written_paths(code: &str) -> Vec<Path> {
    let mut paths = Vec::new();
    // For each open brace, what the paths within it begin with.
    let mut prefixes = vec![Path::new()];
    let mut path = Path::new();
    let mut goes_on = false;
    for piece in code.replace("::", "§").split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
        let mut word = piece.chars();
        let end = word.next_back();
        if !word.as_str().is_empty() {
            if !goes_on {
                path = prefixes.last().cloned().unwrap_or_default();
            }
            path.push(word.as_str().to_owned());
            goes_on = false;
        }
        match end {
            Some('§') => goes_on = true,
            Some('{') if goes_on => prefixes.push(std::mem::take(&mut path)),
            Some('{') => prefixes.push(Path::new()),
            Some('}') => drop(prefixes.pop()),
            _ => {}
        }
        if end != Some('§') {
            paths.extend(Some(std::mem::take(&mut path)).filter(|path| path.len() > 1));
            goes_on = false;
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(files: &[(&str, &str)]) -> Tree {
        files.iter().map(|(file, text)| (format!("a/src/{file}.rs"), format!("{text}\n"))).collect()
    }

    fn found(files: &[(&str, &str)]) -> Vec<String> {
        circles(&tree(files)).into_iter().collect()
    }

    #[test]
    fn a_circle_is_found_through_groups_folders_and_re_exports() {
        let files = [
            ("lib", "pub use one::One;"),
            ("one", "use crate::{two::{deep::Two, More}, leaf::Leaf};"),
            ("two/mod", ""),
            ("two/deep", "fn f() { super::super::three::g() }"),
            ("three", "use crate::One;"),
            ("leaf", "use std::one::One;"),
        ];
        assert_eq!(found(&files), ["a/src: one three two"]);
        assert!(found(&files[1..]).is_empty(), "without the re-export, nothing leads back");
    }

    #[test]
    fn tests_comments_and_a_folders_own_module_make_no_circle() {
        let back = "// crate::one::One\n#[cfg(test)]\nmod tests { use crate::one::One; }";
        let files =
            [("one/mod", "use crate::two::T; use part::P;"), ("one/part", "use super::One;"), ("two", back)];
        assert!(found(&files).is_empty());
    }

    #[test]
    fn the_list_must_have_exactly_the_circles_that_exist() {
        let mut tree = tree(&[("one", "use crate::two::T;"), ("two", "use super::one::O;")]);
        assert!(check(&tree)[0].to_string().starts_with("a/src: one two: import each other"));
        tree.insert(LIST.into(), "# Known.\na/src: one two\n".into());
        assert_eq!(check(&tree), []);
        tree.remove("a/src/two.rs");
        assert!(check(&tree)[0].to_string().contains("has no longer: a/src: one two"));
    }
}
