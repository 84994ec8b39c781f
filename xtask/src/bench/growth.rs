//! What is printed and saved of the sweeps: a table of each.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    figures::{Samples, Spread, grouped, short},
    machine::Machine,
    saved,
    sweeps::{Measured, Sweep},
};

/// The result of all sweeps, as it is printed and saved.
#[derive(Serialize)]
pub struct Growth<'a> {
    machine: Machine,
    runs: usize,
    failures: usize,
    sweeps: Vec<SweepReport<'a>>,
}

#[derive(Serialize)]
struct SweepReport<'a> {
    name: &'a str,
    work: &'a str,
    axis: &'a str,
    /// One report for each size, by rising size.
    points: Vec<PointReport>,
}

#[derive(Serialize)]
struct PointReport {
    at: u64,
    figures: BTreeMap<String, Spread>,
    /// Why there are none.
    missing: Option<String>,
    /// How many passes have failed, if any has.
    failure: Option<String>,
}

impl<'a> Growth<'a> {
    /// Builds the report from what the sweeps measured.
    pub fn new(machine: Machine, sweeps: &'a [Sweep], measured: &Measured, runs: usize) -> Self {
        let sweeps = sweeps.iter().map(|sweep| SweepReport::new(sweep, measured)).collect();
        Self { machine, runs, failures: measured.failures, sweeps }
    }

    /// Prints a table for each.
    pub fn print(&self) {
        println!("{}", self.machine.describe(self.runs));
        for sweep in &self.sweeps {
            println!("\n== {}\n   {}", sweep.name, sweep.work);
            for line in sweep.lines() {
                println!("   {}", line.iter().map(|cell| format!("{cell:<30}")).collect::<String>().trim());
            }
            sweep.failures().for_each(|(at, failure)| println!("   {at}: {failure}"));
        }
        println!("\n{} runs failed", self.failures);
    }

    /// A section of the saved report for each sweep.
    pub fn sections(&self) -> String {
        let run = self.machine.describe(self.runs);
        let section = |sweep: &SweepReport<'_>| {
            saved::section(sweep.name, sweep.work, &saved::table(sweep.lines()), sweep.failures(), &run)
        };
        self.sweeps.iter().map(section).collect()
    }
}

impl<'a> SweepReport<'a> {
    fn new(sweep: &'a Sweep, measured: &Measured) -> Self {
        let point = |at: &u64| {
            let key = (sweep.name.clone(), *at);
            let figures = measured.samples.get(&key).map(|samples| samples.spreads());
            let missing = measured.missing.get(&key).cloned();
            let failure = measured.samples.get(&key).and_then(Samples::failure);
            PointReport { at: *at, figures: figures.unwrap_or_default(), missing, failure }
        };
        let points = sweep.points.iter().map(point).collect();
        Self { name: &sweep.name, work: &sweep.work, axis: &sweep.axis, points }
    }

    /// The points that have failed in a pass.
    fn failures(&self) -> impl Iterator<Item = (String, &str)> {
        self.points.iter().filter_map(|point| Some((grouped(point.at), point.failure.as_deref()?)))
    }

    /// Every figure that any point has.
    fn figures(&self) -> BTreeSet<&String> {
        self.points.iter().flat_map(|point| point.figures.keys()).collect()
    }

    /// The table: what grows, then a column for each figure. Two points also get a line with their ratios.
    /// A single point has a line for each figure instead.
    fn lines(&self) -> Vec<Vec<String>> {
        if let [point] = &self.points[..] {
            let head = vec![self.axis.to_owned(), grouped(point.at)];
            let figures = point.figures.iter().map(|(name, spread)| vec![name.clone(), spread.show()]);
            let missing = point.missing.iter().map(|why| vec!["missing".into(), why.clone()]);
            return std::iter::once(head).chain(figures).chain(missing).collect();
        }
        let figures = self.figures();
        let head = std::iter::once(self.axis.to_owned()).chain(figures.iter().map(|name| (*name).clone()));
        let mut lines = vec![head.collect::<Vec<_>>()];
        for point in &self.points {
            let cell = |(n, name): (usize, &&String)| match (point.figures.get(*name), &point.missing) {
                (Some(spread), _) => spread.show(),
                (None, Some(why)) if n == 0 => format!("missing: {why}"),
                (None, _) if point.figures.is_empty() && point.failure.is_some() => "failed".into(),
                (None, _) => "–".into(),
            };
            let cells = figures.iter().enumerate().map(cell);
            lines.push(std::iter::once(grouped(point.at)).chain(cells).collect());
        }
        if let [small, large] = &self.points[..] {
            let ratio = |name: &&String| match (small.figures.get(*name), large.figures.get(*name)) {
                (Some(small), Some(large)) if small.median > 0.0 => short(large.median / small.median),
                _ => "–".into(),
            };
            lines.push(std::iter::once("growth".into()).chain(figures.iter().map(ratio)).collect());
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_set_apart() {
        assert_eq!(
            [1, 16, 128, 1024, 16_384, 10_000_000].map(grouped),
            ["1", "16", "128", "1,024", "16,384", "10,000,000"]
        );
    }

    /// Every point has a line: with medians, or with the reason why there are none.
    #[test]
    fn a_sweep_is_a_table_with_a_line_for_every_point() {
        let sweep = Sweep {
            name: "grains".into(),
            work: "asks".into(),
            axis: "grains".into(),
            points: vec![1000, 2000, 3000],
        };
        let mut measured = Measured::default();
        let mut samples = Samples::default();
        samples.add(0, BTreeMap::from([("per_s".to_owned(), 5.0), ("us".to_owned(), 1.0)]));
        measured.samples.insert(("grains".into(), 1000), samples);
        measured.samples.entry(("grains".into(), 2000)).or_default().add_failure();
        measured.missing.insert(("grains".into(), 3000), "too large".into());
        let report = SweepReport::new(&sweep, &measured);
        assert_eq!(
            report.lines(),
            [
                ["grains", "per_s", "us"],
                ["1,000", "5.00 (5.00 .. 5.00)", "1.00 (1.00 .. 1.00)"],
                ["2,000", "failed", "failed"],
                ["3,000", "missing: too large", "–"],
            ]
        );
        assert_eq!(Vec::from_iter(report.failures()), [("2,000".into(), "failed in 1 of 1 passes")]);
    }
}
