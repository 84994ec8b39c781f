//! The files of `benches/results`: writes the section of a row or sweep, and reads figures and their runs back. Pure.
//!
//! A section that ends with no description of a run belongs to the run at the head of its file.

use std::{fmt::Display, iter::once};

use anyhow::{Context, Result};

use super::{
    figures::Spread,
    page::{self, HEADING},
    quiet,
};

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
) -> String {
    let mut text = format!("{HEADING}{name}\n\n{work}.\n\n{table}");
    text.extend(failures.map(|(side, failure)| format!("\n- {side}: {failure}.\n")));
    text
}

/// Reads the sections of a file.
pub fn read(file: &str) -> Result<Vec<Section<'_>>> {
    let mut parts = file.split(HEADING);
    let head = parts.next().unwrap_or_default();
    let sections = parts.map(|text| {
        let name = text.lines().next().unwrap_or_default();
        let run = Run::parse(if text.contains("\nCommit ") { text } else { head });
        Ok(Section { name, run: run.with_context(|| format!("cannot read the run of {name}"))?, text })
    });
    sections.collect()
}

/// A table of the runs that these sections come from.
pub fn runs(sections: &[Section<'_>]) -> String {
    let mut runs: Vec<(&Run<'_>, Vec<String>)> = Vec::new();
    for Section { name, run, .. } in sections {
        match runs.iter_mut().find(|(known, _)| *known == run) {
            Some((_, names)) => names.push(format!("`{name}`")),
            None => runs.push((run, vec![format!("`{name}`")])),
        }
    }
    let lines = runs.into_iter().map(|(run, names)| {
        let load = format!("{}{}", run.load, if run.was_busy() { ", **busy**" } else { "" });
        let machine = format!("{}; {}; {}", run.hardware, run.profile, run.allocator);
        vec![names.join(", "), run.commit.into(), load, run.passes.into(), machine]
    });
    let head = page::cells("figures of | commit | load at the start | passes | machine; profile; allocator");
    page::table(once(head).chain(lines))
}

impl Section<'_> {
    /// The figure in this line and column of its table.
    pub fn figure(&self, line: &str, column: &str) -> Option<Spread> {
        let mut lines = self.text.lines().filter(|line| line.starts_with('|')).map(page::cells);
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

    #[test]
    fn figures_failures_and_runs_are_read_as_they_were_written() {
        let run = |commit, load| Machine::look(&crate::root(), commit, "dist", "mimalloc", load).describe(3);
        let spread = Spread { median: 31_300.0, min: 0.5, max: 4e6 };
        let table = format!("| figure | millet |\n|---|---|\n| per_s | {} |\n", spread.show());
        let row = |name| section(name, "work", &table, once(("etcd", "failed")));
        let file = [run("old", 9999.5), row("a"), row("b"), run("new", 0.25)].join("\n");
        let sections = read(&file).unwrap();
        assert_eq!(sections[1].figure("per_s", "millet"), Some(spread));
        assert_eq!(["millet", "etcd"].map(|side| sections[1].failure(side)), [None, Some("failed")]);
        let runs = runs(&sections);
        assert!(runs.contains("| `a` | old | 9999.5, **busy** | 3 |"), "{runs}");
        assert!(runs.contains("| `b` | new | 0.25 | 3 |"), "{runs}");
    }
}
