//! Preserves a row's unknown JSON fields when it moves to another key, another table, or another grain of its transaction.
//!
//! A Rust value has no room for them. So before a turn is encoded, each inserted row is matched with the removed ones
//! (`pairing`), and gets the stored JSON of its match. `rows` then saves it like a row that was changed in place.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use millet_codec::json::{
    Kept,
    known::{Known, is_in_message},
    versioned,
};

use super::{
    departures::{Departure, type_hash, without_version},
    field::{Fields, try_each},
    moved_rows::{Carried, MovedRows, RowId},
    pairing::{Old, RowIdentity, pair},
    rows::{Row, Rows},
    slots::Slot,
};

/// The removed rows that a turn knows of.
#[derive(Default)]
struct Removed {
    /// From its own tables.
    own: Vec<(Arc<Slot>, Departure)>,
    /// From other grains, with the messages that have brought them.
    carried: Vec<(RowId, Carried)>,
    messages: Vec<Bytes>,
}

/// A removed row, as the table that may have got it reads it.
struct Candidate {
    source: Source,
    /// If it is from the same table.
    key: Option<Bytes>,
    stored: Bytes,
    /// As it was given to this grain's code.
    known: Known,
    /// What this build does not know of that.
    kept: Option<Kept>,
    /// This build knows fields that the sender's did not, so they have arrived as defaults.
    lacks_fields: bool,
}

#[derive(Clone, Copy)]
enum Source {
    Own(usize),
    Carried(usize),
}

/// Gives inserted rows the unknown fields that they had before. An error is a panic of a user's `Serialize`.
#[inline]
pub(crate) fn follow(fields: Fields<'_>) -> Result<(), String> {
    let (mut has_changed, mut has_unknown) = (false, false);
    fields(&mut |field| {
        if let Some(table) = field.table().filter(|table| table.is_dirty()) {
            (has_changed, has_unknown) = (true, has_unknown || table.slot.has_unknown());
        }
    });
    let moved_rows = has_changed.then(MovedRows::current).flatten();
    if has_unknown || moved_rows.as_ref().is_some_and(|moved_rows| !moved_rows.contents().rows.is_empty()) {
        return follow_removed(fields, moved_rows.as_deref());
    }
    Ok(())
}

fn follow_removed(fields: Fields<'_>, moved_rows: Option<&MovedRows>) -> Result<(), String> {
    let mut removed = Removed::default();
    each_table(fields, &mut |table| {
        note_overwritten(table);
        let departures = table.departures.take().into_iter().flat_map(|departures| departures.0);
        removed.own.extend(departures.map(|departure| (table.slot.clone(), departure)));
    })?;
    moved_rows.inspect(|moved_rows| removed.add_carried(moved_rows));
    if !removed.carried.is_empty() || removed.own.iter().any(|(_, row)| row.has_unknown) {
        each_table(fields, &mut |table| removed.give_to(table))?;
    }
    moved_rows.inspect(|moved_rows| removed.report_taken(moved_rows));
    each_table(fields, &mut |table| {
        for (slot, departure) in &removed.own {
            if Arc::ptr_eq(slot, &table.slot) && !departure.is_taken {
                table
                    .departures
                    .get_or_insert_default()
                    .0
                    .push(Departure { is_overwritten: false, ..departure.clone() });
            }
        }
    })
}

fn each_table(fields: Fields<'_>, see: &mut dyn FnMut(&mut Rows)) -> Result<(), String> {
    try_each(fields, |field| {
        field.table().into_iter().for_each(&mut *see);
        Ok(())
    })
}

/// A row that has got another `id` through `get_mut` was replaced.
fn note_overwritten(table: &mut Rows) {
    let is_another = |key: &Bytes| {
        let row = table.held.get(key).filter(|row| table.slot.has_unknown() && !row.json.is_empty())?;
        Some(row.pair.known()?.id? != table.parse(key, &row.json).ok()?.known()?.id?)
    };
    let keys = Vec::from_iter(table.before.keys().filter(|key| is_another(key) == Some(true)).cloned());
    for key in keys {
        if let Some(row) = table.held.remove(&key) {
            table.depart(&key, &row, table.carry(&key, &row), false);
            table.held.insert(key, Row { json: Bytes::new(), has_unknown: false, ..row });
        }
    }
}

impl Removed {
    fn add_carried(&mut self, moved_rows: &MovedRows) {
        let (contents, mut own) = (moved_rows.contents(), BTreeSet::new());
        for (_, departure) in &mut self.own {
            own.extend(departure.carried);
            departure.is_taken =
                departure.carried.and_then(|id| contents.rows.get(&id)).is_some_and(|row| row.is_taken);
        }
        let others = contents.rows.iter().filter(|(id, row)| !row.is_taken && !own.contains(*id));
        self.carried = others.map(|(id, row)| (*id, row.clone())).collect();
        self.messages.clone_from(&contents.messages);
    }

    fn report_taken(&self, moved_rows: &MovedRows) {
        let own = self.own.iter().filter(|(_, row)| row.is_taken).filter_map(|(_, row)| row.carried);
        for id in own.chain(self.carried.iter().filter(|(_, row)| row.is_taken).map(|(id, _)| *id)) {
            moved_rows.contents().rows.entry(id).and_modify(|row| row.is_taken = true);
        }
    }

    fn give_to(&mut self, table: &mut Rows) {
        let touched = table.before.keys().filter_map(|key| table.held.get_key_value(key));
        let mut inserted = touched.filter(|(_, row)| row.json.is_empty()).peekable();
        let Some((any_key, row)) = inserted.peek() else { return };
        let candidates = self.candidates(table, any_key, type_hash(row.pair.type_name()));
        if candidates.is_empty() {
            return;
        }
        let inserted =
            Vec::from_iter(inserted.filter_map(|(key, row)| Some((key.clone(), row.pair.known()?))));
        let old = Vec::from_iter(candidates.iter().map(|row| Old {
            identity: identity(row.key.as_deref(), &row.known),
            stored: &row.stored,
            is_overwritten: matches!(row.source, Source::Own(at) if self.own[at].1.is_overwritten),
        }));
        let new = Vec::from_iter(inserted.iter().map(|(key, known)| identity(Some(key), known)));
        for (from, to) in pair(&old, &new) {
            match to {
                Some(to) => self.give(&candidates[from], table, &inserted[to]),
                None => self.give_up(&candidates[from], table),
            }
        }
        // A row that was not recognised may be one that its sender has changed. Another table may still take that one.
        if inserted.iter().any(|(key, _)| table.held[key].json.is_empty()) {
            let is_left =
                |row: &&Candidate| matches!(row.source, Source::Carried(at) if !self.carried[at].1.is_taken);
            let left = candidates.iter().filter(is_left).filter_map(|row| row.kept.as_ref());
            left.for_each(|kept| table.slot.note_dropped(&kept.all()));
        }
    }

    /// The removed rows whose values have this type. None if both builds know all of them.
    fn candidates(&self, table: &Rows, any_key: &[u8], ty: u64) -> Vec<Candidate> {
        let version = *table.slot.versions().end();
        let for_table =
            |json: &[u8]| Bytes::from(versioned::join(version, String::from_utf8_lossy(json).into()));
        let own = self.own.iter().enumerate().filter(|(_, (_, row))| row.ty == ty && !row.is_taken);
        let own = own.filter_map(|(at, (slot, row))| match Arc::ptr_eq(slot, &table.slot) {
            true => Some((Source::Own(at), Some(row.key.clone()), row.json.clone(), None)),
            false => Some((Source::Own(at), None, for_table(&without_version(slot, &row.json)?), None)),
        });
        let carried = self.carried.iter().enumerate().filter(|(_, (_, row))| row.ty == ty && !row.is_taken);
        let carried = carried.map(|(at, (_, row))| {
            let sent = row.unknown.as_ref().map(|unknown| for_table(unknown.known.as_bytes()));
            (Source::Carried(at), None, for_table(&row.stored), sent)
        });
        let parsed = Vec::from_iter(own.chain(carried).filter_map(|(source, key, stored, sent)| {
            let (value, kept) = table.parse_with_kept(any_key, sent.as_ref().unwrap_or(&stored)).ok()?;
            Some((source, key, stored, value, kept, sent.is_some()))
        }));
        if parsed.iter().all(|(.., kept, is_partial)| kept.is_none() && !is_partial) {
            return Vec::new();
        }
        let candidates = parsed.into_iter().filter_map(|(source, key, stored, value, kept, is_partial)| {
            let known = value.known()?;
            let lacks_fields =
                is_partial && table.parse(any_key, &stored).ok()?.known()?.whole != known.whole;
            Some(Candidate { source, key, stored, known, kept, lacks_fields })
        });
        candidates.collect()
    }

    fn give(&mut self, candidate: &Candidate, table: &mut Rows, (key, known): &(Bytes, Known)) {
        // The stored value replaces one that lacks fields, which must undo no change of the turn.
        if candidate.lacks_fields && candidate.known.whole != known.whole {
            return;
        }
        let Ok(whole) = candidate.lacks_fields.then(|| table.parse(key, &candidate.stored)).transpose()
        else {
            return;
        };
        match candidate.source {
            Source::Own(at) => self.own[at].1.is_taken = true,
            Source::Carried(at) if !self.was_sent_unchanged(at) => {
                return self.give_up(candidate, table);
            }
            Source::Carried(at) => self.carried[at].1.is_taken = true,
        }
        let row = table.held.get_mut(key).expect("the turn has inserted it");
        (row.json, row.has_unknown) = (candidate.stored.clone(), true);
        whole.into_iter().for_each(|whole| row.pair = whole);
    }

    /// Counts the fields of a carried row that only its sender knows, who cannot tell that they are lost.
    fn give_up(&mut self, candidate: &Candidate, table: &Rows) {
        if let (Source::Carried(at), Some(kept)) = (candidate.source, &candidate.kept) {
            self.carried[at].1.is_taken = true;
            table.slot.note_dropped(&kept.all());
        }
    }

    /// Otherwise its sender may have changed or destroyed it, and the inserted row only looks like it.
    fn was_sent_unchanged(&self, at: usize) -> bool {
        let row = &self.carried[at].1;
        let sent = row
            .unknown
            .as_ref()
            .map_or_else(|| String::from_utf8_lossy(&row.stored), |row| (&row.known).into());
        self.messages.iter().any(|message| is_in_message(&sent, message))
    }
}

fn identity<'a>(key: Option<&'a [u8]>, known: &Known) -> RowIdentity<'a> {
    RowIdentity { key, whole: known.whole, id: known.id, kind: known.kind }
}
