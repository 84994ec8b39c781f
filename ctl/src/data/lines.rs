//! Reads the file of an import as people save it, and notices an export that was cut off. Nodes parse its data.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{BufRead as _, BufReader, Read as _, Seek as _},
    time::UNIX_EPOCH,
};

use millet_core::{
    limits,
    text::{self, NotText},
};
use serde::Deserialize;
use serde_json::Value;
use tonic::Status;

use crate::text::{millis, size};

/// The table of a grain's stored tasks.
pub(super) const TASKS: &str = "millet.tasks";
/// The first and the last line of an export. Other files need neither.
pub(super) const BEGIN: &str = r#"{"export":"begin"}"#;
pub(super) const END: &str = r#"{"export":"end"}"#;
const CUT_OFF: &str = r#"the export was cut off here; export it again, or add the line {"export":"end"}"#;
/// A request takes no further line after so many bytes.
const BATCH_BYTES: usize = 1024 * 1024;
/// The largest value in base64, with the rest of its line.
const LINE_BYTES: usize = limits::STATE_BYTES * 3 / 2;
const PARTITIONS: &str = "millet.Topic";

/// Types and keys.
pub(super) type Grains = BTreeSet<(String, String)>;

/// A file, and what is wanted of it.
pub(super) struct Source {
    pub(super) file: File,
    /// Types and `TYPE/KEY`s. Empty: everything.
    pub(super) chosen: BTreeSet<String>,
    /// The type of a chosen grain must have a line too, so that a mistyped one is noticed.
    pub(super) needs_types: bool,
}

/// The lines that a pass sends.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    States,
    /// The states of topics' partitions.
    Partitions,
    StatesExceptPartitions,
    /// The reminders and messages of all grains but these.
    WorkExcept(&'a Grains),
    WorkOf(&'a Grains),
}

/// One pass over a file.
pub(super) struct Lines<'a> {
    source: BufReader<&'a File>,
    chosen: &'a BTreeSet<String>,
    /// What is chosen, and has had no line of a state or table so far.
    pub(super) unseen: BTreeSet<String>,
    part: Part<'a>,
    count: u64,
    read_bytes: u64,
    total_bytes: u64,
    is_in_export: bool,
    /// Expiries whose time has passed.
    pub(super) overdue_count: u64,
    /// Lines of work that are not in its part.
    pub(super) omitted_count: u64,
    /// Whether a line has had a state of a topic's partition.
    pub(super) has_partitions: bool,
}

/// What this tool reads of a line.
#[derive(Deserialize)]
pub(super) struct Head {
    r#type: String,
    key: Value,
    /// The grain whose reminder this message changes.
    pub(super) of: Option<(String, String)>,
    /// Only a line of work has it.
    pub(super) origin: Option<String>,
    pub(super) era: Option<u64>,
    pub(super) table: Option<String>,
    pub(super) rows: Option<u64>,
}

impl Head {
    pub(super) fn of(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }

    /// The type and key of the grain that the line belongs to.
    pub(super) fn grain(&self) -> (String, String) {
        let key = || self.key.as_str().map_or_else(|| self.key.to_string(), String::from);
        self.of.clone().unwrap_or_else(|| (self.r#type.clone(), key()))
    }
}

impl<'a> Lines<'a> {
    pub(super) fn new(source: &'a Source, part: Part<'a>) -> Result<Self, Status> {
        let (mut file, chosen) = (&source.file, &source.chosen);
        let total_bytes = file.rewind().and_then(|()| file.metadata()).map_err(unreadable)?.len();
        let (count, read_bytes, is_in_export, overdue_count, omitted_count) = Default::default();
        let types = chosen.iter().filter(|_| source.needs_types).filter_map(|name| name.split_once('/'));
        Ok(Self {
            source: BufReader::new(file),
            chosen,
            unseen: types.map(|(ty, _)| ty.into()).chain(chosen.clone()).collect(),
            part,
            count,
            read_bytes,
            total_bytes,
            is_in_export,
            overdue_count,
            omitted_count,
            has_partitions: false,
        })
    }

    /// Adds whole lines until they make a batch. True at the end of the file.
    pub(super) fn fill(&mut self, batch: &mut String) -> Result<bool, Status> {
        let now_ms = UNIX_EPOCH.elapsed().map_or(0, millis);
        while batch.len() < BATCH_BYTES {
            let mut line = Vec::new();
            self.source.by_ref().take(LINE_BYTES as u64).read_until(b'\n', &mut line).map_err(unreadable)?;
            self.read_bytes += line.len() as u64;
            let added = match (line.len(), text::read(&line)) {
                (0, _) if self.count == 0 => Err("the file is empty; export it again"),
                (0, _) if self.is_in_export => Err(CUT_OFF),
                (0, _) => return Ok(true),
                (LINE_BYTES, _) => Err("it is too long; write one state or row in each line"),
                (_, Err(NotText::Utf16)) => Err("it is saved as UTF-16; save the file as UTF-8"),
                (_, Err(_)) => Err("it is not UTF-8; unpack the file, or save it as UTF-8"),
                (_, Ok(text)) => text.lines().try_for_each(|line| self.add(batch, line, now_ms)),
            };
            added.map_err(|why| Status::invalid_argument(format!("line {}: {why}", self.count + 1)))?;
        }
        Ok(false)
    }

    pub(super) fn progress(&self) -> String {
        format!("{} of {}", size(self.read_bytes), size(self.total_bytes))
    }

    /// An era belongs to all grains. A line that names no grain goes to the node, which says what is wrong with it.
    fn is_chosen(&mut self, line: &str) -> bool {
        let head = (!self.chosen.is_empty()).then(|| Head::of(line)).flatten();
        let Some(head) = head.filter(|head| head.era.is_none()) else { return true };
        let (ty, key) = head.grain();
        let names = [format!("{ty}/{key}"), ty];
        for name in names.iter().filter(|_| head.origin.is_none()) {
            self.unseen.remove(name);
        }
        names.iter().any(|name| self.chosen.contains(name))
    }

    fn is_in_part(&mut self, line: &str) -> bool {
        let Some(grain) = grain_of_work(line) else { return self.is_state_in_part(line) };
        let is_in_part = match self.part {
            Part::States | Part::Partitions | Part::StatesExceptPartitions => false,
            Part::WorkExcept(grains) => !grains.contains(&grain),
            Part::WorkOf(grains) => grains.contains(&grain),
        };
        self.omitted_count += u64::from(!is_in_part);
        is_in_part
    }

    fn is_state_in_part(&mut self, line: &str) -> bool {
        let is_partition =
            line.contains(PARTITIONS) && Head::of(line).is_some_and(|head| head.r#type == PARTITIONS);
        self.has_partitions |= is_partition;
        match self.part {
            Part::States => true,
            Part::Partitions => is_partition,
            Part::StatesExceptPartitions => !is_partition,
            Part::WorkExcept(_) | Part::WorkOf(_) => false,
        }
    }

    /// A mark or a line of another part becomes blank, so that the node counts the lines as the file does.
    fn add(&mut self, batch: &mut String, line: &str, now_ms: u64) -> Result<(), &'static str> {
        let line = if self.is_chosen(line) { line } else { "" };
        let is = |mark: &str| line.bytes().filter(|byte| !byte.is_ascii_whitespace()).eq(mark.bytes());
        match (is(BEGIN), is(END)) {
            (true, _) if self.is_in_export => return Err(CUT_OFF),
            (false, false) => batch.extend(self.is_in_part(line).then_some(line)),
            (begins, _) => self.is_in_export = begins,
        }
        batch.push('\n');
        self.count += 1;
        self.overdue_count += u64::from(expiry_ms(line).is_some_and(|at_ms| at_ms <= now_ms));
        Ok(())
    }
}

/// Removes from a batch what the node has taken.
pub(super) fn consume(batch: &mut String, taken_bytes: u64) -> Result<(), Status> {
    let rest = usize::try_from(taken_bytes).ok().and_then(|taken| batch.get(taken..));
    *batch = rest.ok_or_else(|| Status::internal("the node has taken more than was sent"))?.into();
    Ok(())
}

fn unreadable(error: std::io::Error) -> Status {
    Status::invalid_argument(error.to_string())
}

pub(super) fn grain_of(line: &str) -> Option<(String, String)> {
    Some(Head::of(line)?.grain())
}

fn grain_of_work(line: &str) -> Option<(String, String)> {
    let head = line.contains(r#""origin""#).then(|| Head::of(line))??;
    head.origin.is_some().then(|| head.grain())
}

fn expiry_ms(line: &str) -> Option<u64> {
    const STATE: &str = "millet.expiry";
    let json: Value = line.contains(STATE).then(|| serde_json::from_str(line))?.ok()?;
    json["value"]["at_ms"].as_u64().filter(|_| json["state"] == STATE)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_waiting_change_of_a_reminder_is_work_of_its_grain() {
        let line = r#"{"type":"millet.Reminders","key":"16","of":["game.Diary","1"],"origin":"old"}"#;
        assert_eq!(super::grain_of_work(line), Some(("game.Diary".into(), "1".into())));
    }
}
