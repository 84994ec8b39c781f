//! `cargo xtask paths`: no public path of `millet` or the kit is lost, and no method of their types. It compares the pages
//! that `cargo doc` has written with a saved list, which only grows. Signatures are not compared: the programs in
//! `compat/released` show those. `derefs` refuses the new methods that would break a program.

mod derefs;

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context, Result};
use derefs::Derefs;

use crate::{cargo, tidy};

const SAVED: &str = "compat/released/paths.txt";
/// The folders of rustdoc's pages, and the paths under which programs name them.
const CRATES: [(&str, &str); 6] = [
    ("millet", "millet"),
    ("millet_client", "millet::client"),
    ("millet_core", "millet::core"),
    ("millet_edge", "millet::edge"),
    ("millet_kit", "millet_kit"),
    ("millet_runtime", "millet::rt::runtime"),
];
/// rustdoc writes pages below the `#[doc(hidden)]` module `commit` too. It serves only Millet's own crates, so no further
/// path of it is saved.
const HIDDEN: &str = "millet::rt::runtime::commit::";
/// Another crate that `millet` exports. Millet does not choose the methods of its types.
const TOKIO: &str = "millet::rt::tokio";
/// The standard library's types that tokio exports. The pages name them, but do not show their parts.
const OF_STD: [&str; 4] = ["::io::Error::", "::io::ErrorKind::", "::io::SeekFrom::", "::time::Duration::"];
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

/// True if no saved path is missing, and no new method hides a program's. With `is_saving`, new paths are added first.
pub fn run(root: &Path, is_saving: bool) -> Result<bool> {
    let (mut now, mut derefs) = (BTreeSet::new(), Derefs::default());
    for (folder, path) in CRATES {
        collect(&cargo::side_target(root).join("doc").join(folder), path, &mut now, &mut derefs)
            .context("write the pages first: cargo xtask check lints --only doc")?;
    }
    let tree = tidy::read_tree(root, root)?;
    let is_source = |path: &str| path.ends_with(".rs") && !tidy::source::is_test_path(path);
    let sources: Vec<_> = tree.iter().filter(|(path, _)| is_source(path)).map(|(_, text)| &**text).collect();
    let methods = derefs.list(&sources);
    if is_saving {
        let promised = now.iter().filter(|path| !path.starts_with(HIDDEN)).cloned();
        save(root, SAVED, &promised.chain(load(root, SAVED)?).collect())?;
        save(root, derefs::SAVED, &derefs::with_new_types(&load(root, derefs::SAVED)?, &methods))?;
    }
    let saved = load(root, SAVED)?;
    let lost = saved.difference(&now).filter(|path| !is_of_std(path));
    let lost = lost.map(|path| format!("{path} is gone; bring it back, with #[deprecated]"));
    let findings: Vec<_> = lost.chain(derefs::findings(&load(root, derefs::SAVED)?, &methods)).collect();
    findings.iter().for_each(|finding| eprintln!("{finding}"));
    Ok(findings.is_empty())
}

fn is_of_std(path: &str) -> bool {
    path.strip_prefix(TOKIO).is_some_and(|rest| OF_STD.iter().any(|ty| rest.starts_with(ty)))
}

fn load(root: &Path, list: &str) -> Result<BTreeSet<String>> {
    let text = fs::read_to_string(root.join(list)).with_context(|| format!("cannot read {list}"))?;
    Ok(text.lines().map(str::to_owned).collect())
}

fn save(root: &Path, list: &str, lines: &BTreeSet<String>) -> Result<()> {
    let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
    fs::write(root.join(list), text).with_context(|| format!("cannot write {list}"))
}

fn collect(folder: &Path, module: &str, found: &mut BTreeSet<String>, derefs: &mut Derefs) -> Result<()> {
    for entry in fs::read_dir(folder).with_context(|| format!("cannot list {}", folder.display()))? {
        let file = entry?.path();
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        if file.is_dir() {
            collect(&file, &format!("{module}::{name}"), found, derefs)?;
            continue;
        }
        match name.split('.').collect::<Vec<_>>()[..] {
            ["index", "html"] => found.extend(paths(module, &fs::read_to_string(&file)?)),
            [kind, name, "html"] => {
                let page = fs::read_to_string(&file)?;
                found.extend(paths(&format!("{module}::{name}"), &page));
                if !module.starts_with(TOKIO) {
                    derefs.read(kind, name, &page);
                }
            }
            _ => {}
        }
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
