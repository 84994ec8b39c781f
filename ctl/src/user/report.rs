//! Prints each row's result as it comes, so an interrupted import has shown what it did. JSON and YAML come at the end.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IsTerminal as _},
};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::row::{Row, Step};
use crate::{
    exit::{Exit, Trouble},
    output::{self, Answer, Form, Grid, Output, line},
    progress::Progress,
    text::{clean, columns, count},
};

/// A longer id does not widen the other rows.
const ID_WIDTH: usize = 36;
const RESULT_WIDTH: usize = "unchanged".len();

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Created,
    Updated,
    Unchanged,
    Merged,
    Skipped,
    Refused,
}

pub(super) struct Report {
    output: Output,
    dry_run: bool,
    row_count: usize,
    widths: [usize; 4],
    /// The table's first line, until the first result. A command that fails before has printed nothing.
    lacks_header: bool,
    counts: BTreeMap<Outcome, usize>,
    refused_rows: BTreeSet<usize>,
    kept: Vec<Value>,
    /// `None` where the results themselves scroll past.
    progress: Option<Progress>,
}

impl Report {
    pub(super) fn begin(form: &Form, rows: &[Row], dry_run: bool) -> Result<Self, Trouble> {
        if !form.columns.is_empty() {
            return Err(Trouble::usage("an import prints all its columns", "leave --columns out"));
        }
        let number_width = rows.last().map_or(0, |row| row.number.to_string().len());
        let id_width = rows.iter().map(|row| columns(&row.id)).max().unwrap_or(0).clamp(2, ID_WIDTH);
        let is_kept = matches!(form.output, Output::Json | Output::Yaml);
        Ok(Self {
            output: form.output,
            dry_run,
            row_count: rows.len(),
            widths: [number_width.max(3), id_width, RESULT_WIDTH, 0],
            lacks_header: form.headers,
            counts: BTreeMap::new(),
            refused_rows: BTreeSet::new(),
            kept: Vec::new(),
            progress: (is_kept || !io::stdout().is_terminal()).then(Progress::begin),
        })
    }

    pub(super) fn add(
        &mut self,
        row: &Row,
        mut outcome: Outcome,
        mut notes: Vec<String>,
    ) -> Result<(), Trouble> {
        if let Step::Merge(first) = row.step {
            notes.push(format!("it goes with row {first}"));
            if self.refused_rows.contains(&first) {
                outcome = Outcome::Refused;
            }
        }
        notes.extend(row.notes.iter().cloned());
        if outcome == Outcome::Refused {
            self.refused_rows.insert(row.number);
        }
        *self.counts.entry(outcome).or_default() += 1;
        let text = self.render(row, outcome, &notes);
        if !output::print_while_read(&text)? {
            let what = format!("stopped at row {}: nobody reads the results", row.number);
            return Err(Trouble::new(Exit::Unknown, what, "run it again, with its output to a file"));
        }
        if let Some(progress) = &mut self.progress {
            let done: usize = self.counts.values().sum();
            progress.show(&format!("{done} of {} rows, {} refused", self.row_count, self.refused_rows.len()));
        }
        Ok(())
    }

    pub(super) fn end(self) -> Answer {
        let counts = Vec::from_iter(self.counts.iter().map(|(outcome, n)| format!("{n} {}", word(*outcome))));
        let dry = if self.dry_run { "; nothing was stored (dry run)" } else { "" };
        let has_stored = !self.dry_run && self.counts.keys().any(|outcome| *outcome <= Outcome::Unchanged);
        let exit = match (self.refused_rows.is_empty(), has_stored) {
            (true, _) => Exit::Done,
            (false, true) => Exit::Unknown,
            (false, false) => Exit::Failed,
        };
        let summary = format!("{}: {}{dry}", count(self.row_count as u64, "row"), counts.join(", "));
        Answer::local(self.kept, Grid::of::<()>(&[], &[]), Vec::new()).note(summary).exit(exit)
    }

    fn render(&mut self, row: &Row, outcome: Outcome, notes: &[String]) -> String {
        let object = || json!({ "row": row.number, "id": row.id, "result": outcome, "notes": notes });
        match self.output {
            Output::Table | Output::Wide => {
                let id = if row.id.is_empty() { "-".into() } else { clean(&row.id) };
                let cells = [row.number.to_string(), id, word(outcome), clean(&notes.join("; "))];
                let header =
                    std::mem::take(&mut self.lacks_header).then_some(["ROW", "ID", "RESULT", "NOTES"]);
                let lines = header.into_iter().chain([cells.each_ref().map(String::as_str)]);
                lines.map(|cells| line(cells.into_iter().zip(self.widths))).collect()
            }
            Output::Jsonl => format!("{}\n", object()),
            Output::Name if outcome <= Outcome::Unchanged => clean(&row.id) + "\n",
            Output::Name => String::new(),
            Output::Json | Output::Yaml => {
                self.kept.push(object());
                String::new()
            }
        }
    }
}

fn word(outcome: Outcome) -> String {
    format!("{outcome:?}").to_lowercase()
}
