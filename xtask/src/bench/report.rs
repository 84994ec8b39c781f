//! The result of a run of rows: every side's figures, ratios and goals, as printed text and as sections of the report.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::once,
};

use serde::Serialize;

use super::{
    figures::{Judged, Samples, Spread, judge, short},
    machine::Machine,
    passes::Measured,
    rows::{Goal, Row},
    saved,
};

/// The result of all rows, as it is printed and saved.
#[derive(Serialize)]
pub struct Report<'a> {
    machine: Machine,
    runs: usize,
    failures: usize,
    rows: Vec<RowReport<'a>>,
}

#[derive(Serialize)]
struct RowReport<'a> {
    name: &'a str,
    work: &'a str,
    /// Ours first, floors, peers. A side that was skipped or has always failed has no figures.
    sides: Vec<SideReport<'a>>,
    goals: Vec<Judged>,
    missing: &'a [String],
}

#[derive(Serialize)]
struct SideReport<'a> {
    name: &'a str,
    figures: BTreeMap<String, Spread>,
    /// How many passes have failed, if any has.
    failure: Option<String>,
    /// Ours as a multiple of this side's, pass by pass.
    ours_over_it: BTreeMap<String, Spread>,
}

impl<'a> Report<'a> {
    /// Builds the report from what the rows measured.
    pub fn new(machine: Machine, rows: &'a [Row], measured: &Measured, runs: usize) -> Self {
        let rows = rows.iter().map(|row| RowReport::new(row, &measured.samples)).collect();
        Self { machine, runs, failures: measured.failures, rows }
    }

    /// Prints the table.
    pub fn print(&self) {
        println!("{}", self.machine.describe(self.runs));
        self.rows.iter().for_each(RowReport::print);
        let judged = || self.rows.iter().flat_map(|row| &row.goals);
        let count = |met| judged().filter(|goal| goal.met == met).count();
        println!(
            "\ngoals: {} met, {} missed, {} not judged; {} runs failed",
            count(Some(true)),
            count(Some(false)),
            count(None),
            self.failures
        );
    }

    /// A section of the saved report for each row.
    pub fn sections(&self) -> String {
        let run = self.machine.describe(self.runs);
        let section = |row: &RowReport<'_>| {
            let failures = row.sides.iter().filter_map(|side| Some((side.name, side.failure.as_deref()?)));
            saved::section(row.name, row.work, &row.table(), failures, &run)
        };
        self.rows.iter().map(section).collect()
    }
}

impl<'a> RowReport<'a> {
    fn new(row: &'a Row, samples: &BTreeMap<(String, String), Samples>) -> Self {
        let of = |side: &str| samples.get(&(row.name.clone(), side.to_owned()));
        let ours = row.sides.first().and_then(|side| of(&side.name));
        let names = row.sides.iter().map(|side| &side.name).chain(&row.peers).map(String::as_str);
        let none = Samples::default();
        let side = |(n, name): (usize, &'a str)| {
            let theirs = of(name).unwrap_or(&none);
            let ratio = |figure: &String| Some((figure.clone(), ours?.over(theirs, figure)?));
            SideReport {
                name,
                figures: theirs.spreads(),
                failure: theirs.failure(),
                ours_over_it: theirs.names().filter(|_| n > 0).filter_map(ratio).collect(),
            }
        };
        let sides = names.enumerate().map(side).collect();
        let judged =
            |goal: &Goal| judge(goal, goal.by.as_deref().map_or(ours, of), goal.of.as_deref().and_then(of));
        let goals = row.goals.iter().map(judged).collect();
        Self { name: &row.name, work: &row.work, sides, goals, missing: &row.missing }
    }

    /// Every figure of every side.
    fn table(&self) -> String {
        let figures: BTreeSet<_> = self.sides.iter().flat_map(|side| side.figures.keys()).collect();
        let head = once("figure").chain(self.sides.iter().map(|side| side.name)).map(str::to_owned).collect();
        let line = |figure: &String| {
            let cell = |side: &SideReport<'_>| match side.figures.get(figure) {
                Some(spread) => spread.show(),
                None if side.figures.is_empty() && side.failure.is_some() => "failed".into(),
                None => "–".into(),
            };
            once(figure.clone()).chain(self.sides.iter().map(cell)).collect()
        };
        saved::table(once(head).chain(figures.into_iter().map(line)))
    }

    fn print(&self) {
        println!("\n== {}", self.name);
        println!("   {}", self.work);
        for side in &self.sides {
            if let Some(failure) = &side.failure {
                println!("   {:<24} {failure}", side.name);
            } else if side.figures.is_empty() {
                println!("   {:<24} not measured", side.name);
            }
            for (figure, spread) in &side.figures {
                let ratio = side.ours_over_it.get(figure).map(|r| format!("ours / it = {}", r.show()));
                println!(
                    "   {:<24} {figure:<18} {:<36} {}",
                    side.name,
                    spread.show(),
                    ratio.unwrap_or_default()
                );
            }
        }
        for Judged { goal, value, met, .. } in &self.goals {
            let (value, word) = match (value, met) {
                (Some(value), Some(true)) => (short(*value), "met"),
                (Some(value), _) => (short(*value), "MISSED"),
                (None, _) => ("-".into(), "not judged: no such figure in this run"),
            };
            println!("   goal {goal}: {value}, {word}");
        }
        for what in self.missing {
            println!("   missing: {what}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_printed_with_three_digits() {
        assert_eq!(
            [14_123_456.0, 706_000.0, 9_999.0, 42.42, 1.234, 0.0815].map(short),
            ["14.1 M", "706 k", "9999", "42.4", "1.23", "0.082"]
        );
    }

    #[test]
    fn a_failed_side_is_told_apart_from_a_skipped_one() {
        let row: Row = serde_json::from_str(
            r#"{"name": "ask", "work": "", "sides": [{"name": "millet"}, {"name": "floor"}],
                "goals": [], "peers": ["peer"], "missing": []}"#,
        )
        .unwrap();
        let mut measured = Measured::default();
        for (pass, side) in [(0, "millet"), (0, "floor"), (1, "millet")] {
            measured.keep(pass, &row, side, Err(anyhow::anyhow!("a login was refused")));
        }
        measured.keep(1, &row, "floor", Ok(BTreeMap::from([("per_s".into(), 1.0)])));
        let report = RowReport::new(&row, &measured.samples);
        assert_eq!(
            report.sides.iter().map(|side| side.failure.as_deref()).collect::<Vec<_>>(),
            [Some("failed in 2 of 2 passes"), Some("failed in 1 of 2 passes"), None]
        );
        assert!(report.table().contains("| per_s | failed | 1.00 (1.00 .. 1.00) | – |"));
    }

    /// Ours stands beside each floor with a ratio, goals are judged by it or by the side that they name, and a
    /// missing peer judges nothing.
    #[test]
    fn a_row_is_summed_up_with_ratios_and_goals() {
        let row: Row = serde_json::from_str(
            r#"{"name": "ask", "work": "asks", "sides": [{"name": "millet"}, {"name": "floor"}],
                "goals": [{"figure": "per_s", "of": "floor", "at_least": 0.7, "at_most": null},
                          {"figure": "per_s", "by": "floor", "of": null, "at_least": null, "at_most": 9.0},
                          {"figure": "per_s", "of": "peer", "at_least": 6.0, "at_most": null}],
                "peers": ["peer"],
                "missing": []}"#,
        )
        .unwrap();
        let mut samples = BTreeMap::new();
        for (side, value) in [("millet", 8.0), ("floor", 10.0)] {
            let mut one = Samples::default();
            one.add(0, BTreeMap::from([("per_s".to_owned(), value)]));
            samples.insert(("ask".to_owned(), side.to_owned()), one);
        }
        let report = RowReport::new(&row, &samples);
        assert_eq!(report.sides.len(), 3);
        assert!(report.sides[0].ours_over_it.is_empty());
        assert_eq!(report.sides[1].ours_over_it["per_s"].median, 0.8);
        assert_eq!(report.goals.iter().map(|g| g.met).collect::<Vec<_>>(), [Some(true), Some(false), None]);
    }
}
