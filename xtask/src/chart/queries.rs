//! Looks up the metrics, labels and label values of a query in docs/operate/metrics.md, which a test keeps equal to a
//! node's own list. Prometheus answers a wrong name with an empty result, so nothing else would notice it.
//! The syntax is left to promtool.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};

use super::Chart;

/// What `SEL` becomes in the gate's renders.
pub const SELECTOR: &str = r#"namespace="play",service="game-millet-admin""#;
/// What `BACKUP_JOB` becomes.
const BACKUP_SELECTOR: &str = r#"namespace="play",cronjob="game-millet-backup""#;
/// The series of kube-state-metrics that queries may name.
const CRON_JOB_SERIES: [&str; 2] = ["kube_cronjob_created", "kube_cronjob_status_last_successful_time"];
/// What `ARCHIVER` becomes.
const ARCHIVER_SELECTOR: &str = r#"namespace="play",service="game-millet-archive""#;
/// The archiver's series that queries may name. `cargo xtask kubernetes` reads each from a running archiver.
pub const ARCHIVER_SERIES: [&str; 3] =
    ["millet_archive_lag_seconds", "millet_archive_restorable", "millet_archive_base_age_seconds"];
/// Words that a list of labels follows.
const GROUPINGS: [&str; 4] = ["by", "without", "on", "ignoring"];
/// The metric that follows this only selects pods, so its other labels do not matter.
const POD_FILTER: &str = "and on (pod) ";
const AGGREGATIONS: [&str; 5] = ["sum", "min", "max", "avg", "count"];
const OPERATORS: [&str; 7] = ["and", "or", "unless", "bool", "offset", "group_left", "group_right"];

/// The series that a node has, by name.
pub struct Metrics(BTreeMap<String, Series>);

#[derive(Default)]
struct Series {
    labels: BTreeSet<String>,
    /// The words of its description, which include the values of its labels.
    words: BTreeSet<String>,
}

impl Metrics {
    /// Reads the project's pages.
    pub fn read(chart: &Chart) -> Result<Self> {
        let mut metrics = Self::parse(&chart.read("docs/operate/metrics.md")?);
        let protocol = chart.read("docs/clients/protocol.md")?;
        let reasons = protocol.split("\n## ").find(|part| part.starts_with("Reasons\n"));
        let rows =
            reasons.context("protocol.md has no reasons")?.lines().filter(|line| line.starts_with("| `"));
        let refusals = metrics.0.get_mut("millet_client_refusals_total").context("no metric of refusals")?;
        refusals.words = rows.filter_map(|row| words(row).next()).collect();
        let others = CRON_JOB_SERIES.into_iter().chain(ARCHIVER_SERIES);
        metrics.0.extend(others.map(|name| (name.to_owned(), Series::default())));
        Ok(metrics)
    }

    fn parse(page: &str) -> Self {
        let mut all = BTreeMap::new();
        for row in page.lines().filter_map(|line| line.strip_prefix("| `")) {
            let [name, kind, labels, about] = row.split(" | ").collect::<Vec<_>>()[..] else { continue };
            let suffixes: &[&str] = if kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
            for suffix in suffixes {
                // The ServiceMonitor adds `pod`.
                let added = if *suffix == "_bucket" { "pod le" } else { "pod" };
                let series = Series {
                    labels: words(labels).chain(words(added)).collect(),
                    words: words(about).collect(),
                };
                all.insert(format!("{}{suffix}", name.trim_end_matches('`')), series);
            }
        }
        Self(all)
    }

    /// Checks a query, and returns the labels that all of its metrics have and all of its aggregations keep.
    /// It is stricter than PromQL: every metric must have every label that the query groups by, unless
    /// it follows `and on (pod)`.
    pub fn check(&self, query: &str) -> Result<BTreeSet<String>> {
        let (mut named, mut grouped, mut kept) = (Vec::new(), Vec::new(), Vec::new());
        let mut rest = query;
        while let Some(start) = rest.find(is_word) {
            rest = &rest[start..];
            let is_filter = query[..query.len() - rest.len()].ends_with(POD_FILTER);
            let (word, after) = rest.split_at(rest.find(|c| !is_word(c)).unwrap_or(rest.len()));
            rest = after.trim_start();
            if GROUPINGS.contains(&word) {
                let (list, after) = rest.split_once(')').context("a list of labels does not end")?;
                grouped.extend(words(list));
                kept.extend((word == "by").then(|| words(list).collect()));
                rest = after;
            } else if AGGREGATIONS.contains(&word) {
                kept.extend(rest.starts_with('(').then(BTreeSet::new));
            } else if !(rest.starts_with('(')
                || word.starts_with(char::is_numeric)
                || OPERATORS.contains(&word))
            {
                let series = self.0.get(word).with_context(|| format!("{word} is no metric of a node"))?;
                rest = series.check_selector(word, rest)?;
                if !is_filter {
                    kept.push(series.labels.clone());
                    named.push((word, series));
                }
            }
        }
        for (name, series) in named {
            for label in &grouped {
                ensure!(series.labels.contains(label), "{name} has no label {label}");
            }
        }
        kept.into_iter().reduce(|a, b| &a & &b).context("the query names no metric")
    }
}

impl Series {
    /// Checks the braces at the start of `text`, and returns what follows them.
    fn check_selector<'a>(&self, name: &str, text: &'a str) -> Result<&'a str> {
        let inside =
            text.strip_prefix('{').and_then(|text| text.strip_prefix(selector(name))?.split_once('}'));
        let (matchers, rest) =
            inside.with_context(|| format!("{name} lacks SEL, so it reads every cluster"))?;
        for matcher in matchers.split(',').skip(1) {
            let mut parts = words(matcher);
            let label = parts.next().unwrap_or_default();
            ensure!(self.labels.contains(&label), "{name} has no label {label}");
            // No page lists the types of grains.
            for value in parts.filter(|_| label != "type") {
                ensure!(self.words.contains(&value), "{name} has no documented {label} {value}");
            }
        }
        Ok(rest)
    }
}

/// The labels that select this release's series of a metric.
pub fn selector(metric: &str) -> &'static str {
    if CRON_JOB_SERIES.contains(&metric) {
        BACKUP_SELECTOR
    } else if ARCHIVER_SERIES.contains(&metric) {
        ARCHIVER_SELECTOR
    } else {
        SELECTOR
    }
}

fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn words(text: &str) -> impl Iterator<Item = String> {
    text.split(|c| !is_word(c)).filter(|word| !word.is_empty()).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(query: &str) -> Result<BTreeSet<String>> {
        let page = "| `calls` | counter | `outcome` | Done or failed. |\n| `wait` | histogram | – | Waits. |";
        Metrics::parse(page).check(&query.replace("SEL", SELECTOR))
    }

    #[test]
    fn a_wrong_metric_label_or_value_is_found() {
        for (query, error) in [
            ("rate(cals{SEL}[5m])", "cals is no metric of a node"),
            ("calls_sum{SEL}", "calls_sum is no metric of a node"),
            ("wait{SEL}", "wait is no metric of a node"),
            ("calls{SEL} / calls", "calls lacks SEL, so it reads every cluster"),
            (r#"calls{SEL,result="failed"}"#, "calls has no label result"),
            (r#"calls{SEL,outcome=~"failed|lost"}"#, "calls has no documented outcome lost"),
            ("sum by (pod, le) (wait_sum{SEL})", "wait_sum has no label le"),
            ("calls{SEL} / on (outcome) wait_sum{SEL}", "wait_sum has no label outcome"),
        ] {
            assert_eq!(check(query).unwrap_err().to_string(), error);
        }
    }

    #[test]
    fn an_aggregation_keeps_only_the_labels_that_it_groups_by() {
        for (query, labels) in [
            (r#"rate(calls{SEL,outcome!="failed"}[5m]) > 0.1"#, "outcome pod"),
            ("sum by (le) (wait_bucket{SEL})", "le"),
            ("sum(calls{SEL}) or vector(0)", ""),
            ("sum by (outcome) (calls{SEL} and on (pod) wait_sum{SEL})", "outcome"),
        ] {
            assert_eq!(check(query).unwrap(), words(labels).collect());
        }
    }
}
