//! Checks the rendered alerts. Each names only what a node has, links to a runbook, and has a case in
//! helm/alert-cases.txt. Promtool runs each case twice in simulated time: once the alert fires, and once it stays quiet.

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use super::{
    Chart,
    queries::{Metrics, SELECTOR, selector},
    render,
};

const CASES: &str = "helm/alert-cases.txt";

/// Checks every alert; returns what was seen.
pub(super) fn check(chart: &Chart) -> Result<String> {
    let rules = rule_file(&chart.helm.template(render::MONITORED)?).context("no PrometheusRule")?;
    std::fs::write(chart.dir.join("alerts.yaml"), &rules)?;
    let alerts: Option<Vec<_>> = rules.split("- alert: ").skip(1).map(Alert::parse).collect();
    let alerts = alerts.context("an alert lacks its query, severity or runbook")?;
    let (metrics, cases) = (Metrics::read(chart)?, chart.read(CASES)?);
    for alert in &alerts {
        metrics.check(&alert.query).and(alert.check_runbook(chart)).with_context(|| alert.name.to_owned())?;
        ensure!(cases.contains(&format!("\n\n{} |", alert.name)), "{} has no case in {CASES}", alert.name);
    }
    let mut tests = Vec::new();
    // The first paragraph describes the format.
    for case in cases.split("\n\n").skip(1) {
        tests.extend(tests_of(case, &alerts).context(CASES)?);
    }
    let file = json!({ "rule_files": ["alerts.yaml"], "tests": tests });
    let verdict = chart.promtool("test", "alert-tests.json", &file)?;
    Ok(format!("{} alerts with {} tests; {verdict}", alerts.len(), tests.len()))
}

struct Alert<'a> {
    name: &'a str,
    query: String,
    severity: &'a str,
    runbook: &'a str,
}

impl<'a> Alert<'a> {
    fn parse(rule: &'a str) -> Option<Self> {
        let field = |start| rule.lines().find_map(|line| line.trim().strip_prefix(start));
        Some(Self {
            name: rule.lines().next()?,
            query: serde_json::from_str(field("expr: ")?).ok()?,
            severity: field("labels: { severity: ")?.split(',').next()?,
            runbook: field("runbook_url: ")?,
        })
    }

    fn check_runbook(&self, chart: &Chart) -> Result<()> {
        let (path, section) = self.runbook.split_once('#').unwrap_or((self.runbook, ""));
        let page = chart.read(path)?;
        let mut headings = page.lines().filter_map(|line| line.strip_prefix("## "));
        let is_there =
            section.is_empty() || headings.any(|text| text.to_lowercase().replace(' ', "-") == section);
        ensure!(is_there, "{path} has no section {section}");
        Ok(())
    }
}

/// The quiet and the firing test of a case, in promtool's format.
fn tests_of(case: &str, alerts: &[Alert<'_>]) -> Result<[Value; 2]> {
    let mut lines = case.lines();
    let [name, time, own_labels, summary] = cells(lines.next().unwrap_or_default())?;
    let alert =
        alerts.iter().find(|alert| alert.name == name).with_context(|| format!("{name} is no alert"))?;
    let mut labels = json!({ "severity": alert.severity });
    for (label, value) in
        SELECTOR.split(',').chain(own_labels.split(' ')).filter_map(|pair| pair.split_once('='))
    {
        labels[label] = value.trim_matches('"').into();
    }
    let (mut quiet, mut firing) = (Vec::new(), Vec::new());
    for line in lines {
        let [series, quiet_values, firing_values] = cells(line)?;
        let (metric, rest) = series.split_once('{').with_context(|| format!("{series} lacks braces"))?;
        let series = format!("{metric}{{{},{rest}", selector(metric));
        quiet.push(json!({ "series": series, "values": quiet_values }));
        firing.push(json!({ "series": series, "values": firing_values }));
    }
    let has_fired = format!(r#"count_over_time(ALERTS{{alertname="{name}",alertstate="firing"}}[1d])"#);
    let never = json!({ "expr": has_fired, "eval_time": time, "exp_samples": [] });
    let annotations = json!({ "summary": summary, "runbook_url": alert.runbook });
    let expected = json!({ "exp_labels": labels, "exp_annotations": annotations });
    let fires = json!({ "alertname": name, "eval_time": time, "exp_alerts": [expected] });
    Ok([
        json!({ "interval": "1m", "input_series": quiet, "promql_expr_test": [never] }),
        json!({ "interval": "1m", "input_series": firing, "alert_rule_test": [fires] }),
    ])
}

fn cells<const N: usize>(line: &str) -> Result<[&str; N]> {
    let cells: Vec<_> = line.split('|').map(str::trim).collect();
    cells.try_into().map_err(|_| anyhow!("{N} cells are expected in {line:?}"))
}

/// The groups of the render's PrometheusRule, as a file of Prometheus has them.
fn rule_file(render: &str) -> Option<String> {
    let object = render.split("\n---\n").find(|object| object.contains("\nkind: PrometheusRule\n"))?;
    let (_, spec) = object.split_once("\nspec:\n")?;
    Some(spec.lines().map(|line| format!("{}\n", line.strip_prefix("  ").unwrap_or(line))).collect())
}
