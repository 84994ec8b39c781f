//! A stored field of a grain, state or table, without its type.

use std::{any::Any, num::NonZeroU16, sync::Arc};

use bytes::Bytes;
use millet_core::store::Version;

use crate::fields::{rows::Rows, slots::Slot, stored::panic_as_error};

/// A state or a table.
pub trait Field: Any {
    /// Its name and store.
    fn slot(&self) -> &Arc<Slot>;
    /// When it is saved.
    fn mode(&self) -> Mode;
    /// Whether it may differ from the store.
    fn dirty(&self) -> bool;
    /// Whether its grain has asked for it to be in the turn's commit, whatever its mode.
    fn awaits_commit(&self) -> bool {
        false
    }
    /// Whether its grain has cleared it, and not changed it since.
    fn is_cleared(&self) -> bool {
        false
    }
    /// Whether the turn that runs may have changed it. A write-behind state stays dirty beyond its turn.
    fn is_touched(&self) -> bool {
        self.dirty()
    }
    /// Its turn has ended, and a later flush saves it.
    fn leave_behind(&mut self) {}
    /// Whether it was loaded from a cleared row that nobody has opened since. The store may sweep such a row.
    fn may_be_swept(&self) -> bool;
    /// Its cleared row was opened, and has this version.
    fn opened(&mut self, version: Version);
    /// The version that it last loaded or saved.
    fn version(&self) -> Version;
    /// Of the value that the store has at that version, if it is known.
    fn digest(&self) -> Option<Digest>;
    /// The JSON to store. Unknown fields that have no place in it are forgotten.
    fn encode(&mut self) -> Result<Bytes, String>;
    /// JSON for operators, of at most `limit` bytes, or the reason why it is not shown.
    fn show(&self, limit: usize) -> Result<String, String>;
    /// Takes over what the store has.
    fn load(&mut self, version: Version, value: Option<&[u8]>) -> Result<(), String>;
    /// Takes over a value that the store does not have.
    fn load_unsaved(&mut self, json: &[u8]) -> Result<(), String>;
    /// Records that the store has accepted the value.
    fn saved(&mut self, version: Version, digest: Option<Digest>);
    /// Its rows, if it is a table.
    fn table(&mut self) -> Option<&mut Rows>;
}

/// What `states!` can name: a `Persistent`, a `Table` or a `PagedTable`.
pub trait StateOrTable {
    #[doc(hidden)]
    fn as_state_or_table(&mut self) -> &mut dyn Field;
}

/// Shows each stored field of a grain to a visitor, always in the same order.
pub type Fields<'a> = &'a mut (dyn FnMut(Visitor<'_>) + Send);

/// Sees one field after another.
pub type Visitor<'a> = &'a mut dyn FnMut(&mut dyn Field);

/// Visits fields until one fails. A panic of a user's `Serialize` is such a failure.
pub(crate) fn try_each(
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

/// Visits the field of one slot.
pub(crate) fn with_field(fields: Fields<'_>, slot: &Arc<Slot>, mut see: impl FnMut(&mut dyn Field)) {
    fields(&mut |field| {
        if Arc::ptr_eq(field.slot(), slot) {
            see(field);
        }
    });
}

/// When a changed state is saved.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// At the end of the turn, before its reply leaves.
    Through,
    /// This many milliseconds after the change, and when the activation ends in good order.
    Behind(u32),
    /// When the grain says so.
    Manual,
}

/// A short hash of a state's JSON. Equal digests only say that it is worth comparing with the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Digest(NonZeroU16);

impl Digest {
    /// The digest of this JSON.
    pub fn of(json: &[u8]) -> Self {
        Self(NonZeroU16::MIN.saturating_add(xxhash_rust::xxh3::xxh3_64(json) as u16))
    }
}

/// A table is always write-through: changes that waited could outgrow a commit. So an image needs only its version.
impl Field for Rows {
    fn slot(&self) -> &Arc<Slot> {
        &self.slot
    }
    #[inline]
    fn mode(&self) -> Mode {
        Mode::Through
    }
    #[inline]
    fn dirty(&self) -> bool {
        self.is_dirty()
    }
    fn may_be_swept(&self) -> bool {
        self.may_be_swept
    }
    fn opened(&mut self, version: Version) {
        (self.version, self.may_be_swept) = (version, false);
    }
    fn version(&self) -> Version {
        self.version
    }
    fn digest(&self) -> Option<Digest> {
        None
    }
    fn encode(&mut self) -> Result<Bytes, String> {
        Err(format!("table {:?} was changed after the last save", self.slot.name))
    }
    fn show(&self, limit: usize) -> Result<String, String> {
        self.summary(limit)
    }
    fn load(&mut self, version: Version, value: Option<&[u8]>) -> Result<(), String> {
        self.load_header(version, value)
    }
    fn load_unsaved(&mut self, _: &[u8]) -> Result<(), String> {
        Err(format!("{:?} is a table in this build, and a plain state in the other", self.slot.name))
    }
    fn saved(&mut self, version: Version, _: Option<Digest>) {
        if self.is_dirty() {
            self.mark_saved(version);
        }
    }
    fn table(&mut self) -> Option<&mut Rows> {
        Some(self)
    }
}
