//! The README's table of figures, and the manual's tables of runs. Both are made from the saved results alone, so a
//! test can compare them without measuring.

use std::{collections::BTreeSet, fs, iter::once, path::Path};

use anyhow::{Context, Result};

use super::{
    figures::{Spread, grouped, short, with_failure},
    page,
    saved::{self, Section},
};

/// The servers that the table compares Millet with.
pub const PROGRAMS: [&str; 3] = ["etcd", "pgbench", "redis-server"];

const LINES: &[Line] = &[
    line("calls within a node", "ask-key", ["per_s", "millet"], Unit::PerSecond)
        .beside("xtra", ["per_s", "xtra"]),
    line("calls between two processes", "remote-64", ["per_s", "millet"], Unit::PerSecond)
        .beside("rio-rs", ["per_s", "rio-rs"]),
    line("… one caller", "remote-one", ["p50_us", "millet"], Unit::Micros)
        .beside("rio-rs", ["p50_us", "rio-rs"]),
    line("saves of 1,000 grains", "state-write", ["per_s", "millet"], Unit::PerSecond)
        .beside("etcd", ["per_s", "etcd"]),
    line("… one caller", "state-write", ["one_p50_us", "millet"], Unit::Micros)
        .beside("etcd", ["one_p50_us", "etcd"]),
    line("saves of 10,000 grains", "commit-transfer", ["per_s", "plain saves"], Unit::PerSecond),
    line("10 KB saves of 100,000 grains", "data-built-in", ["100,000", "per_s"], Unit::PerSecond),
    line(
        "transfers between two grains, one copy each",
        "fair-transfer-1",
        ["per_s", "millet"],
        Unit::PerSecond,
    )
    .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line("… one caller", "fair-transfer-1", ["one_p50_us", "millet"], Unit::Micros)
        .beside("PostgreSQL", ["one_p50_us", "PostgreSQL"]),
    line("… 62 % on one account", "fair-zipf-1", ["per_s", "millet"], Unit::PerSecond)
        .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line(
        "transfers between two grains, three copies each",
        "fair-transfer-3",
        ["per_s", "millet"],
        Unit::PerSecond,
    )
    .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line("… one caller", "fair-transfer-3", ["one_p50_us", "millet"], Unit::Micros)
        .beside("PostgreSQL", ["one_p50_us", "PostgreSQL"]),
    line("… 62 % on one account", "fair-zipf-3", ["per_s", "millet"], Unit::PerSecond)
        .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line("… from three nodes to one shop", "fair-shop", ["per_s", "millet"], Unit::PerSecond)
        .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line(
        "local transfers, three copies against one",
        "commit-transfer",
        ["per_s", "millet"],
        Unit::PerSecond,
    )
    .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line("… one caller", "commit-transfer", ["one_p50_us", "millet"], Unit::Micros)
        .beside("PostgreSQL", ["one_p50_us", "PostgreSQL"]),
    line("… 62 % on one account", "commit-zipf", ["per_s", "millet"], Unit::PerSecond)
        .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line(
        "updates of a leaderboard of 10,000",
        "rank-built-in",
        ["small/update_per_s", "1,000,000"],
        Unit::PerSecond,
    )
    .beside("Redis", ["always-small/update_per_s", "1,000,000"]),
    line("memory of an idle grain", "idle-bytes", ["bytes", "millet"], Unit::Bytes)
        .beside("rio-rs", ["bytes", "rio-rs"]),
    line("failover of 10,000 grains, p99", "failover", ["p99_ms", "millet"], Unit::Millis),
    line(
        "… with [the launcher](docs/operate/launcher.md)",
        "failover",
        ["launched_p99_ms", "millet"],
        Unit::Millis,
    ),
];

/// One line of the README's table.
struct Line {
    work: &'static str,
    /// The row or sweep that measures it.
    section: &'static str,
    ours: Cell,
    unit: Unit,
    peer: Option<(&'static str, Cell)>,
}

/// A line and a column of a saved table.
type Cell = [&'static str; 2];

#[derive(Clone, Copy, PartialEq)]
enum Unit {
    PerSecond,
    Micros,
    Millis,
    Bytes,
}

/// Whether the table has a figure of this row or sweep.
pub fn shows(name: &str) -> bool {
    LINES.iter().any(|line| line.section == name)
}

/// Writes the tables into their pages.
pub fn write(root: &Path) -> Result<()> {
    pages(root)?.into_iter().try_for_each(|(path, text)| fs::write(root.join(path), text).context(path))
}

/// Each page, and the text that it should have.
fn pages(root: &Path) -> Result<Vec<(&'static str, String)>> {
    let read = |path: &'static str| fs::read_to_string(root.join(path)).context(path);
    let (rows, sweeps) = (read("benches/results/rows.md")?, read("benches/results/sweeps.md")?);
    let (rows, sweeps) = (saved::read(&rows)?, saved::read(&sweeps)?);
    let blocks = [
        ("docs/performance.md", "runs", saved::runs(&rows)),
        ("docs/scaling.md", "runs", saved::runs(&sweeps)),
        ("README.md", "figures", table(&Vec::from_iter(rows.into_iter().chain(sweeps)))),
    ];
    let pages = blocks.into_iter().map(|(path, name, block)| {
        let mut text = read(path)?;
        page::replace(&mut text, name, |_| block).context(path)?;
        Ok((path, text))
    });
    pages.collect()
}

fn table(sections: &[Section<'_>]) -> String {
    let saved = |line: &Line| sections.iter().find(|section| section.name == line.section);
    let lines = LINES.iter().filter_map(|line| Some(line.cells(saved(line)?)));
    let head = page::cells("work | Millet | in the same run | Millet is | commit, load");
    let table = page::table(once(head).chain(lines));
    let runs = || sections.iter().filter(|section| shows(section.name)).map(|section| &section.run);
    let machines: BTreeSet<_> =
        runs().map(|run| format!("{}, profile {}", run.hardware, run.profile)).collect();
    let mut text = format!("{table}\nMachine: {}.", Vec::from_iter(machines).join("; "));
    if runs().any(saved::Run::was_busy) {
        text += " **A load above half the cores means a busy machine: those figures are rough.**";
    }
    let unsaved: BTreeSet<_> =
        LINES.iter().filter(|line| saved(line).is_none()).map(|line| line.section).collect();
    if !unsaved.is_empty() {
        text += &format!(" No results are saved of `{}`.", Vec::from_iter(unsaved).join("`, `"));
    }
    text
}

const fn line(work: &'static str, section: &'static str, ours: Cell, unit: Unit) -> Line {
    Line { work, section, ours, unit, peer: None }
}

impl Line {
    const fn beside(self, peer: &'static str, cell: Cell) -> Self {
        Self { peer: Some((peer, cell)), ..self }
    }

    fn cells(&self, section: &Section<'_>) -> Vec<String> {
        let figure = |[line, column]: Cell| section.figure(line, column);
        // A row's sides are columns, and a sweep's points may be lines.
        let failure = |cell: Cell| cell.into_iter().find_map(|side| section.failure(side));
        let show = |cell| {
            let median = figure(cell).map(|spread| self.unit.show(spread.median));
            with_failure(median, failure(cell)).unwrap_or_else(|| "not measured".into())
        };
        let verdict =
            self.peer.and_then(|(_, cell)| Some(self.unit.compare(figure(self.ours)?, figure(cell)?)));
        vec![
            self.work.into(),
            show(self.ours),
            self.peer.map(|(name, cell)| format!("{name}: {}", show(cell))).unwrap_or_default(),
            verdict.unwrap_or_default().into(),
            format!("{}, {}", section.run.commit, section.run.load),
        ]
    }
}

impl Unit {
    fn show(self, value: f64) -> String {
        let number = if (1e3..1e6).contains(&value) { grouped(value as u64) } else { short(value) };
        match self {
            Self::PerSecond => number + "/s",
            Self::Micros => number + " µs",
            Self::Millis => number + " ms",
            Self::Bytes => number + " bytes",
        }
    }

    /// A side leads only if its worst pass beats the other's best.
    fn compare(self, ours: Spread, theirs: Spread) -> &'static str {
        if ours.min <= theirs.max && theirs.min <= ours.max {
            "level"
        } else if (ours.median > theirs.median) == (self == Self::PerSecond) {
            "ahead"
        } else {
            "behind"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_readme_and_the_manual_show_the_saved_results() {
        let root = crate::root();
        for (path, text) in pages(&root).unwrap() {
            let is_current = text == fs::read_to_string(root.join(path)).unwrap();
            assert!(is_current, "{path} differs from benches/results; run `cargo xtask bench --render`");
            assert!(
                path != "README.md" || !text.contains("not measured |"),
                "a figure of the README is not saved"
            );
        }
    }

    #[test]
    fn a_row_is_named_below_the_table_until_it_is_saved() {
        let file = "CPU, 2 cores. Profile: `dist`. Allocator: any. Passes: 3.\nCommit abc, load 0.5 at the start.\n\
                    ## fair-shop\n| figure | millet | PostgreSQL |\n| per_s | 2 (1 .. 3) | 5 (4 .. 6) |\n";
        let text = table(&saved::read(file).unwrap());
        assert!(text.contains("one shop | 2.00/s | PostgreSQL: 5.00/s | behind |"), "{text}");
        assert!(text.contains("`fair-zipf-1`") && !text.contains("`fair-shop`"), "{text}");
    }

    #[test]
    fn a_line_says_who_leads_and_who_has_failed() {
        let file = "CPU, 2 cores. Profile: `dist`. Allocator: any. Passes: 3.\nCommit abc, load 0.5 at the start.\n## a\n\
                    | figure | millet | far | near |\n| x | 2 (1 .. 3) | 5 (4 .. 6) | 4 (3 .. 5) |\n- dead: failed.\n";
        let sections = saved::read(file).unwrap();
        let cells =
            |unit, peer| line("", "a", ["x", "millet"], unit).beside(peer, ["x", peer]).cells(&sections[0]);
        assert_eq!(cells(Unit::PerSecond, "far")[1..], ["2.00/s", "far: 5.00/s", "behind", "abc, 0.5"]);
        assert_eq!(cells(Unit::Micros, "far")[3], "ahead");
        assert_eq!(cells(Unit::Micros, "near")[3], "level");
        assert_eq!(cells(Unit::Micros, "dead")[2..4], ["dead: **failed**", ""]);
    }
}
