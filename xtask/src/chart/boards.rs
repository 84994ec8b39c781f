//! Checks the rendered Grafana boards: queries, legends and variables name only what a node has, and promtool can parse
//! every query.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{Chart, queries::Metrics, render};

/// Checks every board; returns what was seen.
pub(super) fn check(chart: &Chart) -> Result<String> {
    let (render, metrics) = (chart.helm.template(render::MONITORED)?, Metrics::read(chart)?);
    let boards: Vec<_> = render.lines().filter_map(|line| line.trim().split_once(".json: ")).collect();
    let file_count = std::fs::read_dir(chart.root.join("helm/millet/files/boards"))?.count();
    ensure!(boards.len() == file_count, "{} of {file_count} boards are rendered", boards.len());
    let mut rules = Vec::new();
    for (name, quoted) in boards {
        let board = serde_json::from_str(&serde_json::from_str::<String>(quoted)?)?;
        let queries = checked_queries(&board, &metrics).with_context(|| name.to_owned())?;
        for query in queries {
            rules.push(json!({ "record": format!("query_{}", rules.len()), "expr": query }));
        }
    }
    let file = json!({ "groups": [{ "name": "boards", "rules": rules }] });
    let verdict = chart.promtool("check", "board-queries.json", &file)?;
    Ok(format!("{file_count} boards with {} queries; {verdict}", rules.len()))
}

/// The queries of a board, with values for its variables.
fn checked_queries(board: &Value, metrics: &Metrics) -> Result<Vec<String>> {
    // Helm's `fromYaml` returns its error as a value.
    ensure!(board["panels"].is_array(), "no panels in {board}");
    let mut variables = vec![("$__rate_interval".to_owned(), "1m"), ("$__range".to_owned(), "1h")];
    for variable in list(&board["templating"]["list"]) {
        let Some(arguments) = text(&variable["query"]).strip_prefix("label_values(") else { continue };
        let (series, label) = arguments.trim_end_matches(')').rsplit_once(", ").context("no label")?;
        ensure!(metrics.check(series)?.contains(label), "{series} has no label {label}");
        variables.push((format!("${label}"), ".*"));
    }
    let mut queries = Vec::new();
    for panel in list(&board["panels"]).flat_map(|panel| list(&panel["panels"]).chain([panel])) {
        ensure!(panel["type"] == "row" || panel["targets"].is_array(), "no query in {panel}");
        let title = &panel["title"];
        for target in list(&panel["targets"]) {
            let written = text(&target["expr"]).to_owned();
            let query = variables.iter().fold(written, |query, (name, value)| query.replace(name, value));
            ensure!(!query.contains('$'), "{title}: an unknown variable in {query}");
            let labels = metrics.check(&query).with_context(|| title.to_string())?;
            for (label, _) in
                text(&target["legendFormat"]).split("{{").filter_map(|part| part.split_once("}}"))
            {
                ensure!(labels.contains(label), "{title}: the result has no label {label} for the legend");
            }
            queries.push(query);
        }
    }
    Ok(queries)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
