//! One step of an import of stored work: raises the eras in a batch of lines, and brings the other lines to their grains.

use std::collections::BTreeMap;

use futures::{StreamExt as _, future::try_join_all, stream};
use millet_core::{BoxFuture, GrainId, limits};
use millet_runtime::Detached;
use serde::{Deserialize, Serialize};

use super::{
    grain::Entry,
    line::{Line, Work},
    verdict::{Pass, WorkCounts},
};
use crate::{
    data::{error::DataError, import::AT_ONCE, line::KeyKinds, token},
    reminders::export::raise_era,
};

/// The messages of one batch. They fit into one commit.
const MESSAGES: usize = limits::COMMIT_MESSAGES / 2;
/// A reminder takes a save of its own, so it counts as so many messages.
const REMINDER_WEIGHT: usize = 8;
/// One step raises the eras of so many groups of pages.
const ERA_ROUNDS: usize = 16;

/// Brings a grain's lines to its holder.
pub(crate) type Deliver<'a> =
    &'a (dyn Fn(GrainId, Vec<Entry>) -> BoxFuture<'a, Result<WorkCounts, DataError>> + Sync);

/// One step of an import of stored work.
#[derive(Default, Debug)]
pub struct ImportedWork {
    /// So many bytes of the lines are done, perhaps none. The next step begins with the others.
    pub taken_bytes: usize,
    /// What the next step needs.
    pub token: String,
    /// What became of the lines.
    pub counts: WorkCounts,
}

#[derive(Default, Serialize, Deserialize)]
struct Position {
    line_count: u64,
    /// The pages that the next batch has yet to raise, each with its new era.
    eras: Vec<(u64, u64)>,
}

#[derive(Default)]
pub(crate) struct Batch {
    position: Position,
    pieces: BTreeMap<GrainId, Vec<Entry>>,
    taken_bytes: usize,
    last_line: u64,
}

impl Batch {
    /// Takes lines from the beginning of `text`. `cluster` is this cluster's id.
    pub(crate) fn cut(
        text: &str,
        token: &str,
        cluster: &str,
        kinds: KeyKinds<'_>,
    ) -> Result<Self, DataError> {
        let position: Position = token::decode(token)?.unwrap_or_default();
        let (is_resumed, mut weight) = (!position.eras.is_empty(), 0);
        let mut batch = Self { last_line: position.line_count, position, ..Self::default() };
        for json in text.split_inclusive('\n') {
            if weight >= MESSAGES || batch.taken_bytes >= limits::PAGE_BYTES {
                break;
            }
            let line = batch.last_line.saturating_add(1);
            (batch.taken_bytes, batch.last_line) = (batch.taken_bytes + json.len(), line);
            let json = json.trim_start_matches('\u{feff}').trim_ascii_end();
            if json.is_empty() {
                continue;
            }
            let (content, origin) = Line::decode(json, kinds).map_err(|why| DataError::in_line(line, why))?;
            let is_own = cluster == origin;
            weight +=
                if matches!(content, Line::Work(_, Work::Message { .. })) { 1 } else { REMINDER_WEIGHT };
            match content {
                Line::Work(grain, work) => {
                    batch.pieces.entry(grain).or_default().push(Entry { line, is_own, work })
                }
                Line::Era { .. } if is_own || is_resumed => {}
                Line::Era { root, era } => batch.position.eras.push((root, era + 1)),
            }
        }
        Ok(batch)
    }

    pub(crate) async fn run(
        mut self,
        node: &Detached,
        pass: Pass,
        deliver: Deliver<'_>,
    ) -> Result<ImportedWork, DataError> {
        if pass == Pass::Store && !raise_eras(node, &mut self.position.eras).await? {
            return Ok(ImportedWork { token: token::encode(&self.position), ..ImportedWork::default() });
        }
        let calls = Vec::from_iter(self.pieces.into_iter().map(|(grain, entries)| deliver(grain, entries)));
        let (mut answers, mut counts) =
            (stream::iter(calls).buffered(AT_ONCE).boxed(), WorkCounts::default());
        while let Some(answer) = answers.next().await {
            counts.include(answer?);
        }
        let token = token::encode(&Position { line_count: self.last_line, eras: Vec::new() });
        Ok(ImportedWork { taken_bytes: self.taken_bytes, token, counts })
    }
}

/// Raises some of the pages, each before its children. True if none is left.
async fn raise_eras(node: &Detached, left: &mut Vec<(u64, u64)>) -> Result<bool, DataError> {
    for _ in 0..ERA_ROUNDS {
        let pages = left.split_off(left.len().saturating_sub(AT_ONCE));
        let calls = Vec::from_iter(pages.iter().map(|&(key, era)| raise_era(node, key, era)));
        for (children, (_, era)) in try_join_all(calls).await?.into_iter().zip(pages) {
            left.extend(children.into_iter().map(|child| (child, era)));
        }
    }
    Ok(left.is_empty())
}
