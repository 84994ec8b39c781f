//! A piece of grain state that is kept in a store, and the visitor that finds all of them.
//!
//! `Mode` says when a state is saved. `save_policy` acts on it.

use std::{
    any::Any,
    fmt,
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use millet_commit::fields::{
    Rows,
    field::{Digest, Field, Mode, StateOrTable},
    indexed::{Indexable, Remembered},
    slots::Slot,
    stored::{RowValue, Storable},
};
use millet_core::store::Version;

/// A named state of a grain. Dereferences to `T`; a mutable dereference marks it as changed. It is not written if its JSON
/// is what the store has. The states that a turn saves are stored together or not at all (G8).
///
/// When a change is saved:
/// * write-through (default): at the end of the turn, before its reply leaves. A call that was answered
///   is stored.
/// * [`write_behind`](Self::write_behind): at the latest `interval` after the change, and when the
///   activation ends in good order. *Loss window:* changes of the last `interval`, although answered,
///   are lost when the process dies or loses its lease; they are counted and logged, never saved late (R28).
/// * [`manual`](Self::manual): by [`save`](Self::save) only. What was not saved is lost when the
///   activation ends.
///
/// A save that fails, or whose outcome nobody knows, ends the activation, and the caller gets `Unknown`
/// (R3, R13): the next activation reads what the store has. So does a value that could not be loaded again as
/// what it is; the error names the field.
pub struct Persistent<T> {
    value: T,
    slot: Arc<Slot>,
    version: Version,
    /// Of the value that the store has at `version`, if that is known.
    digest: Option<Digest>,
    /// Stored fields that this build does not know, and its index entries.
    remembered: Remembered,
    mode: Packed,
    edit: Edit,
    /// [`AWAITS_COMMIT`] and [`MAY_BE_SWEPT`].
    marks: u8,
}

/// See [`Field::awaits_commit`].
const AWAITS_COMMIT: u8 = 1;
/// See [`Field::may_be_swept`].
const MAY_BE_SWEPT: u8 = 2;

/// How the value differs from the stored one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Edit {
    None,
    /// A turn that has ended has changed it.
    Earlier,
    Changed,
    Cleared,
}

/// A [`Mode`] in four bytes: there are millions of idle states.
#[derive(Clone, Copy)]
struct Packed(u32);

impl Packed {
    const THROUGH: Self = Self(0);
    const MANUAL: Self = Self(u32::MAX);

    fn mode(self) -> Mode {
        match self.0 {
            0 => Mode::Through,
            u32::MAX => Mode::Manual,
            ms => Mode::Behind(ms),
        }
    }
}

impl<T: Default> Persistent<T> {
    pub(crate) fn new(slot: Arc<Slot>) -> Self {
        let value = T::default();
        Self {
            value,
            slot,
            version: Version(0),
            digest: None,
            remembered: Remembered::default(),
            mode: Packed::THROUGH,
            edit: Edit::None,
            marks: 0,
        }
    }

    /// Its next save removes the stored value, unless it is changed before.
    pub(crate) fn mark_cleared(&mut self) {
        if let Some(kept) = self.remembered.kept() {
            self.slot.note_dropped(&kept.all());
        }
        self.remembered.keep(None);
        (self.value, self.edit) = (T::default(), Edit::Cleared);
    }
}

impl<T> Persistent<T> {
    /// Saves at the end of every turn that changed it (the default).
    #[must_use]
    pub fn write_through(mut self) -> Self {
        self.mode = Packed::THROUGH;
        self
    }

    /// Saves at the latest `interval` (at least 10 ms) after a change.
    #[must_use]
    pub fn write_behind(mut self, interval: Duration) -> Self {
        self.mode = Packed(u32::try_from(interval.as_millis()).unwrap_or(u32::MAX).clamp(10, u32::MAX - 1));
        self
    }

    /// Saves only when told.
    #[must_use]
    pub fn manual(mut self) -> Self {
        self.mode = Packed::MANUAL;
        self
    }

    /// Keeps the value out of `milletctl`, the console, errors and `Debug`, for every role. Exports and backups have it.
    #[must_use]
    pub fn secret(self) -> Self {
        self.slot.make_secret();
        self
    }

    /// Keeps the value as it is when an operator puts the grain back to an earlier time. For what must never go back:
    /// receipts, ledgers, audit records, and counters that give out ids.
    #[must_use]
    pub fn never_restored(self) -> Self {
        self.slot.make_never_restored();
        self
    }

    /// See `Slot::make_unchecked`.
    #[doc(hidden)]
    #[must_use]
    pub fn unchecked(self) -> Self {
        self.slot.make_unchecked();
        self
    }

    pub(crate) fn join_commit(&mut self) {
        self.marks |= AWAITS_COMMIT;
        if self.edit != Edit::Cleared {
            self.edit = Edit::Changed;
        }
    }

    /// Whether it differs from what the store has, as far as is known.
    pub fn is_dirty(&self) -> bool {
        self.edit != Edit::None
    }

    /// The version of the last write that the store has accepted, as far as this activation knows; 0
    /// before the first. The next save becomes the one after it.
    pub fn version(&self) -> Version {
        self.version
    }
}

impl<T: Storable> Persistent<T> {
    /// Gives the state a new `version` of its type. `upgrade` converts a value of the version before when it is loaded, and
    /// the next save stores the result. A state begins at version 1. Chain one call for each later version; the last
    /// function returns `T`. It may run more than once for a value, and must depend on nothing else.
    ///
    /// A build that does not know a stored version neither loads nor writes it. See [`downgrade`](Self::downgrade).
    ///
    /// # Panics
    /// If `version` is below 2, or is declared in two places. The activation fails then.
    #[must_use]
    #[track_caller]
    pub fn upgrade<Old: RowValue, New: RowValue>(self, version: u32, upgrade: fn(Old) -> New) -> Self {
        self.slot.add_upgrade(version, upgrade);
        self
    }

    /// Saves a value in the version before the newest whenever [`upgrade`](Self::upgrade) makes the same value of that
    /// again. The previous build can then load it, during a rollout and after a rollback.
    #[must_use]
    pub fn downgrade<Old: RowValue>(self, downgrade: fn(T) -> Old) -> Self {
        self.slot.add_downgrade(downgrade);
        self
    }
}

impl<T> Deref for Persistent<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}
impl<T> DerefMut for Persistent<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.edit = Edit::Changed;
        &mut self.value
    }
}
impl<T: fmt::Debug> fmt::Debug for Persistent<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.slot.is_secret() { f.write_str("(secret)") } else { self.value.fmt(f) }
    }
}

impl<T: Storable> StateOrTable for Persistent<T> {
    fn as_state_or_table(&mut self) -> &mut dyn Field {
        self
    }
}

#[doc(hidden)]
impl<T: Storable> Indexable for Persistent<T> {
    type Value = T;
    fn decode(slot: &Slot, _: &[u8], json: &[u8]) -> Result<T, String> {
        Ok(slot.decode(json)?.value)
    }
    fn open(field: &mut dyn Field) -> Option<(&dyn Any, &mut Remembered)> {
        let state = (field as &mut dyn Any).downcast_mut::<Self>()?;
        Some((&state.value, &mut state.remembered))
    }
}

#[doc(hidden)]
impl<T: Storable> Field for Persistent<T> {
    fn slot(&self) -> &Arc<Slot> {
        &self.slot
    }
    fn mode(&self) -> Mode {
        self.mode.mode()
    }
    fn dirty(&self) -> bool {
        self.is_dirty()
    }
    fn version(&self) -> Version {
        self.version
    }
    fn awaits_commit(&self) -> bool {
        self.marks & AWAITS_COMMIT != 0
    }
    fn is_cleared(&self) -> bool {
        self.edit == Edit::Cleared
    }
    fn is_touched(&self) -> bool {
        matches!(self.edit, Edit::Changed | Edit::Cleared)
    }
    fn leave_behind(&mut self) {
        if self.edit == Edit::Changed {
            self.edit = Edit::Earlier;
        }
    }
    fn may_be_swept(&self) -> bool {
        self.marks & MAY_BE_SWEPT != 0
    }
    fn opened(&mut self, version: Version) {
        (self.version, self.marks) = (version, self.marks & !MAY_BE_SWEPT);
    }
    fn digest(&self) -> Option<Digest> {
        self.digest
    }
    fn encode(&mut self) -> Result<Bytes, String> {
        let (json, kept) = self.slot.encode(&self.value, self.remembered.kept())?;
        self.slot.check_plain(&json)?;
        self.remembered.keep(kept);
        Ok(json)
    }
    fn show(&self, limit: usize) -> Result<String, String> {
        self.slot.show(&self.value, self.remembered.kept(), limit)
    }
    fn load(&mut self, version: Version, value: Option<&[u8]>) -> Result<(), String> {
        (self.version, self.digest) = (version, value.map(Digest::of));
        let kept;
        (self.value, kept) = match value {
            None => (T::default(), None),
            Some(json) => {
                self.slot.check_plain(json)?;
                let loaded = self.slot.decode(json)?;
                (loaded.value, loaded.kept)
            }
        };
        self.remembered.keep(kept);
        (self.edit, self.marks) =
            (Edit::None, if value.is_none() && version > Version(0) { MAY_BE_SWEPT } else { 0 });
        Ok(())
    }
    fn load_unsaved(&mut self, json: &[u8]) -> Result<(), String> {
        let marks = self.marks & MAY_BE_SWEPT;
        self.load(self.version, Some(json))?;
        (self.digest, self.edit, self.marks) = (None, Edit::Changed, marks);
        Ok(())
    }
    fn saved(&mut self, version: Version, digest: Option<Digest>) {
        (self.version, self.digest, self.edit) = (version, digest, Edit::None);
        self.marks &= MAY_BE_SWEPT;
    }
    fn table(&mut self) -> Option<&mut Rows> {
        None
    }
}

/// Passed to [`crate::Grain::persist`]; visits every state of a grain.
pub struct Persist<'a>(pub(crate) &'a mut dyn FnMut(&mut dyn Field));

impl Persist<'_> {
    /// Visits one state. [`crate::states!`] writes these calls.
    pub fn visit<T: Storable>(&mut self, state: &mut Persistent<T>) {
        (self.0)(state);
    }

    /// Visits one [`Table`](crate::Table) or [`PagedTable`](crate::PagedTable).
    pub fn visit_table(&mut self, table: &mut impl StateOrTable) {
        (self.0)(table.as_state_or_table());
    }

    #[doc(hidden)]
    #[inline]
    pub fn visit_field(&mut self, field: &mut dyn Field) {
        (self.0)(field);
    }
}

/// Writes [`Grain::persist`](crate::Grain::persist): name every [`Persistent`] and every table of the grain, inside
/// its `impl Grain`. `#[derive(Grain)]` does this by itself.
///
/// ```
/// millet::states!(balance, notes, log, seen);
/// ```
#[macro_export]
macro_rules! states {
    ($($field:ident),+ $(,)?) => {
        fn persist(&mut self, p: &mut $crate::Persist<'_>) {
            // A method call also finds a state in a `Box`.
            use $crate::StateOrTable as _;
            $( p.visit_field(self.$field.as_state_or_table()); )+
        }
    };
}

#[cfg(test)]
mod tests {
    use millet_commit::fields::stored::panic_as_error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::*;

    fn slot() -> Arc<Slot> {
        Slot::new("bag", Arc::new(millet_testkit::MemoryStore::default()))
    }

    #[derive(Serialize, Deserialize)]
    struct Purse {
        gold: u64,
    }

    /// What a turn has deleted does not come back with something alike.
    #[test]
    fn a_state_keeps_only_what_its_last_save_has() {
        let mut state = Persistent::<Vec<Purse>>::new(slot());
        state.load(Version(1), Some(br#"[{"gold":1,"gem":"ruby"}]"#)).expect("readable");
        assert_eq!(state.encode().expect("saved"), r#"[{"gold":1,"gem":"ruby"}]"#);
        let sold = state.pop();
        assert_eq!(state.encode().expect("saved"), "[]");
        state.extend(sold);
        assert_eq!(state.encode().expect("saved"), r#"[{"gold":1}]"#);
    }

    #[test]
    fn clearing_a_state_counts_its_unknown_fields() {
        let (mut state, drops) = (Persistent::<Vec<Purse>>::new(slot()), Arc::default());
        state.slot.count_in(&drops);
        for (json, count) in [(r#"[{"gold":1}]"#, 0), (r#"[{"gold":1,"gem":2}]"#, 1)] {
            state.load(Version(1), Some(json.as_bytes())).expect("readable");
            state.mark_cleared();
            assert_eq!(drops.count(), count);
        }
    }

    #[derive(Default, Debug)]
    struct Touchy;
    impl Serialize for Touchy {
        fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            panic!("not today (this test panics on purpose)")
        }
    }
    impl<'de> Deserialize<'de> for Touchy {
        fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
            panic!("not today (this test panics on purpose)")
        }
    }

    /// Saving and loading run outside of turns as well, where a panic would leave a grain that never ends.
    #[test]
    fn a_state_that_panics_is_one_that_cannot_be_saved_or_loaded() {
        let mut state = Persistent::<Touchy>::new(slot());
        let said = panic_as_error(|| state.encode()).expect_err("it panics");
        assert!(said.contains("not today"), "{said}");
        assert!(panic_as_error(|| state.load(Version(1), Some(b"1"))).is_err());
    }

    #[test]
    fn a_state_neither_loads_nor_saves_the_header_of_a_table() {
        let mut state = Persistent::<std::collections::BTreeMap<String, u64>>::new(slot());
        assert!(state.load(Version(1), Some(br#"{"millet.rows":3}"#)).unwrap_err().contains("`c.table`"));
        state.insert("millet.rows".into(), 3);
        assert!(state.encode().unwrap_err().contains("marks a table"));
    }

    /// The upgrade page of 0.1.2 gives this remedy.
    #[test]
    fn a_states_own_upgrade_is_called_through_a_dereference() {
        #[derive(Default)]
        struct Castle(u32);
        impl Castle {
            fn upgrade(&mut self) {
                self.0 += 1;
            }
            fn secret(&self) -> u32 {
                self.0
            }
        }
        let mut castle = Persistent::<Castle>::new(slot());
        (*castle).upgrade();
        assert_eq!(((*castle).secret(), castle.is_dirty()), (1, true));
    }

    /// Millions of idle grains have one.
    #[test]
    fn a_state_takes_32_bytes_beside_its_value() {
        assert_eq!(size_of::<Persistent<u64>>(), 8 + 32);
    }

    #[test]
    fn a_mode_is_packed_and_unpacked() {
        let new = || Persistent::<u8>::new(slot());
        for (state, mode) in [
            (new(), Mode::Through),
            (new().manual(), Mode::Manual),
            (new().write_behind(Duration::ZERO), Mode::Behind(10)),
            (new().write_behind(Duration::from_secs(3)), Mode::Behind(3000)),
            (new().write_behind(Duration::MAX), Mode::Behind(u32::MAX - 1)),
            (new().manual().write_through(), Mode::Through),
        ] {
            assert_eq!(state.mode.mode(), mode);
        }
    }
}
