//! Encodes a turn's changed states and rows, for both direct and queued saves.
//!
//! Every kind of turn comes through here, so all store the same bytes for the same changes. They differ in which fields are
//! [`Due`].

use std::sync::Arc;

use millet_core::{
    BoxFuture, ErrorKind, GrainId, limits,
    store::{Change, Part, RowChange, StateStore, TableHeader, Version, listing::Brought},
};

use super::{purge::purge_all, store::fail_activation, undo::Undo};
use crate::fields::{
    Owner,
    field::{Digest, Field, Fields, Mode, try_each, with_field},
    indexed::Claim,
    loading, moves,
    retry::catch_store_panic,
    slots::Slot,
};

/// Which changed fields go into a commit, beside those whose `save` or `clear` was called.
#[derive(Clone, Copy)]
pub enum Due<'a> {
    /// The write-through ones.
    Through,
    /// Write-behind ones too.
    Automatic,
    /// Only write-behind ones that the running turn has left alone.
    Earlier,
    /// All that differ from what they were.
    Since(&'a Undo),
}

/// One field's encoded change, or its check.
pub(crate) struct Encoded {
    pub(crate) slot: Arc<Slot>,
    /// The stored version that the change builds on.
    pub(crate) version: Version,
    pub(crate) change: Change,
    /// Those of a table, and then those that bring index entries.
    pub(crate) rows: Vec<RowChange>,
    pub(crate) digest: Option<Digest>,
    pub(crate) is_table: bool,
    /// The turn has written what memory believes to be stored. Only the store can confirm that: another activation may
    /// have written since (G2a).
    pub(crate) seems_stored: bool,
    may_be_swept: bool,
    refills_void: bool,
}

/// Encodes the fields that are due. Every other field of the store `checked` gets a check, unless its slot is unchecked.
///
/// # Errors
/// Names the field that cannot be encoded, or has a new unique key that is not among the `claims`.
pub(crate) fn encode(
    fields: Fields<'_>,
    due: Due<'_>,
    checked: Option<&Arc<dyn StateStore>>,
    claims: &[Claim],
) -> Result<Vec<Encoded>, String> {
    moves::follow(fields)?;
    let mut encoded = Vec::with_capacity(4);
    try_each(fields, |field| {
        if field.dirty() && due.covers(field) {
            let mut one = Encoded::change_of(field, due)?;
            if let Some(indexes) = one.slot.indexes().filter(|_| one.is_change()) {
                let entries = indexes.rows(field, (&one.change, &one.rows), claims)?;
                if one.rows.is_empty() { one.rows = entries } else { one.rows.extend(entries) }
            }
            encoded.push(one);
        } else if checked.is_some_and(|store| field.slot().is_checked_in(store)) {
            encoded.push(Encoded::check_of(field));
        }
        Ok(())
    })?;
    Ok(encoded)
}

/// Opens cleared rows, purges void tables that get rows again, and turns changes that the store already has into checks.
/// Usually none of this is needed, and the result is `None`.
///
/// # Errors
/// Those of a write. They end the activation.
#[inline]
pub(crate) fn prepare<'a>(
    owner: &'a dyn Owner,
    fields: Fields<'a>,
    encoded: &'a mut [Encoded],
) -> Option<BoxFuture<'a, Result<(), ErrorKind>>> {
    encoded.iter().find(|one| one.may_be_swept || one.refills_void || one.may_be_the_same())?;
    Some(Box::pin(async move {
        for one in encoded {
            one.prepare(owner, fields).await.map_err(|kind| fail_activation(owner, kind))?;
        }
        Ok(())
    }))
}

impl Due<'_> {
    fn covers(self, field: &dyn Field) -> bool {
        match (self, field.mode()) {
            (Self::Earlier, mode) => matches!(mode, Mode::Behind(_)) && !field.is_touched(),
            (_, Mode::Through) | (Self::Automatic, Mode::Behind(_)) | (Self::Since(_), _) => true,
            (Self::Through | Self::Automatic, Mode::Behind(_) | Mode::Manual) => field.awaits_commit(),
        }
    }
}

impl Encoded {
    pub(crate) fn is_change(&self) -> bool {
        self.change != Change::Check
    }

    /// Whether a store's `save` cannot take it.
    pub(crate) fn needs_commit(&self) -> bool {
        self.is_table || !(self.rows.is_empty() || Brought::stands_for(&self.rows))
    }

    /// Whether it is a state without index entries.
    pub(crate) fn is_plain(&self) -> bool {
        !self.is_table && self.rows.is_empty()
    }

    /// Its part of a commit, which takes the rows along.
    pub(crate) fn take_part(&mut self, owner: &dyn Owner, grain: &GrainId) -> Part {
        let part = Part::new(owner.write(grain, self.slot.name, self.version), self.change.clone());
        part.with_rows(std::mem::take(&mut self.rows))
    }

    /// Whether it is a state's value whose digest is that of the stored one.
    pub(crate) fn may_be_the_same(&self) -> bool {
        self.seems_stored && self.is_change()
    }

    /// The value is the one that the state has at its version.
    pub(crate) fn take_as_unchanged(&mut self, fields: Fields<'_>) {
        (self.change, self.rows) = (Change::Check, Vec::new());
        with_field(fields, &self.slot, |field| field.saved(self.version, self.digest));
    }

    /// Whether the store has this version, and this value if it is a change.
    pub(crate) async fn is_stored(&self, grain: &GrainId) -> bool {
        catch_store_panic(async { self.slot.store.look(grain, self.slot.name).await }).await.is_ok_and(
            |stored| {
                let has_value =
                    !self.is_change() || stored.value.map(Change::Save).as_ref() == Some(&self.change);
                stored.version == self.version && has_value
            },
        )
    }

    #[inline]
    fn check_of(field: &dyn Field) -> Self {
        Self {
            slot: field.slot().clone(),
            version: field.version(),
            change: Change::Check,
            rows: Vec::new(),
            digest: None,
            is_table: false,
            seems_stored: false,
            may_be_swept: field.may_be_swept(),
            refills_void: false,
        }
    }

    #[inline]
    fn change_of(field: &mut dyn Field, due: Due<'_>) -> Result<Self, String> {
        let mut encoded = Self::check_of(field);
        if let Some(table) = field.table() {
            let changes = table.changes()?;
            (encoded.is_table, encoded.refills_void) = (true, table.refills_void());
            encoded.seems_stored = changes.rows.is_empty() && changes.header != TableHeader::Void;
            match encoded.seems_stored {
                true => table.mark_unchanged(),
                false => {
                    (encoded.change, encoded.rows) = (Change::Save(changes.header.encode()), changes.rows)
                }
            }
        } else if field.is_cleared() {
            encoded.change = Change::Clear;
        } else {
            let json = field.encode()?;
            encoded.digest = Some(Digest::of(&json));
            match due {
                _ if field.awaits_commit() => {}
                Due::Since(undo) if undo.take_as_unchanged(field, &json) => return Ok(encoded),
                Due::Since(_) => {}
                Due::Through | Due::Automatic | Due::Earlier => {
                    encoded.seems_stored = encoded.digest == field.digest()
                }
            }
            encoded.change = Change::Save(json);
        }
        Ok(encoded)
    }

    async fn prepare(&mut self, owner: &dyn Owner, fields: Fields<'_>) -> Result<(), ErrorKind> {
        if self.may_be_swept {
            self.open_cleared(owner).await?;
            with_field(fields, &self.slot, |field| field.opened(self.version));
        }
        if self.refills_void {
            // The old rows must be gone before a commit makes the table's rows count again.
            if let Some(stored) = owner.staged_commits() {
                stored.await?;
            }
            self.version = purge_all(owner, &self.slot, self.version).await?;
            with_field(fields, &self.slot, |field| {
                field.table().into_iter().for_each(|table| table.mark_emptied(self.version));
            });
        }
        if self.may_be_the_same() {
            self.seems_stored = false;
            if self.is_stored(&owner.grain()).await {
                self.take_as_unchanged(fields);
            }
        }
        Ok(())
    }

    /// A sharded grain loads without raising its own floor, so the sweep may remove a cleared row that it has loaded. The
    /// version begins at 0 again then. An opened row stays.
    async fn open_cleared(&mut self, owner: &dyn Owner) -> Result<(), ErrorKind> {
        if owner.shard().is_some() {
            let until = owner.now().after(limits::DEFAULT_DEADLINE);
            // Any other difference is another activation's write, for which the store refuses the commit.
            if loading::open(owner, &self.slot, until).await?.version == Version(0) {
                self.version = Version(0);
            }
        }
        Ok(())
    }
}
