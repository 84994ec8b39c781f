//! `cargo xtask paths`: no public path of `millet` is lost. It compares the pages that `cargo doc` has written with a saved
//! list, which only grows. Signatures are not compared: the programs in `testkit/released` show those.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context, Result};

use crate::cargo;

const SAVED: &str = "testkit/released/paths.txt";
/// The folders of rustdoc's pages, and the paths under which programs name them.
const CRATES: [(&str, &str); 4] = [
    ("millet", "millet"),
    ("millet_core", "millet::core"),
    ("millet_edge", "millet::edge"),
    ("millet_runtime", "millet::rt::runtime"),
];
/// rustdoc writes pages below the `#[doc(hidden)]` module `commit` too. These parts of it serve only Millet's own crates.
const HIDDEN: [&str; 3] = ["::commit::rules", "::commit::fields", "::commit::sweeps"];
/// How the anchors of an item's own parts begin.
const PARTS: [&str; 7] = [
    "method.",
    "tymethod.",
    "variant.",
    "structfield.",
    "associatedconstant.",
    "associatedtype.",
    "reexport.",
];
/// Where a page goes on with what other traits and types give the item.
const FOREIGN: [&str; 6] = [
    "id=\"deref-methods",
    "id=\"trait-implementations\"",
    "id=\"synthetic-implementations\"",
    "id=\"foreign-impls\"",
    "id=\"implementors\"",
    "id=\"aliased-type\"",
];

/// True if no saved path is missing. With `is_saving`, new ones are added first.
pub fn run(root: &Path, is_saving: bool) -> Result<bool> {
    let mut now = BTreeSet::new();
    for (folder, path) in CRATES {
        collect(&cargo::target(root).join("doc").join(folder), path, &mut now)
            .context("write the pages first: cargo xtask check lints --only doc")?;
    }
    now.retain(|path| !HIDDEN.iter().any(|hidden| path.contains(hidden)));
    let text = fs::read_to_string(root.join(SAVED)).with_context(|| format!("cannot read {SAVED}"))?;
    let saved: BTreeSet<_> = text.lines().map(str::to_owned).collect();
    if is_saving {
        fs::write(root.join(SAVED), saved.union(&now).flat_map(|path| [path, "\n"]).collect::<String>())?;
    }
    saved.difference(&now).for_each(|path| eprintln!("{path} is gone; bring it back, with #[deprecated]"));
    Ok(saved.is_subset(&now))
}

fn collect(folder: &Path, module: &str, found: &mut BTreeSet<String>) -> Result<()> {
    for entry in fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))? {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if file.is_dir() {
            collect(&file, &format!("{module}::{name}"), found)?;
            continue;
        }
        let item = match name.split('.').collect::<Vec<_>>()[..] {
            ["index", "html"] => module.to_owned(),
            [_kind, name, "html"] => format!("{module}::{name}"),
            _ => continue,
        };
        found.extend(paths(&item, &fs::read_to_string(&file)?));
    }
    Ok(())
}

/// The paths that the page of `item` shows. A page that only redirects stands for a private path.
fn paths(item: &str, page: &str) -> Vec<String> {
    if page.contains("<title>Redirection</title>") {
        return Vec::new();
    }
    let end = FOREIGN.iter().filter_map(|section| page.find(section)).min().unwrap_or(page.len());
    let anchors = page[..end].split(" id=\"").filter_map(|rest| rest.split('"').next());
    let parts = anchors.filter_map(|anchor| PARTS.iter().find_map(|kind| anchor.strip_prefix(kind)));
    // Left out: the numbered twins of an anchor, and the fields of variants.
    let parts = parts.filter(|part| !part.contains(['-', '.']));
    parts.map(|part| format!("{item}::{part}")).chain([item.to_owned()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_gives_its_item_and_the_parts_that_are_its_own() {
        let page = r#"<a id="variant.Int"><a id="variant.Int.field.0"><a id="method.kind">
            <h2 id="trait-implementations"><a id="method.clone">"#;
        assert_eq!(paths("m::Key", page), ["m::Key::Int", "m::Key::kind", "m::Key"]);
        assert_eq!(paths("m::id::Key", "<title>Redirection</title>"), [""; 0]);
    }
}
