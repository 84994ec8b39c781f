//! Names that the chart's objects use and others define: settings and metrics of a node, runbooks. Prometheus reads the
//! alerts.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use millet_process::said;

use crate::apart;

/// The renders that together have every object.
const EVERYTHING: [&str; 2] = ["helm/golden/split.yaml", "helm/golden/gateway.yaml"];

/// Checks the landed renders; returns what was seen.
pub fn check(root: &Path) -> Result<String> {
    let read = |path: &str| fs::read_to_string(root.join(path)).with_context(|| path.to_owned());
    let render = EVERYTHING.into_iter().map(read).collect::<Result<String>>()?;
    let found = unknown(&render, &read("docs/config.md")?, &read("docs/operate/metrics.md")?, |page| {
        root.join(page).is_file()
    });
    ensure!(found.is_empty(), "helm/golden: {}", found.join("; "));
    let file = root.join("target/chart/alerts.yaml");
    fs::write(&file, alerts(&render).context("no PrometheusRule")?)?;
    if Command::new("promtool").arg("--version").output().is_err() {
        ensure!(apart::skipped("alerts", "promtool"), "promtool is needed");
        return Ok("every name is known".into());
    }
    let said = said(Command::new("promtool").args(["check", "rules"]).arg(&file))?;
    let counted = said.lines().find(|line| line.contains("rules found")).unwrap_or_default().trim();
    Ok(format!("every name is known; promtool: {counted}"))
}

/// Settings, metrics and pages that are nowhere. Settings are rows of `config`, or variables that it names; metrics are
/// named in `metrics`.
fn unknown(render: &str, config: &str, metrics: &str, has_page: impl Fn(&str) -> bool) -> Vec<String> {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut words: Vec<&str> = render.split(|c| !is_word(c)).collect();
    words.sort_unstable();
    words.dedup();
    let mut found = Vec::new();
    for word in words {
        if let Some(name) = word.strip_prefix("MILLET_") {
            let key = name.to_lowercase().replacen('_', ".", 1);
            if !config.contains(&format!("`{key}`")) && !config.contains(&format!("`{word}`")) {
                found.push(format!("{word} is no setting"));
            }
        } else if word.starts_with("millet_") || word.starts_with("process_") {
            let ends = ["_bucket", "_sum", "_count"];
            let plain = ends.iter().find_map(|end| word.strip_suffix(end)).unwrap_or(word);
            if !metrics.contains(&format!("`{plain}`")) {
                found.push(format!("{word} is no metric of a node"));
            }
        }
    }
    let pages = render.lines().filter_map(|line| line.trim().strip_prefix("runbook_url: "));
    found.extend(pages.filter(|page| !has_page(page)).map(|page| format!("there is no page {page}")));
    found
}

/// The groups of the render's PrometheusRule, as a file of Prometheus has them.
fn alerts(render: &str) -> Option<String> {
    let object = render.split("\n---\n").find(|object| object.contains("\nkind: PrometheusRule\n"))?;
    let (_, spec) = object.split_once("\nspec:\n")?;
    Some(spec.lines().map(|line| format!("{}\n", line.strip_prefix("  ").unwrap_or(line))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_nobody_defines_is_found() {
        let (config, metrics) = ("| `node.name` |\n| `MILLET_LOG` |", "| `millet_node_ready` |");
        let found = |render: &str| unknown(render, config, metrics, |page| page == "docs/a.md");
        let known =
            "MILLET_NODE_NAME MILLET_LOG millet_node_ready{} millet_node_ready_sum\n  runbook_url: docs/a.md";
        assert_eq!(found(known), [""; 0]);
        assert_eq!(found("{ name: MILLET_NODE_NAMES }"), ["MILLET_NODE_NAMES is no setting"]);
        assert_eq!(found("rate(millet_node_steady[5m])"), ["millet_node_steady is no metric of a node"]);
        assert_eq!(found("  runbook_url: docs/b.md"), ["there is no page docs/b.md"]);
    }

    #[test]
    fn the_alerts_are_a_file_of_prometheus() {
        let render = "a: 1\n---\nkind: X\nkind: PrometheusRule\nspec:\n  groups:\n    - name: a\n---\nb: 2";
        assert_eq!(alerts(render).as_deref(), Some("groups:\n  - name: a\n"));
        assert_eq!(alerts("a: 1"), None);
    }
}
