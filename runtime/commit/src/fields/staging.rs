//! A turn's changes as parts of a commit that is sent elsewhere or later, and how they are taken back (T9).

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    ErrorKind, sabotage,
    store::{Change, Part, RowChange, StateStore, TableHeader, Version},
};

use crate::fields::{
    field::{Digest, Field, Fields, Mode},
    owner::Owner,
    purging::purge_all,
    slots::Slot,
    stored::panic_as_error,
    writing::failed,
};

/// The plain states of a grain as they were before a turn. Tables remember their own rows.
pub struct Undo(Vec<Before>);

struct Before {
    slot: Arc<Slot>,
    json: Bytes,
    digest: Option<Digest>,
    /// A manual state had unsaved changes.
    was_dirty: bool,
}

impl Undo {
    /// Encodes every plain state. The error says which one cannot be.
    pub fn take(fields: Fields<'_>) -> Result<Self, String> {
        let mut states = Vec::new();
        try_each(fields, |field| {
            if field.table().is_none() {
                let (json, slot) = (field.encode()?, field.slot().clone());
                states.push(Before { slot, json, digest: field.digest(), was_dirty: field.dirty() });
            }
            Ok(())
        })?;
        Ok(Self(states))
    }

    /// Takes all changes back. After an error, memory is neither old nor new.
    pub fn restore(&self, fields: Fields<'_>) -> Result<(), String> {
        sabotage!(T9, return Ok(()));
        try_each(fields, |field| match self.of(field) {
            _ if !field.dirty() => Ok(()),
            Some(before) => field.load_unsaved(&before.json).map(|()| before.mark(field)),
            None => field.table().map_or(Ok(()), |table| table.restore()),
        })
    }

    /// Makes these changes final, so that a later [`restore`](Self::restore) keeps them.
    pub fn keep(&mut self, parts: &[Part]) {
        for (name, json) in parts.iter().filter_map(|part| Some((part.write().slot, part.value()?))) {
            if let Some(before) = self.0.iter_mut().find(|before| before.slot.name == name) {
                (before.json, before.digest, before.was_dirty) = (json.clone(), None, false);
            }
        }
    }

    fn of(&self, field: &dyn Field) -> Option<&Before> {
        self.0.iter().find(|before| Arc::ptr_eq(&before.slot, field.slot()))
    }
}

impl Before {
    /// Notes that the field has this value again.
    fn mark(&self, field: &mut dyn Field) {
        if !self.was_dirty {
            field.saved(field.version(), self.digest);
        }
    }
}

/// Which touched fields go into a commit, beside those whose `save` was called.
#[derive(Clone, Copy)]
pub enum Changed<'a> {
    /// The write-through ones.
    Through,
    /// Write-behind ones too.
    Automatic,
    /// All that differ from what they were.
    Since(&'a Undo),
}

/// A part for each field in `store`: its change, or else a check.
///
/// # Errors
/// A field cannot be encoded, or has changed and is in another store.
pub fn parts(
    owner: &dyn Owner,
    fields: Fields<'_>,
    store: &Arc<dyn StateStore>,
    changed: Changed<'_>,
) -> Result<Vec<Part>, String> {
    let (grain, mut parts) = (owner.grain(), Vec::new());
    try_each(fields, |field| {
        let (change, rows) = change_of(field, changed)?;
        if Arc::ptr_eq(&field.slot().store, store) {
            parts.push(
                Part::new(owner.write(&grain, field.slot().name, field.version()), change).with_rows(rows),
            );
        } else if change != Change::Check {
            return Err(in_another_store(field));
        }
        Ok(())
    })?;
    Ok(parts)
}

/// Fails unless every field is in `store`.
pub fn check_store(fields: Fields<'_>, store: &Arc<dyn StateStore>) -> Result<(), String> {
    try_each(fields, |field| match Arc::ptr_eq(&field.slot().store, store) {
        true => Ok(()),
        false => Err(in_another_store(field)),
    })
}

/// Notes that the field `name` of `store` has, or will have, this version with what it holds now.
pub fn mark_saved(fields: Fields<'_>, store: &Arc<dyn StateStore>, name: &str, version: Version) {
    fields(&mut |field| {
        if field.slot().name == name && Arc::ptr_eq(&field.slot().store, store) {
            field.saved(version, None);
        }
    });
}

/// Removes the old rows of void tables that the turn has added to. Call it before [`parts`].
///
/// # Errors
/// Those of a write. They end the activation, and so does dropping the future.
pub async fn purge_refilled(owner: &dyn Owner, fields: Fields<'_>) -> Result<(), ErrorKind> {
    let mut refilled = Vec::new();
    fields(&mut |field| {
        let table = field.table().filter(|table| table.refills_void());
        refilled.extend(table.map(|table| (table.slot.clone(), table.version)));
    });
    for (slot, version) in refilled {
        if let Some(stored) = owner.staged_commits() {
            stored.await?;
        }
        let version =
            Box::pin(purge_all(owner, &slot, version)).await.map_err(|kind| failed(owner, &slot, kind))?;
        fields(&mut |field| {
            if let Some(table) = field.table().filter(|table| Arc::ptr_eq(&table.slot, &slot)) {
                table.mark_emptied(version);
            }
        });
    }
    Ok(())
}

fn change_of(field: &mut dyn Field, changed: Changed<'_>) -> Result<(Change, Vec<RowChange>), String> {
    let unchanged = Ok((Change::Check, Vec::new()));
    let (is_due, undo) = match changed {
        _ if field.awaits_commit() => (true, None),
        Changed::Through => (field.mode() == Mode::Through, None),
        Changed::Automatic => (field.mode() != Mode::Manual, None),
        Changed::Since(undo) => (true, Some(undo)),
    };
    if !field.dirty() || !is_due {
        return unchanged;
    }
    if let Some(table) = field.table() {
        let changes = table.changes()?;
        if changes.rows.is_empty() && changes.header != TableHeader::Void {
            return table.restore().and(unchanged);
        }
        return Ok((Change::Save(changes.header.encode()), changes.rows));
    }
    let json = field.encode()?;
    let Some(before) = undo.and_then(|undo| undo.of(field)).filter(|before| before.json == json) else {
        return Ok((Change::Save(json), Vec::new()));
    };
    before.mark(field);
    unchanged
}

fn in_another_store(field: &dyn Field) -> String {
    format!(
        "state {:?} is not in the store \"default\", which has the commits of sends, transactions, `#[once]` and hot \
         grains; declare it there",
        field.slot().name
    )
}

/// Visits fields until one fails. A panic of a user's `Serialize` is such a failure.
fn try_each(
    fields: Fields<'_>,
    mut see: impl FnMut(&mut dyn Field) -> Result<(), String>,
) -> Result<(), String> {
    let mut result = Ok(());
    fields(&mut |field| {
        if result.is_ok() {
            result = panic_as_error(|| see(field));
        }
    });
    result
}
