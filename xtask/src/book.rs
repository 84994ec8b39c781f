//! `cargo xtask book`: builds the manual with mdBook, and checks every link and anchor of the result.
//!
//! Pages link to files outside `docs`, so the book is built from a copy that has those too: other pages as chapters,
//! source files and folders as plain text. Links to other sites are not checked.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};

use crate::{
    cargo,
    tidy::{Tree, read_tree},
};

const CONTENTS: &str = "docs/SUMMARY.md";
/// Where `.ci/install` puts mdBook.
const INSTALLED: &str = "target/mdbook/bin/mdbook";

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
    fs::copy(root.join("docs/book.toml"), dir.join("book.toml")).context("docs/book.toml")?;

    let mdbook = if root.join(INSTALLED).exists() { root.join(INSTALLED) } else { "mdbook".into() };
    let status = Command::new(mdbook).arg("build").arg(&dir).status();
    ensure!(status.context("cannot run mdbook; .ci/install installs it")?.success(), "mdbook has failed");

    let html = dir.join("html");
    let broken = broken_links(&read_tree(&html, &html)?);
    for link in &broken {
        eprintln!("book: {link}");
    }
    println!("book: {}, {} broken links", html.join("index.html").display(), broken.len());
    Ok(broken.is_empty())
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
        for link in between(text, "](", ')') {
            let Some((path, _)) = resolve(&page, link).filter(|(path, _)| !is_picture(path)) else {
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

/// The links and pictures of the built pages whose file or anchor is missing.
fn broken_links(built: &Tree) -> Vec<String> {
    let mut broken = Vec::new();
    for (page, html) in built.iter().filter(|(path, _)| path.ends_with(".html")) {
        for tag in between(html, "<", '>') {
            for link in between(tag, " href=\"", '"').chain(between(tag, " src=\"", '"')) {
                let Some((path, anchor)) = resolve(page, link) else { continue };
                let id = format!(" id=\"{anchor}\"");
                if !built.get(&path).is_some_and(|text| anchor.is_empty() || text.contains(&id)) {
                    broken.push(format!("{page} links to {link}, which is not in the book"));
                }
            }
        }
    }
    broken
}

fn between<'a>(text: &'a str, start: &'a str, end: char) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1).filter_map(move |rest| rest.split(end).next())
}

/// The path from the root and the anchor that a link of `page` names; `None` for another site.
fn resolve<'a>(page: &str, link: &'a str) -> Option<(String, &'a str)> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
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
    Some((parts.join("/"), anchor))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(files: &[(&str, &str)]) -> Tree {
        files.iter().map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
    }

    #[test]
    fn a_missing_file_or_anchor_is_a_broken_link() {
        let broken = |link: &str| {
            let page = format!("<a id=\"own\" href=\"{link}\">");
            broken_links(&tree(&[("docs/a.html", page.as_str()), ("b.html", "<h1 id=\"top\">")])).len()
        };
        assert_eq!(["#own", "../b.html", "../b.html#top", "https://example.org"].map(broken), [0; 4]);
        assert_eq!(["#top", "b.html", "../b.html#own", "../../b.html"].map(broken), [1; 4]);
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
    fn a_page_that_the_contents_leave_out_is_refused() {
        let refused = sources(&tree(&[(CONTENTS, "# Contents\n"), ("docs/a.md", "")])).unwrap_err();
        assert!(refused.to_string().starts_with("docs/a.md is not in the book"));
    }
}
