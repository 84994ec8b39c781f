//! `milletctl data import --replace`: one pass over a file, which compares or replaces each grain as a whole.

use std::collections::BTreeSet;

use futures::future::join_all;
use millet_core::limits;
use millet_proto::admin::{
    GrainName, ReplaceGrainRequest, ReplaceGrainResponse, data_service_client::DataServiceClient,
};
use serde_json::json;
use tonic::Status;

use super::{
    difference,
    lines::{Grains, Lines, Part, Source, TASKS, grain_of},
};
use crate::{
    input::{self, shown},
    json,
    output::Answer,
    progress::{self, Progress},
    session::Link,
    text::{clean, count, size},
};

/// The grains that are asked for at a time, so that stores can group their commits.
const AT_ONCE: usize = 32;
/// The lines of one grain. They travel to its node in one message.
const GRAIN_BYTES: usize = limits::MESSAGE_BYTES - 1024;
/// The grains whose differences are shown.
const SHOWN: usize = 1000;

/// What a pass has found.
#[derive(Default)]
pub(super) struct Replaced {
    /// The grains that change.
    pub(super) names: Vec<String>,
    /// The chosen types and grains that have no state in the file.
    pub(super) missing: BTreeSet<String>,
    unchanged_count: u64,
    /// The grains that keep something which never goes back.
    not_rewound_count: u64,
    shown: Vec<ReplaceGrainResponse>,
    has_hidden_grains: bool,
    has_system_grains: bool,
    has_work: bool,
    has_tasks: bool,
}

pub(super) struct Pass {
    data: DataServiceClient<Link>,
    /// Without a grain.
    ask: ReplaceGrainRequest,
    /// The last one may get more lines.
    waiting: Vec<ReplaceGrainRequest>,
    last_line: u64,
    seen: Grains,
    sum: Replaced,
}

impl Pass {
    pub(super) fn new(data: DataServiceClient<Link>, ask: ReplaceGrainRequest) -> Self {
        let (waiting, last_line, seen, sum) = Default::default();
        Self { data, ask, waiting, last_line, seen, sum }
    }

    /// With `clears_missing`, the chosen grains that the file lacks become empty.
    pub(super) async fn run(mut self, source: &Source, clears_missing: bool) -> Result<Replaced, Status> {
        let (mut lines, mut progress) = (Lines::new(source, Part::States)?, Progress::begin());
        let (mut numbers, mut is_last) = (1.., false);
        while !is_last {
            let mut batch = String::new();
            is_last = lines.fill(&mut batch)?;
            for (line, number) in batch.lines().zip(&mut numbers).filter(|(line, _)| !line.trim().is_empty())
            {
                self.add(number, line)
                    .map_err(|why| Status::invalid_argument(format!("line {number}: {why}")))?;
            }
            let unfinished = self.waiting.pop();
            self.send().await?;
            self.waiting.extend(unfinished);
            progress.show(&format!(
                "{} {}",
                if self.ask.dry_run { "compared" } else { "replaced" },
                lines.progress()
            ));
        }
        for name in lines.unseen.iter().filter(|_| clears_missing).filter_map(|name| input::name(name).ok()) {
            self.waiting.push(ReplaceGrainRequest { name: Some(name), ..self.ask.clone() });
        }
        self.send().await?;
        Ok(Replaced { missing: lines.unseen, has_work: lines.omitted_count > 0, ..self.sum })
    }

    fn add(&mut self, number: u64, line: &str) -> Result<(), String> {
        let (ty, key) =
            grain_of(line).ok_or(r#"write one JSON object with "type" and "key" in each line"#)?;
        if ty.starts_with("millet.") {
            self.sum.has_system_grains = true;
            return Ok(());
        }
        self.sum.has_tasks |= line.contains(&format!(r#""table":"{TASKS}""#));
        let name = Some(GrainName { r#type: ty.clone(), key: key.clone() });
        let mut grain = match self.waiting.pop_if(|last| last.name == name) {
            Some(grain) => grain,
            None if self.seen.insert((ty, key)) => {
                ReplaceGrainRequest { name, first_line: number, ..self.ask.clone() }
            }
            None => return Err("its grain has earlier lines too; put each grain's lines together".into()),
        };
        // So that the node counts the lines as the file does.
        grain.lines.extend((self.last_line.max(grain.first_line)..number).map(|_| "\n").chain([line]));
        if grain.lines.len() > GRAIN_BYTES {
            let limit = size(GRAIN_BYTES as u64);
            return Err(format!(
                "its grain has over {limit} of lines, which is too much for --replace; use --overwrite"
            ));
        }
        self.waiting.push(grain);
        self.last_line = number;
        Ok(())
    }

    async fn send(&mut self) -> Result<(), Status> {
        for grains in std::mem::take(&mut self.waiting).chunks(AT_ONCE) {
            for answer in join_all(grains.iter().map(|ask| replace(self.data.clone(), ask))).await {
                self.sum.add(answer?);
            }
        }
        Ok(())
    }
}

/// A write is not retried: that could undo what the grain has saved since the first one.
async fn replace(
    mut data: DataServiceClient<Link>,
    ask: &ReplaceGrainRequest,
) -> Result<ReplaceGrainResponse, Status> {
    match ask.dry_run {
        true => progress::patiently(async || data.replace_grain(ask.clone()).await).await,
        false => progress::once(data.replace_grain(ask.clone())).await,
    }
}

impl Replaced {
    fn add(&mut self, grain: ReplaceGrainResponse) {
        let (changes, keeps) = (!grain.differences.is_empty(), !grain.not_rewound.is_empty());
        self.names.extend(changes.then(|| shown(grain.name.as_ref())));
        self.unchanged_count += u64::from(!changes);
        self.not_rewound_count += u64::from(keeps);
        if changes || keeps {
            self.has_hidden_grains |= self.shown.len() == SHOWN;
            self.shown.extend((!self.has_hidden_grains).then_some(grain));
        }
    }

    pub(super) fn differences(&self) -> String {
        let mut text = String::new();
        for ReplaceGrainResponse { name, differences, omitted, not_rewound } in &self.shown {
            text += &format!("{}\n{}", clean(&shown(name.as_ref())), difference::text(differences, *omitted));
            text.extend(
                not_rewound
                    .iter()
                    .map(|state| format!("  = {}: differs, and never goes back\n", clean(state))),
            );
        }
        if self.has_hidden_grains {
            text += &format!("these are the first {SHOWN} grains; -o name lists all that change\n");
        }
        text
    }

    pub(super) fn answer(self, file: &str, dry_run: bool) -> Answer {
        let (written, unchanged) = (self.names.len() as u64, self.unchanged_count);
        let value = json!({
            "dryRun": dry_run, "file": file, "grains": Vec::from_iter(self.shown.iter().map(json::of)),
            "missing": self.missing, "notRewound": self.not_rewound_count, "unchanged": unchanged, "written": written,
        });
        let verb = if dry_run { "would be replaced" } else { "replaced" };
        let text = format!(
            "{}{}: {} {verb}, {unchanged} unchanged\n",
            self.differences(),
            clean(file),
            count(written, "grain")
        );
        let notes = [
            (
                self.not_rewound_count > 0,
                "what is marked = stays without --rewind: a purchase that it records is not made again",
            ),
            (self.has_system_grains, "the file's grains of Millet's own types are left out"),
            (self.has_work, "the file's reminders and messages are left out; the cluster's stay"),
            (self.has_tasks, "the file's stored tasks are left out; the cluster's stay"),
        ];
        let answer = Answer::value(value, text, self.names).rows(&self.shown);
        notes.into_iter().filter(|(applies, _)| *applies).fold(answer, |answer, (_, note)| answer.note(note))
    }
}
