//! `cargo xtask book`: builds the manual with mdBook, and has lychee check every link and anchor of the result.
//!
//! Pages link to files outside `docs`, so the book is built from a copy that has those too: other pages as chapters,
//! source files and folders as plain text. Links to other sites are not checked.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use millet_process::succeeds;

use crate::{
    cargo,
    tidy::{Tree, read_tree},
};

const CONTENTS: &str = "docs/SUMMARY.md";
/// The book's settings and theme, each with the place where mdBook looks for it.
const SETTINGS: [(&str, &str); 3] = [
    ("docs/book.toml", "book.toml"),
    ("docs/theme/millet.css", "docs/theme/millet.css"),
    ("admin/page/icon.svg", "theme/favicon.svg"),
];

/// Builds the book, and prints its broken links; true if it has none.
pub fn run(root: &Path) -> Result<bool> {
    let (tree, dir) = (read_tree(root, root)?, cargo::target(root).join("book"));
    let _from_before = fs::remove_dir_all(&dir);
    for (path, text) in sources(&tree)? {
        write(&dir.join("src").join(path), text.as_bytes())?;
    }
    for path in tree.keys().filter(|path| is_picture(path)) {
        write(&dir.join("src").join(path), &fs::read(root.join(path))?)?;
    }
    for (from, to) in SETTINGS {
        write(&dir.join(to), &fs::read(root.join(from)).context(from)?)?;
    }

    let built = succeeds(tool(root, "mdbook").arg("build").arg(&dir));
    ensure!(built.context("cannot run mdbook; .ci/install installs it")?, "mdbook has failed");

    let html = dir.join("html");
    println!("book: {}", html.join("index.html").display());
    succeeds(&mut lychee(root, &html))
        .context("cannot run lychee to check the links; .ci/install installs it")
}

/// The program that `.ci/install` has installed, or else the one on the `PATH`.
fn tool(root: &Path, name: &str) -> Command {
    let installed = root.join(format!("target/{name}/bin/{name}"));
    Command::new(if installed.exists() { installed } else { name.into() })
}

/// The command that fails if a built page links to a missing file or anchor.
fn lychee(root: &Path, html: &Path) -> Command {
    let mut lychee = tool(root, "lychee");
    lychee.arg("--config").arg(root.join("docs/lychee.toml")).arg(html);
    lychee
}

fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    fs::create_dir_all(path.parent().context("a file without a folder")?)?;
    fs::write(path, bytes).with_context(|| path.display().to_string())
}

fn is_picture(path: &str) -> bool {
    path.ends_with(".png") || path.ends_with(".svg")
}

/// The texts that mdBook reads: all that links reach from the README and the contents, and a summary of the pages.
fn sources(tree: &Tree) -> Result<Tree> {
    let contents = tree.get(CONTENTS).context(CONTENTS)?;
    let parts = contents.split_once('\n').unwrap_or_default().1.replace("](", "](docs/");
    let mut summary = format!("[Millet](README.md)\n[Contents]({CONTENTS})\n{parts}\n# Repository\n\n");
    for page in tree.keys().filter(|path| path.starts_with("docs/") && path.ends_with(".md")) {
        ensure!(summary.contains(&format!("]({page})")), "{page} is not in the book; add it to {CONTENTS}");
    }

    let (mut found, mut waiting) = (Tree::new(), vec!["README.md".to_owned(), CONTENTS.to_owned()]);
    while let Some(page) = waiting.pop() {
        let Some(text) = tree.get(&page).filter(|_| !found.contains_key(&page)) else { continue };
        let mut copy = text.clone();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            let Some(path) = resolve(&page, link).filter(|path| !is_picture(path)) else {
                continue;
            };
            if path.ends_with(".md") {
                waiting.push(path);
            } else if let Some(plain) = plain_text(tree, &path) {
                let up = "../".repeat(page.matches('/').count());
                copy = copy.replace(&format!("]({link})"), &format!("]({up}{path}.txt)"));
                // The byte order mark tells a browser the encoding.
                found.insert(format!("{path}.txt"), format!("{}{plain}", '\u{feff}'));
            }
        }
        for file in text.split("{{#include ").skip(1).filter_map(|rest| rest.split("}}").next()) {
            // mdBook succeeds without the file, and GitHub shows only the link.
            let source = resolve(&page, file).and_then(|path| tree.get_key_value(&path));
            let (path, code) =
                source.with_context(|| format!("{page} includes {file}, which is not here"))?;
            ensure!(text.contains(&format!("]({file})")), "{page} includes {file}; also link to it");
            found.insert(path.clone(), code.trim_end().to_owned());
        }
        found.insert(page, copy);
    }
    let is_extra =
        |path: &&String| path.ends_with(".md") && !path.starts_with("docs/") && *path != "README.md";
    summary.extend(found.keys().filter(is_extra).map(|page| format!("- [{page}]({page})\n")));
    found.insert("SUMMARY.md".to_owned(), summary);
    Ok(found)
}

/// A file's text, or the texts of all files in a folder.
fn plain_text(tree: &Tree, path: &str) -> Option<String> {
    let folder = format!("{path}/");
    let files = tree.iter().filter(|(file, _)| *file == path || file.starts_with(&folder));
    let texts: Vec<_> = files.map(|(file, text)| format!("==> {file} <==\n\n{text}")).collect();
    (!texts.is_empty()).then(|| texts.join("\n"))
}

/// The path from the root that a link of `page` names; `None` for another site.
fn resolve(page: &str, link: &str) -> Option<String> {
    let file = link.split_once('#').map_or(link, |(file, _)| file);
    if file.contains(':') {
        return None;
    }
    let mut parts: Vec<_> = page.split('/').collect();
    if !file.is_empty() {
        parts.pop();
    }
    for part in file.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." && parts.last().is_some_and(|last| *last != "..") {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use millet_process::said;

    use super::*;

    fn tree(files: &[(&str, &str)]) -> Tree {
        files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
    }

    #[test]
    fn a_missing_file_or_anchor_is_a_broken_link() {
        let root = crate::root();
        if said(tool(&root, "lychee").arg("--version")).is_err() {
            return assert!(crate::apart::skipped("the test of the book's links", "lychee"));
        }
        let dir = std::env::temp_dir().join(format!("millet-book-{}", std::process::id()));
        let html = dir.join("book/html");
        write(&html.join("b.html"), b"<h1 id=\"other\">").unwrap();
        write(&html.join("../outside.html"), b"").unwrap();
        write(&dir.join(".ignore"), b"*.html").unwrap();
        let passes = |tag: &str| {
            write(&html.join("docs/a.html"), format!("<h1 id=\"own\">{tag}").as_bytes()).unwrap();
            said(&mut lychee(&root, &html)).is_ok()
        };
        let leads = |link| passes(&format!("<a href=\"{link}\">"));
        assert_eq!(["#own", "../b.html", "../b.html#other", "https://example.org"].map(leads), [true; 4]);
        assert_eq!(
            ["#other", "b.html", "../b.html#own", "../docs", "../../outside.html"].map(leads),
            [false; 5]
        );
        assert_eq!(["<img src=\"a.png\">", "<script src=\"a.js\"></script>"].map(passes), [false; 2]);
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn what_a_page_links_to_outside_the_manual_is_in_the_book() {
        let files = [
            (CONTENTS, "# Contents\n- [A](a.md)\n"),
            ("docs/a.md", "[rules](../RULES.md#top)"),
            ("RULES.md", "[code](kit/src/)"),
            ("kit/src/lib.rs", "mod rank;"),
        ];
        let found = sources(&tree(&files)).unwrap();
        assert!(found["SUMMARY.md"].ends_with("- [RULES.md](RULES.md)\n"));
        assert_eq!(found["RULES.md"], "[code](kit/src.txt)");
        assert!(found["kit/src.txt"].ends_with("mod rank;"));
    }

    #[test]
    fn an_included_file_must_be_there_and_linked() {
        let with =
            |page| sources(&tree(&[(CONTENTS, "#\n[A](a.md)"), ("docs/a.md", page), ("a.rs", "code\n")]));
        assert_eq!(with("[a](../a.rs) {{#include ../a.rs}}").unwrap()["a.rs"], "code");
        assert!(with("{{#include ../a.rs}}").unwrap_err().to_string().ends_with("also link to it"));
        assert!(with("{{#include ../b.rs}}").unwrap_err().to_string().ends_with("is not here"));
    }

    #[test]
    fn a_page_that_the_contents_leave_out_is_refused() {
        let refused = sources(&tree(&[(CONTENTS, "# Contents\n"), ("docs/a.md", "")])).unwrap_err();
        assert!(refused.to_string().starts_with("docs/a.md is not in the book"));
    }
}
