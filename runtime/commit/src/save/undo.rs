//! Rolls a turn's changes back (T9), from a JSON snapshot of each plain state. Tables keep the old values of their own rows.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{sabotage, store::Part};

use crate::fields::{
    field::{Digest, Field, Fields, try_each},
    slots::Slot,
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
    pub(crate) fn take(
        fields: Fields<'_>,
        encode: impl Fn(&mut dyn Field) -> Result<Bytes, String>,
    ) -> Result<Self, String> {
        let mut states = Vec::new();
        try_each(fields, |field| {
            if field.table().is_none() {
                let (json, slot) = (encode(field)?, field.slot().clone());
                states.push(Before { slot, json, digest: field.digest(), was_dirty: field.dirty() });
            }
            Ok(())
        })?;
        Ok(Self(states))
    }

    /// Rolls all changes back. After an error, memory is neither old nor new.
    pub(crate) fn restore(&self, fields: Fields<'_>) -> Result<(), String> {
        sabotage!(T9, return Ok(()));
        try_each(fields, |field| match self.of(field) {
            _ if !field.dirty() => Ok(()),
            Some(before) => field.load_unsaved(&before.json).map(|()| before.mark(field)),
            None => field.table().map_or(Ok(()), |table| table.restore()),
        })
    }

    /// Makes these changes final, so that a later [`restore`](Self::restore) keeps them. After an error it must not be
    /// used for them.
    pub(crate) fn keep(&mut self, fields: Fields<'_>, parts: &[Part]) -> Result<(), String> {
        try_each(fields, |field| {
            let part = parts.iter().find(|part| part.write().slot == field.slot().name);
            let json = match part.and_then(Part::value) {
                Some(json) => json.clone(),
                None if field.is_cleared() => field.encode()?,
                None => return Ok(()),
            };
            if let Some(before) = self.0.iter_mut().find(|before| Arc::ptr_eq(&before.slot, field.slot())) {
                (before.digest, before.was_dirty) = (Some(Digest::of(&json)), false);
                before.json = json;
            }
            Ok(())
        })
    }

    /// Whether the field had this very value. If so, it no longer counts as changed.
    pub(super) fn take_as_unchanged(&self, field: &mut dyn Field, json: &Bytes) -> bool {
        self.of(field).filter(|before| before.json == *json).map(|before| before.mark(field)).is_some()
    }

    fn of(&self, field: &dyn Field) -> Option<&Before> {
        self.0.iter().find(|before| Arc::ptr_eq(&before.slot, field.slot()))
    }
}

impl Before {
    /// Notes that the field has this value again.
    fn mark(&self, field: &mut dyn Field) {
        if self.was_dirty {
            field.leave_behind();
        } else {
            field.saved(field.version(), self.digest);
        }
    }
}
