//! The report in `benches/results`: the only place where measured times are saved. Pure.
//!
//! Each row or sweep has one section, with a table of its figures and the run that measured them. A new run replaces
//! the sections that it has measured. The report's head is rendered from the sections.

use std::{fmt::Display, iter::once};

use anyhow::{Context, Result};

use super::{figures::Spread, quiet};

/// Where the report is, from the root.
pub const REPORT: &str = "benches/results/report.md";

const INTRODUCTION: &str = "# Benchmark report

`cargo xtask bench --save` writes this file. Do not edit its figures. [The method](../README.md) explains the rows, \
the sweeps and the other systems. A figure's name ends in its unit.

Compare figures only within one run. A run that is marked busy began at a load above half the cores, so its times \
are rough. A dash means that a side has no such figure, or was not installed.
";

/// Begins the section of a row or sweep.
const HEADING: &str = "\n## ";

/// The saved results of one row or sweep.
pub struct Section<'a> {
    pub name: &'a str,
    pub run: Run<'a>,
    text: &'a str,
}

/// Where and when a section was measured.
#[derive(PartialEq)]
pub struct Run<'a> {
    /// The processor and its cores.
    pub hardware: &'a str,
    pub profile: &'a str,
    pub commit: &'a str,
    pub load: f64,
    cores: usize,
    allocator: &'a str,
    passes: &'a str,
}

/// The text of a section. `failures` has the sides or points that have failed in a pass.
pub fn section<'a>(
    name: &str,
    work: &str,
    table: &str,
    failures: impl Iterator<Item = (impl Display, &'a str)>,
    run: &str,
) -> String {
    let mut text = format!("{HEADING}{name}\n\n{work}.\n\n{table}");
    text.extend(failures.map(|(side, failure)| format!("\n- {side}: {failure}.\n")));
    format!("{text}\n{run}\n")
}

/// Reads the sections of a report. A later section takes the place of an earlier one with its name.
pub fn read(report: &str) -> Result<Vec<Section<'_>>> {
    let mut sections: Vec<Section<'_>> = Vec::new();
    for text in report.split(HEADING).skip(1) {
        let name = text.lines().next().unwrap_or_default();
        let run = Run::parse(text).with_context(|| format!("cannot read the run of {name}"))?;
        let section = Section { name, run, text };
        match sections.iter_mut().find(|earlier| earlier.name == name) {
            Some(earlier) => *earlier = section,
            None => sections.push(section),
        }
    }
    Ok(sections)
}

/// The whole report.
pub fn render(sections: &[Section<'_>]) -> String {
    let head = format!("{INTRODUCTION}\n{}", runs(sections));
    Vec::from_iter(once(head.as_str()).chain(sections.iter().map(|section| section.text))).join(HEADING)
}

/// A table of the runs that these sections come from.
fn runs(sections: &[Section<'_>]) -> String {
    let mut runs: Vec<(&Run<'_>, Vec<String>)> = Vec::new();
    for Section { name, run, .. } in sections {
        let link = format!("[{name}](#{name})");
        match runs.iter_mut().find(|(known, _)| *known == run) {
            Some((_, names)) => names.push(link),
            None => runs.push((run, vec![link])),
        }
    }
    let lines = runs.into_iter().map(|(run, names)| {
        let load = format!("{}{}", run.load, if run.was_busy() { ", **busy**" } else { "" });
        let machine = format!("{}; {}; {}", run.hardware, run.profile, run.allocator);
        vec![names.join(", "), run.commit.into(), load, run.passes.into(), machine]
    });
    let head = cells("figures of | commit | load at the start | passes | machine; profile; allocator");
    table(once(head).chain(lines))
}

/// A table in Markdown. The first line is its head.
pub fn table(lines: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut text = String::new();
    for (n, line) in lines.into_iter().enumerate() {
        text += &format!("| {} |\n", line.join(" | "));
        if n == 0 {
            text += &format!("|{}\n", "---|".repeat(line.len()));
        }
    }
    text
}

/// The cells of one line of a table.
pub fn cells(line: &str) -> Vec<String> {
    line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect()
}

impl Section<'_> {
    /// The figure in this line and column of its table.
    pub fn figure(&self, line: &str, column: &str) -> Option<Spread> {
        let mut lines = self.text.lines().filter(|line| line.starts_with('|')).map(cells);
        let at = lines.next()?.iter().position(|title| title == column)?;
        Spread::parse(lines.find(|cells| cells[0] == line)?.get(at)?)
    }

    /// How many passes of this side or point have failed, if any has.
    pub fn failure(&self, side: &str) -> Option<&str> {
        between(self.text, &format!("\n- {side}: "), ".")
    }
}

impl<'a> Run<'a> {
    /// Whether its load is one that `--save` refuses.
    pub fn was_busy(&self) -> bool {
        self.load > quiet::load_limit(self.cores)
    }

    fn parse(text: &'a str) -> Option<Self> {
        let (before, run) = text.split_once("\nCommit ")?;
        let machine = before.lines().next_back()?;
        let hardware = machine.split_inclusive(" cores").next()?;
        Some(Self {
            hardware,
            profile: between(machine, "Profile: ", ".")?,
            commit: run.split(',').next()?,
            load: between(run, "load ", " ")?.parse().ok()?,
            cores: hardware.rsplit(' ').nth(1)?.parse().ok()?,
            allocator: between(machine, "Allocator: ", ".")?,
            passes: between(machine, "Passes: ", ".")?,
        })
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

#[cfg(test)]
mod tests {
    use super::{super::machine::Machine, *};

    const SPREAD: Spread = Spread { median: 31_300.0, min: 0.5, max: 4e6 };

    fn row(name: &str, commit: &str, load: f64) -> String {
        let run = Machine::look(&crate::root(), commit, "dist", "mimalloc", load).describe(3);
        let table = format!("| figure | millet |\n|---|---|\n| per_s | {} |\n", SPREAD.show());
        section(name, "work", &table, once(("etcd", "failed")), &run)
    }

    #[test]
    fn figures_failures_and_runs_are_read_as_they_were_written() {
        let report = row("a", "old", 9999.5) + &row("b", "new", 0.25);
        let sections = read(&report).unwrap();
        assert_eq!(sections[1].figure("per_s", "millet"), Some(SPREAD));
        assert_eq!(["millet", "etcd"].map(|side| sections[1].failure(side)), [None, Some("failed")]);
        let runs = runs(&sections);
        assert!(runs.contains("| [a](#a) | old | 9999.5, **busy** | 3 |"), "{runs}");
        assert!(runs.contains("| [b](#b) | new | 0.25 | 3 |"), "{runs}");
    }

    #[test]
    fn a_new_run_replaces_only_its_own_sections() {
        let rendered = |report: &str| render(&read(report).unwrap());
        let old = rendered(&(row("a", "old", 0.0) + &row("ab", "old", 0.0)));
        let report = rendered(&(old + &row("a", "new", 0.0) + &row("c", "new", 0.0)));
        let commits = Vec::from_iter(read(&report).unwrap().iter().map(|it| (it.name, it.run.commit)));
        assert_eq!(commits, [("a", "new"), ("ab", "old"), ("c", "new")]);
        assert_eq!(rendered(&report), report);
    }
}
