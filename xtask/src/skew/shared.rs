//! Gives an earlier tree today's dependencies, so that cargo need not compile them again. One newer patch of `libc` or
//! `proc-macro2`, or one more feature, is enough to make nearly every dependency a new build.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result};

const LOCK: &str = "Cargo.lock";
const FEATURES: &str = "testkit/features/list/Cargo.toml";

/// Rewrites the lock file and the list of features in `tree`. Millet's own code there stays as it was released.
pub fn take_dependencies(root: &Path, tree: &Path) -> Result<()> {
    let read = |folder: &Path, file: &'static str| fs::read_to_string(folder.join(file)).context(file);
    fs::write(tree.join(LOCK), lock(&read(tree, LOCK)?, &read(root, LOCK)?)).context(LOCK)?;
    // The earlier packages of Millet may lack today's features.
    let features = read(root, FEATURES)?;
    let outside: String =
        features.split_inclusive('\n').filter(|line| !line.starts_with("millet-")).collect();
    fs::write(tree.join(FEATURES), outside).context(FEATURES)
}

/// A lock file with today's version of each package, and with the earlier one where that is not compatible with it.
/// It names no edges: cargo finds them again, among these versions.
fn lock(earlier: &str, today: &str) -> String {
    let entries = [earlier, today].into_iter().flat_map(|lock| lock.split("\n\n"));
    let entries = entries.filter(|entry| entry.contains("\nsource = "));
    let entries = entries.map(|entry| entry.split_once("\ndependencies").map_or(entry, |(head, _)| head));
    let newest: BTreeMap<_, _> = entries.map(|entry| (series(entry), entry.trim_end())).collect();
    format!("version = 4\n\n{}\n", Vec::from_iter(newest.into_values()).join("\n\n"))
}

/// The start of an entry that compatible versions have in common: the name, and the version up to its first number above 0.
fn series(entry: &str) -> &str {
    let version = entry.split_once("\nversion = \"").map_or("", |(_, version)| version);
    let rest = version.trim_start_matches("0.").trim_start_matches(|c: char| c.is_ascii_digit());
    &entry[..entry.len() - rest.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(packages: &[(&str, &str)], end: &str) -> String {
        let entry = |(name, version): &(&str, &str)| {
            format!("\n[[package]]\nname = \"{name}\"\nversion = \"{version}\"\nsource = \"any\"\n{end}")
        };
        format!("version = 4\n{}", packages.iter().map(entry).collect::<String>())
    }

    #[test]
    fn only_a_compatible_version_replaces_the_released_one() {
        let earlier =
            entries(&[("libc", "0.2.9"), ("rand", "0.1.5"), ("redb", "4.4.0"), ("tokio", "1.5.1")], "");
        let today = [("libc", "0.2.10"), ("rand", "0.10.5"), ("redb", "5.0.1"), ("tokio", "1.6.0")];
        let today =
            entries(&today, "dependencies = [\n \"libc\",\n]\n") + "\n[[package]]\nname = \"millet\"\n";
        let both = [
            ("libc", "0.2.10"),
            ("rand", "0.1.5"),
            ("rand", "0.10.5"),
            ("redb", "4.4.0"),
            ("redb", "5.0.1"),
            ("tokio", "1.6.0"),
        ];
        assert_eq!(lock(&earlier, &today), entries(&both, ""));
    }
}
