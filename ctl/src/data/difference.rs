//! Shows people what differs between two versions of a grain.

use millet_proto::admin::Difference;

use crate::text::clean;

/// One indented line for each: `+` is added, `-` is removed, `~` is changed.
pub(crate) fn text(differences: &[Difference], omitted_count: u64) -> String {
    let lines = differences.iter().map(|Difference { state, row, path, old, new, .. }| match (old, new) {
        (None, None) => format!("~ {state}: (secret, or not declared)"),
        (None, Some(new)) => format!("+ {state}{row}{path}: {new}"),
        (Some(old), None) => format!("- {state}{row}{path}: {old}"),
        (Some(old), Some(new)) => format!("~ {state}{row}{path}: {old} -> {new}"),
    });
    let more = (omitted_count > 0).then(|| format!("and {omitted_count} more"));
    lines.chain(more).map(|line| format!("  {}\n", clean(&line))).collect()
}
