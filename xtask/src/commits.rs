//! `cargo xtask commits`: every commit that a tracked page cites must be an ancestor of `HEAD`.
//!
//! A rebase or a cherry-pick gives a commit a new hash. A page that keeps the old one cites code that no reader can
//! check out. The check reads only the history of `HEAD`, so other branches and leftover objects do not change its result.

use std::{fs, io::ErrorKind, path::Path, process::Command};

use anyhow::{Context as _, Result};
use millet_process::said;

use crate::apart;

/// Words that look like an abbreviated hash and are something else.
const LOOKALIKES: [&str; 1] = ["ed25519"];

#[derive(PartialEq, Eq, Debug)]
enum Outcome {
    /// One message for each citation that is refused.
    Checked(Vec<String>),
    /// The check cannot decide without this.
    Needs(&'static str),
}

/// Prints every citation of a commit that is no ancestor; true if there is none.
pub fn run(root: &Path) -> Result<bool> {
    match check(root)? {
        Outcome::Needs(what) => Ok(apart::skipped("commits", what)),
        Outcome::Checked(refused) => {
            refused.iter().for_each(|message| eprintln!("commits: {message}"));
            if !refused.is_empty() {
                eprintln!(
                    "commits: cite the hash that this branch has; write a hash of something else with 0x"
                );
            }
            Ok(refused.is_empty())
        }
    }
}

fn check(root: &Path) -> Result<Outcome> {
    let git = |args: &[&str]| said(Command::new("git").args(args).current_dir(root));
    // Without this test, git would answer for a repository that the sources were unpacked into.
    if !root.join(".git").exists() || git(&["--version"]).is_err() {
        return Ok(Outcome::Needs("git and a clone of the repository"));
    }
    let ancestors = git(&["rev-list", "HEAD", "--"])?;
    let mut refused = Vec::new();
    for path in git(&["ls-files", "-z", "*.md"])?.split_terminator('\0') {
        let page = match fs::read_to_string(root.join(path)) {
            // Git lists a deleted page until the deletion is staged.
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            page => page.with_context(|| format!("cannot read {path}"))?,
        };
        for (line, hash) in citations(&page) {
            if !ancestors.lines().any(|ancestor| ancestor.starts_with(hash)) {
                refused.push(format!("{path}:{line}: cites {hash}, which is not an ancestor of HEAD"));
            }
        }
    }
    if !refused.is_empty() && git(&["rev-parse", "--is-shallow-repository"])?.trim() == "true" {
        return Ok(Outcome::Needs("the whole history (git fetch --unshallow)"));
    }
    Ok(Outcome::Checked(refused))
}

/// The line and the hash of each commit that a page cites.
///
/// A word of 7 to 40 lower-case hexadecimal digits is a citation after the word "commit", and in a table's column with
/// that heading. Elsewhere it must look like an abbreviated hash. Fenced blocks and URLs cite nothing, because they hold
/// the output of programs and the commits of other projects.
fn citations(page: &str) -> Vec<(usize, &str)> {
    let is_label = |word: &str| ["commit", "commits"].contains(&word.trim().to_lowercase().as_str());
    let (mut found, mut is_fenced, mut header, mut previous) = (Vec::new(), false, None, "");
    for (index, line) in page.lines().map(str::trim).enumerate() {
        is_fenced ^= line.starts_with("```");
        if is_fenced {
            continue;
        }
        header = line.starts_with('|').then(|| header.unwrap_or(line));
        for (column, cell) in line.split('|').enumerate() {
            let is_commit_column = header.and_then(|row| row.split('|').nth(column)).is_some_and(is_label);
            // The previous word is kept across a line break, but not across a blank line or the border of a cell.
            if column > 0 || line.is_empty() {
                previous = "";
            }
            for word in words(cell) {
                if is_hash(word) && (is_commit_column || is_label(previous) || looks_abbreviated(word)) {
                    found.push((index + 1, word));
                }
                previous = word;
            }
        }
    }
    found
}

/// The runs of letters and digits outside URLs.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let pieces = text.split([' ', '(', ')']).filter(|piece| !piece.contains("://"));
    pieces.flat_map(|piece| piece.split(|c: char| !c.is_alphanumeric())).filter(|word| !word.is_empty())
}

fn is_hash(word: &str) -> bool {
    (7..=40).contains(&word.len()) && word.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'))
}

/// Checksums and cluster ids are longer, a decimal number has no letter, and an English word has no digit.
fn looks_abbreviated(hash: &str) -> bool {
    hash.len() <= 12
        && hash.contains(char::is_alphabetic)
        && hash.contains(char::is_numeric)
        && !LOOKALIKES.contains(&hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_is_cited_after_the_word_commit_in_its_column_or_by_its_form() {
        for (page, line, hash) in [
            ("Commit 12345678, load 1", 1, "12345678"),
            ("built at commit\n`12345678`.", 2, "12345678"),
            ("commit 0123456789abcdef0123", 1, "0123456789abcdef0123"),
            ("| bytes | commit |\n|---|---|\n| 16777216 | 12345678 |\n\n| a | 16777216 |", 3, "12345678"),
            ("```\noutput\n```\nAn old node runs 342b9e6.", 4, "342b9e6"),
        ] {
            assert_eq!(citations(page), [(line, hash)], "{page}");
        }
    }

    #[test]
    fn numbers_and_other_hashes_are_no_citations() {
        for page in [
            "16777216 bytes, a defaced ed25519 key, the checksum dcafec0054d6c941 or 0x342b9e6",
            "| commits | 16777216 |",
            "## Commits\n\n16777216 of them",
            "```\ncommit 342b9e6\n```",
            "[a fix](https://example.org/commit/342b9e6)",
        ] {
            assert_eq!(citations(page), [], "{page}");
        }
    }

    #[test]
    fn a_commit_outside_the_history_is_refused_unless_the_history_is_missing() {
        if said(Command::new("git").arg("--version")).is_err() {
            return assert!(apart::skipped("the test of cited commits", "git"));
        }
        let dir = std::env::temp_dir().join(format!("millet-commits-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let git = |args: &str| {
            let mut git = Command::new("git");
            // In a hook of git, variables would name the project's own repository.
            git.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).current_dir(&dir);
            said(git.args(["-c", "user.name=a", "-c", "user.email=a@example.org"]).args(args.split(' ')))
                .unwrap()
        };
        let commit = |options: &str| {
            git(&format!("commit --quiet --allow-empty {options}"));
            git("rev-parse --short HEAD").trim().to_owned()
        };
        let cite = |hash: &str| {
            fs::write(dir.join("page.md"), format!("Measured at commit {hash}.")).unwrap();
            git("add page.md");
            check(&dir).unwrap()
        };
        assert_eq!(check(&dir).unwrap(), Outcome::Needs("git and a clone of the repository"));

        git("init --quiet");
        let (first, replaced) = (commit("-m first"), commit("-m second"));
        commit("--amend -m amended");
        for hash in [replaced.as_str(), "12345678"] {
            let message = format!("page.md:1: cites {hash}, which is not an ancestor of HEAD");
            assert_eq!(cite(hash), Outcome::Checked(vec![message]));
        }
        assert_eq!(cite(&first), Outcome::Checked(vec![]));

        commit("-m page");
        git("clone --quiet --no-local --depth 1 . shallow");
        let outcome = check(&dir.join("shallow")).unwrap();
        assert_eq!(outcome, Outcome::Needs("the whole history (git fetch --unshallow)"));
        fs::remove_dir_all(&dir).unwrap();
    }
}
