//! Cuts lines into pieces, one for each grain, and checks that tables are whole and in order. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millet_core::{GrainId, limits};
use serde::{Deserialize, Serialize};

use super::piece::{Content, Entry, Outcome, Piece, Rows, Verdict};
use crate::data::{
    error::DataError,
    line::{self, Item, KeyKinds},
    stores::Place,
    system,
};

/// The lines of one batch: bounds its time, and the rows of a commit.
pub(super) const LINES: usize = 4096;
/// Leaves room in a message for the fields of the piece itself.
const PIECE_BYTES: usize = limits::MESSAGE_BYTES - 256;
/// What a line adds to a message beside its names, key and value, at most.
const LINE_BYTES: usize = 128;
/// The topics that a position remembers. Imports publish to any further ones.
const TOPICS: usize = 256;

/// Where an import stands between two batches.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) line_count: u64,
    /// The last grain, if more of its lines may follow.
    pub(super) grain: Option<(GrainId, Outcome)>,
    table: Option<OpenTable>,
    /// The topics of the lines so far, and whether all their partitions are stored as the file has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    topics: BTreeMap<String, bool>,
}

impl Position {
    /// All lines of this grain are done.
    pub(super) fn note(&mut self, grain: &GrainId, verdict: Verdict) {
        if grain.ty.as_str() == system::PARTITIONS
            && let Some((topic, _)) = grain.key.to_string().rsplit_once(':')
            && (self.topics.len() < TOPICS || self.topics.contains_key(topic))
        {
            *self.topics.entry(topic.into()).or_insert(true) &= verdict != Verdict::Kept;
        }
    }

    fn piece(&self, earlier: Outcome) -> Piece {
        let copied = self.topics.iter().filter(|(_, is_copied)| **is_copied);
        Piece { entries: Vec::new(), earlier, copied_topics: copied.map(|(name, _)| name.clone()).collect() }
    }
}

/// A table whose end has not come yet.
#[derive(Serialize, Deserialize)]
struct OpenTable {
    place: Place,
    row_count: u64,
    bytes: usize,
    last_key: Bytes,
}

pub(super) struct Batch {
    pub(super) pieces: Vec<(GrainId, Piece)>,
    pub(super) taken_bytes: usize,
    pub(super) position: Position,
    /// More lines of the last grain may follow. It is the only grain then.
    pub(super) is_unfinished: bool,
    grains: BTreeSet<GrainId>,
    last_piece_bytes: usize,
    /// The bytes and lines before the last piece.
    before_last_piece: (usize, u64),
}

impl Batch {
    /// Takes lines from the beginning of `text`. With `is_last`, the file ends where `text` does.
    pub(super) fn cut(
        text: &str,
        is_last: bool,
        mut position: Position,
        kinds: KeyKinds<'_>,
    ) -> Result<Self, DataError> {
        let continued = position.grain.take().map(|(grain, earlier)| (grain, position.piece(earlier)));
        let mut batch = Self {
            grains: continued.iter().map(|(grain, _)| grain.clone()).collect(),
            pieces: Vec::from_iter(continued),
            taken_bytes: 0,
            position,
            is_unfinished: false,
            last_piece_bytes: 0,
            before_last_piece: (0, 0),
        };
        for line in text.split_inclusive('\n').take(LINES) {
            let number = batch.position.line_count.saturating_add(1);
            // Files that were joined have a byte order mark in the middle.
            let json = line.trim_start_matches('\u{feff}').trim_ascii_end();
            if !json.is_empty()
                && !batch.add(number, json, kinds).map_err(|why| DataError::in_line(number, why))?
            {
                break;
            }
            batch.taken_bytes += line.len();
            batch.position.line_count = number;
        }
        if is_last && batch.taken_bytes == text.len() {
            batch.require_no_table().map_err(|why| DataError::in_line(batch.position.line_count, why))?;
        } else if batch.pieces.len() > 1 {
            // The last grain begins the next batch, so that it is stored in one commit if it fits.
            batch.pieces.pop();
            (batch.taken_bytes, batch.position.line_count) = batch.before_last_piece;
            batch.position.table = None;
        } else {
            batch.is_unfinished = true;
        }
        Ok(batch)
    }

    /// False if the line must wait for the next batch.
    fn add(&mut self, number: u64, json: &str, kinds: KeyKinds<'_>) -> Result<bool, String> {
        let (grain, place, item) = line::decode(json, kinds)?;
        let bytes = size(&place, &item)?;
        if self.pieces.last().is_none_or(|(last, _)| *last != grain) {
            self.require_no_table()?;
            (self.last_piece_bytes, self.before_last_piece) = (0, (self.taken_bytes, number - 1));
            self.pieces.push((grain.clone(), self.position.piece(Outcome::default())));
            if let Some(grain) = self.grains.replace(grain) {
                return Err(format!("{grain} has earlier lines too; put each grain's lines together"));
            }
        }
        if matches!(item, Item::State(_))
            || self.position.table.as_ref().is_some_and(|open| open.place != place)
        {
            self.require_no_table()?;
        }
        let Piece { entries, copied_topics, .. } =
            &mut self.pieces.last_mut().expect("the line's grain has a piece").1;
        self.last_piece_bytes += bytes;
        if self.last_piece_bytes > PIECE_BYTES || entries.len() == limits::COMMIT_PARTS {
            return Ok(false);
        }
        // The largest values leave no room for the names.
        let name_bytes: usize = copied_topics.iter().map(|name| LINE_BYTES + name.len()).sum();
        if self.last_piece_bytes + name_bytes > PIECE_BYTES {
            copied_topics.clear();
        }
        let open = self.position.table.take();
        if open.is_none() || entries.is_empty() {
            if let Some(earlier) = entries.iter().find(|entry| entry.place == place) {
                return Err(format!("line {} has {place} of this grain already; remove one", earlier.line));
            }
            let (earlier_count, bytes) = open.as_ref().map_or((0, 0), |open| (open.row_count, open.bytes));
            let content = match &item {
                Item::State(value) => Content::State(value.clone()),
                Item::Row(..) | Item::End { .. } => {
                    Content::Table(Rows { earlier_count, items: Vec::new(), bytes, is_last: false })
                }
            };
            entries.push(Entry { line: number, place: place.clone(), content });
        }
        if let Some(Entry { content: Content::Table(rows), .. }) = entries.last_mut() {
            let last_key = extend(rows, open.map(|open| open.last_key), number, item)?;
            self.position.table = last_key.map(|last_key| OpenTable {
                place,
                row_count: rows.count(),
                bytes: rows.bytes,
                last_key,
            });
        }
        Ok(true)
    }

    fn require_no_table(&self) -> Result<(), String> {
        let Some(OpenTable { place, row_count, .. }) = &self.position.table else { return Ok(()) };
        Err(format!(
            "the table {place} has no end; if none of its rows is missing, put a line with \"rows\":{row_count} after them"
        ))
    }
}

/// Adds a line to a table. Returns the row's key, or `None` at the table's end.
fn extend(
    rows: &mut Rows,
    last_key: Option<Bytes>,
    number: u64,
    item: Item,
) -> Result<Option<Bytes>, String> {
    match item {
        Item::Row(key, _) if Some(&key) <= last_key.as_ref() => {
            Err("this row's key is not above the one before; sort the table's rows by key, each once".into())
        }
        Item::Row(key, value) => {
            rows.bytes = rows.bytes.saturating_add(key.len() + value.len());
            rows.items.push((number, key.clone(), value));
            Ok(Some(key))
        }
        Item::End { row_count, .. } if row_count != rows.count() => Err(format!(
            "\"rows\" is {row_count}, but the table has {}; add what is missing, or correct it",
            rows.count()
        )),
        Item::End { .. } | Item::State(_) => {
            rows.is_last = true;
            Ok(None)
        }
    }
}

fn size(place: &Place, item: &Item) -> Result<usize, String> {
    let bytes = match item {
        Item::State(value) => value.len(),
        Item::Row(key, value) => key.len() + value.len(),
        Item::End { .. } => 0,
    };
    let around = LINE_BYTES + place.store.len() + place.name.len();
    match PIECE_BYTES - around {
        limit if bytes > limit => {
            Err(format!("{bytes} bytes are over the limit of {limit}; shorten the value"))
        }
        _ => Ok(bytes + around),
    }
}
