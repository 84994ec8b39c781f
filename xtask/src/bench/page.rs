//! Saves results: all figures in `benches/results`, and chosen ones in the tables of the manual.
//!
//! A page marks a block with `<!-- bench: NAME -->` and `<!-- end -->`. The table in a block names the figures
//! that it shows, so the page decides what a reader sees.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Begins the section of a row or sweep in a file of results.
pub const HEADING: &str = "\n## ";

/// What a run has measured.
#[derive(Clone, Copy, PartialEq)]
pub enum Scope {
    /// Every row, or every sweep.
    All,
    /// Some of them. The figures of the others stay.
    Chosen,
}

/// Writes `results` to this file of `benches/results`, then passes this page of `docs` through `fill`.
pub fn save(
    root: &Path,
    file: &str,
    results: &str,
    scope: Scope,
    page: &str,
    fill: impl FnOnce(&mut String) -> Result<()>,
) -> Result<PathBuf> {
    let (file, page) = (root.join("benches/results").join(file), root.join("docs").join(page));
    match scope {
        Scope::All => std::fs::write(&file, results)?,
        Scope::Chosen => std::fs::write(&file, merge(&std::fs::read_to_string(&file)?, results))?,
    }
    let mut text = std::fs::read_to_string(&page)?;
    fill(&mut text).with_context(|| format!("filling {}", page.display()))?;
    std::fs::write(page, text)?;
    Ok(file)
}

/// Puts the sections of `new` into `old`. Each gets the head of `new`, which describes its run.
fn merge(old: &str, new: &str) -> String {
    let mut sections: Vec<_> = old.split(HEADING).map(str::to_owned).collect();
    let mut new = new.split(HEADING);
    let head = new.next().unwrap_or_default();
    for section in new {
        let section = format!("{section}\n{head}");
        match sections.iter_mut().find(|old| old.lines().next() == section.lines().next()) {
            Some(old) => *old = section,
            None => sections.push(section),
        }
    }
    sections.join(HEADING)
}

/// Replaces a block with what `new` makes of it.
pub fn replace(page: &mut String, name: &str, new: impl FnOnce(&str) -> String) -> Result<()> {
    let mark = format!("<!-- bench: {name} -->");
    let start = page.find(&mark).with_context(|| format!("the page lacks {mark}"))? + mark.len();
    let end = start + page[start..].find("<!-- end -->").with_context(|| format!("{mark} has no end"))?;
    let block = new(page[start..end].trim());
    page.replace_range(start..end, &format!("\n{}\n", block.trim()));
    Ok(())
}

/// The cells of one line of a table.
pub fn cells(line: &str) -> Vec<String> {
    line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect()
}

/// The first name in backticks.
pub fn quoted(cell: &str) -> &str {
    cell.split('`').nth(1).unwrap_or_default()
}

/// A table in Markdown. The first line is its head.
pub fn table(lines: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut text = String::new();
    for (n, line) in lines.into_iter().enumerate() {
        text += &format!("| {} |\n", line.join(" | "));
        if n == 0 {
            text += &format!("|{}\n", "---|".repeat(line.len()));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_results_replace_only_their_own_sections() {
        let new = "run 2\n\n## a\nnew\n\n## c\nnew\n";
        let merged = merge("run 1\n\n## ab\nold\n\n## a\nold\n", new);
        assert_eq!(merged, "run 1\n\n## ab\nold\n\n## a\nnew\n\nrun 2\n\n## c\nnew\n\nrun 2\n");
        assert_eq!(merge(&merged, new), merged);
    }

    #[test]
    fn only_the_named_block_is_replaced() {
        let mut page = "<!-- bench: a -->\nx\n<!-- end -->\n<!-- bench: b -->\ny\n<!-- end -->\n".to_owned();
        let expected = page.replace('y', "Y");
        replace(&mut page, "b", str::to_uppercase).unwrap();
        assert_eq!(page, expected);
        assert!(replace(&mut page, "c", str::to_uppercase).is_err());
    }
}
