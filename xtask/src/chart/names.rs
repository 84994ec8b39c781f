//! Checks that every `MILLET_` variable of the chart's objects is a setting of a node.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::{Context, Result, ensure};

/// The renders that together have every object.
const EVERYTHING: [&str; 2] = ["helm/golden/split.yaml", "helm/golden/gateway.yaml"];

/// Checks the landed renders; returns what was seen.
pub fn check(root: &Path) -> Result<String> {
    let read = |path: &str| fs::read_to_string(root.join(path)).with_context(|| path.to_owned());
    let render = EVERYTHING.into_iter().map(read).collect::<Result<String>>()?;
    let found = unknown(&render, &read("docs/config.md")?);
    ensure!(found.is_empty(), "helm/golden: these are no settings: {found:?}");
    Ok("every setting is known".into())
}

/// Variables that are neither rows of `config` nor named there.
fn unknown<'a>(render: &'a str, config: &str) -> BTreeSet<&'a str> {
    let is_unknown = |word: &&str| {
        word.strip_prefix("MILLET_").is_some_and(|name| {
            let key = name.to_lowercase().replacen('_', ".", 1);
            !config.contains(&format!("`{key}`")) && !config.contains(&format!("`{word}`"))
        })
    };
    render.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(is_unknown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_nobody_defines_is_found() {
        let config = "| `node.name` |\n| `MILLET_LOG` |";
        let render = "MILLET_NODE_NAME MILLET_LOG { name: MILLET_NODE_NAMES }";
        assert_eq!(unknown(render, config), ["MILLET_NODE_NAMES"].into());
    }
}
