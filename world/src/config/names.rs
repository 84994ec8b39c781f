//! Environment variable names of settings, and the edit distance used to suggest a name.

use super::{ClusterSettings, NodeSettings, SecuritySettings};

pub(super) const PREFIX: &str = "MILLET_";

/// The pod's address, used if `node.peer_address` is empty. The name has no section so that one chart also serves
/// builds without that setting: they refuse unknown variables within a section, but ignore this one.
pub(crate) const POD_IP: &str = "MILLET_POD_IP";
/// The pod's zone, used if the settings name none. It has no section for the same reason.
pub(crate) const POD_ZONE: &str = "MILLET_POD_ZONE";
/// Names a settings file, for programs that name none. It has no section for the same reason.
pub(crate) const SETTINGS_FILE: &str = "MILLET_SETTINGS_FILE";

pub(crate) const SECTIONS: [&str; 3] =
    [ClusterSettings::SECTION, NodeSettings::SECTION, SecuritySettings::SECTION];

/// Splits a variable name, in lower case and without [`PREFIX`], into section and key.
pub(super) fn section(rest: &str) -> Option<(&'static str, &str)> {
    SECTIONS.iter().find_map(|section| Some((*section, rest.strip_prefix(section)?.strip_prefix('_')?)))
}

/// How many characters must be added, removed or changed to turn `a` into `b` (Levenshtein distance).
pub(super) fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.iter().enumerate() {
            let changed = diagonal + usize::from(x != *y);
            diagonal = row[j + 1];
            row[j + 1] = changed.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
}
