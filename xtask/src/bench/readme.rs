//! The README's table of figures. It is made from the saved report alone, so a test can compare the two without
//! measuring.

use std::{collections::BTreeSet, iter::once};

use anyhow::{Context, Result};

use super::{
    figures::{Spread, grouped, short, with_failure},
    saved::{self, Section},
};

/// The table stands between these two marks.
const START: &str = "<!-- bench: figures -->\n";
const END: &str = "\n<!-- end -->";

/// The servers that the table compares Millet with.
pub const PROGRAMS: [&str; 4] = ["etcd", "pgbench", "redis-server", "$NAKAMA"];

const LINES: &[Line] = &[
    line("calls within a node", "ask-key", ["per_s", "millet"], Unit::PerSecond)
        .beside("xtra", ["per_s", "xtra"]),
    line("calls between two processes", "remote-64", ["per_s", "millet"], Unit::PerSecond)
        .beside("rio-rs", ["per_s", "rio-rs"]),
    line("saves, three copies", "state-write", ["per_s", "millet"], Unit::PerSecond)
        .beside("etcd", ["per_s", "etcd"]),
    line("transfers, one copy", "fair-transfer-1", ["per_s", "millet"], Unit::PerSecond)
        .beside("PostgreSQL", ["per_s", "PostgreSQL"]),
    line("… with one caller", "fair-transfer-1", ["one_p50_us", "millet"], Unit::Micros)
        .beside("PostgreSQL", ["one_p50_us", "PostgreSQL"]),
    line("leaderboard updates", "rank-built-in", ["small/update_per_s", "1,000,000"], Unit::PerSecond)
        .beside("Redis", ["always-small/update_per_s", "1,000,000"]),
    line("CPU time of a game's mean call", "game", ["mean_us", "millet"], Unit::Micros)
        .beside("Nakama", ["mean_us", "Nakama"]),
    line("… of a logout and login", "game", ["log_in_again_us", "millet"], Unit::Micros)
        .beside("Nakama", ["log_in_again_us", "Nakama"]),
    line("10,000 logins after a crash", "game-storm", ["all_in_s", "millet"], Unit::Seconds)
        .beside("Nakama", ["all_in_s", "Nakama"]),
    line("an idle grain", "idle-bytes", ["bytes", "millet"], Unit::Bytes)
        .beside("rio-rs", ["bytes", "rio-rs"]),
    line("failover, p99", "failover", ["p99_ms", "millet"], Unit::Millis),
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
    Seconds,
    Bytes,
}

/// Whether the table has a figure of this row or sweep.
pub fn shows(name: &str) -> bool {
    LINES.iter().any(|line| line.section == name)
}

/// The README with the table of these sections.
pub fn render(readme: &str, sections: &[Section<'_>]) -> Result<String> {
    let (before, rest) = readme.split_once(START).with_context(|| format!("the README lacks {START:?}"))?;
    let (_, after) = rest.split_once(END).with_context(|| format!("the README lacks {END:?}"))?;
    Ok([before, START, &table(sections), END, after].concat())
}

fn table(sections: &[Section<'_>]) -> String {
    let saved = |line: &Line| sections.iter().find(|section| section.name == line.section);
    let lines = LINES.iter().filter_map(|line| Some(line.cells(saved(line)?)));
    let table = saved::table(once(saved::cells("work | Millet | in the same run | Millet is")).chain(lines));
    let runs = || sections.iter().filter(|section| shows(section.name)).map(|section| &section.run);
    let origins: BTreeSet<_> = runs()
        .map(|run| format!("{}, profile {}, commit {}", run.hardware, run.profile, run.commit))
        .collect();
    let mut text = format!("{table}\nMeasured on {}.", Vec::from_iter(origins).join("; "));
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
            Self::Seconds => number + " s",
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

    const RUN: &str =
        "CPU, 2 cores. Profile: `dist`. Allocator: any. Passes: 3.\nCommit abc, load 0.5 at the start.";

    #[test]
    fn only_the_table_is_replaced() {
        let readme = render(&format!("before\n{START}stale{END}\nafter\n"), &[]).unwrap();
        assert_eq!(readme, format!("before\n{START}{}{END}\nafter\n", table(&[])));
        assert!(render("no marks", &[]).is_err());
    }

    #[test]
    fn a_row_is_named_below_the_table_until_it_is_saved() {
        let file = format!(
            "\n## state-write\n| figure | millet | etcd |\n| per_s | 2 (1 .. 3) | 5 (4 .. 6) |\n{RUN}"
        );
        let text = table(&saved::read(&file).unwrap());
        assert!(text.contains("three copies | 2.00/s | etcd: 5.00/s | behind |"), "{text}");
        assert!(text.contains("CPU, 2 cores, profile `dist`, commit abc."), "{text}");
        assert!(text.contains("`failover`") && !text.contains("`state-write`"), "{text}");
    }

    #[test]
    fn a_line_says_who_leads_and_who_has_failed() {
        let file = format!(
            "\n## a\n| figure | millet | far | near |\n| x | 2 (1 .. 3) | 5 (4 .. 6) | 4 (3 .. 5) |\n- dead: failed.\n{RUN}"
        );
        let sections = saved::read(&file).unwrap();
        let cells =
            |unit, peer| line("", "a", ["x", "millet"], unit).beside(peer, ["x", peer]).cells(&sections[0]);
        assert_eq!(cells(Unit::PerSecond, "far")[1..], ["2.00/s", "far: 5.00/s", "behind"]);
        assert_eq!(cells(Unit::Micros, "far")[3], "ahead");
        assert_eq!(cells(Unit::Micros, "near")[3], "level");
        assert_eq!(cells(Unit::Micros, "dead")[2..4], ["dead: **failed**", ""]);
    }
}
