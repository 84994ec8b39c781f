//! The list of metrics as docs/operate/metrics.md.

use std::fmt::Write as _;

use super::Metric;

/// The text above the table.
const HEAD: &str = "\
# Metrics

Every node with an admin listener (`node.admin_listen`) answers `GET /metrics` there in Prometheus's text format. This page is made from the list in `admin/src/metrics/mod.rs`; `cargo test -p millet-admin` fails where the two differ and says how to write it again.

A counter starts at 0 with its process. Histograms are in seconds, with buckets from 1 µs to 10 s, 1-2-5 a decade. Counts of calls are exact. Times are taken of one turn in 16 of each method on each thread, the first one included, and only of turns that end with a reply: use `rate(…_sum)/rate(…_count)` and quantiles of the buckets, and `millet_grain_calls_total` for how many there were.

The same port answers `/livez` (200 while this process's threads make progress; says nothing about the cluster), `/readyz` (200 while the node has a session and takes calls, and a metadata member is in touch with its leaders; 10 s without that before it says no, and what it waits for) and `/startupz` (200 once it has been ready for the first time); anything else is 503 with the reason as text. Each answer over HTTP/1.1 ends its connection.

| metric | kind | labels | what it says |
|---|---|---|---|
";

/// The whole page.
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    for metric in Metric::ALL {
        let known = metric.declared();
        let labels: Vec<String> = known.labels.iter().map(|label| format!("`{label}`")).collect();
        let labels = if labels.is_empty() { "–".into() } else { labels.join(", ") };
        let _ = writeln!(page, "| `{}` | {} | {labels} | {} |", known.name, known.kind.name(), known.help);
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_golden_page_of_metrics_is_what_the_list_says() {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operate/metrics.md");
        if millet_testkit::is_blessing() {
            std::fs::write(&path, page()).expect("written");
        }
        let found = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(
            found == page(),
            "docs/operate/metrics.md differs from the list; write it again: cargo xtask bless"
        );
    }
}
