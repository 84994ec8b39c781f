//! A state's stored form, and the advice given when a stored value does not fit its type.
//!
//! The form is `codec/src/json`'s: a state is saved only if it can be loaded again and is the same, and fields that
//! only another build knows stay in it.

use std::{
    any::Any,
    borrow::Cow,
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, Location},
    sync::atomic::Ordering,
};

use bytes::Bytes;
use millet_codec::json::{Error, Kept, Loaded, Saved, versioned};
use millet_core::store::TableHeader;
use serde::{Serialize, de::DeserializeOwned};

use crate::fields::{
    slots::Slot,
    versions::{Lost, Step, Type},
};

/// What can be kept in a `Persistent`: stored as JSON, so fields may be added and removed over time
/// (`#[serde(default)]`). What a build does not know of a stored value stays in it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be kept as a state",
    note = "add #[derive(serde::Serialize, serde::Deserialize, Default)] to it; it must be `Send + Sync`, too"
)]
pub trait Storable: Serialize + DeserializeOwned + Default + Send + Sync + 'static {}

// Without this, the compiler reports each missing bound instead of the message above.
#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Default + Send + Sync + 'static> Storable for T {}

/// What can be the value of a table's row: as [`Storable`], but it needs no default.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be kept in a table",
    note = "add #[derive(serde::Serialize, serde::Deserialize)] to it; it must be `Send + Sync`, too"
)]
pub trait RowValue: Serialize + DeserializeOwned + Send + Sync + 'static {}

#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> RowValue for T {}

type Load<'a> = &'a mut dyn FnMut(&[u8]) -> Result<Option<Kept>, Error>;

impl Slot {
    /// Refuses a table's header as the value of a plain state, whose next save would cut the rows off.
    pub fn check_plain(&self, json: &[u8]) -> Result<(), String> {
        match TableHeader::decode(json) {
            None => Ok(()),
            Some(_) => Err(format!(
                "state {:?} has the value that marks a table; declare it with `c.table`, or give the state another name",
                self.name
            )),
        }
    }

    /// The JSON to store, and the unknown fields that remain in it.
    pub fn encode<T: RowValue>(
        &self,
        value: &T,
        kept: Option<&Kept>,
    ) -> Result<(Bytes, Option<Kept>), String> {
        self.stored_form(millet_codec::json::save(value, kept), Type::of::<T>)
    }

    fn stored_form(
        &self,
        saved: Result<Saved<'_>, Error>,
        own: fn() -> Type,
    ) -> Result<(Bytes, Option<Kept>), String> {
        let saved = saved.map_err(|e| {
            format!(
                "state {:?} is not saved, because it could not be loaded again: {}; what this turn changed is lost",
                self.name, self.quote(e)
            )
        })?;
        let is_bare = self.builds.versions.get().is_none() && !saved.json.starts_with('[');
        let stored = if is_bare { saved.json.into() } else { self.with_version(saved.json, own)? };
        self.note_dropped(&saved.dropped);
        Ok((stored, saved.kept))
    }

    /// Parses a stored value, and upgrades it.
    pub fn decode<T: RowValue>(&self, stored: &[u8]) -> Result<Loaded<T>, String> {
        let mut value = None;
        let mut load = |json: &[u8]| match millet_codec::json::load(json) {
            Ok(loaded) => {
                value = Some(loaded.value);
                Ok(loaded.kept)
            }
            Err(error) => Err(error),
        };
        match (self.decode_with(stored, Type::of::<T>, &mut load), value) {
            (Ok(kept), Some(value)) => Ok(Loaded { value, kept }),
            (Ok(_), None) => unreachable!("a load that succeeds has a value"),
            (Err(why), _) => Err(why),
        }
    }

    /// The part of `decode` that is the same for all types. `load` keeps the value, and returns its unknown fields.
    fn decode_with(&self, stored: &[u8], own: fn() -> Type, load: Load<'_>) -> Result<Option<Kept>, String> {
        let kept = if self.builds.versions.get().is_none() && versioned::split(stored).0 == 1 {
            load(stored)
        } else {
            self.check_versions(own())?;
            let (json, lost) = self.upgraded(stored)?;
            load(&json).map(|kept| Kept::with_lost(kept, lost))
        };
        if let Ok(Some(kept)) = &kept {
            self.note_kept(kept);
        }
        kept.map_err(|e| format!("stored state {:?} cannot be read: {}", self.name, self.why_unreadable(&e)))
    }

    /// Declares how a value of the version before becomes one of `version`.
    ///
    /// # Panics
    /// If `version` is below 2, or has another function already.
    #[track_caller]
    pub fn add_upgrade<Old: RowValue, New: RowValue>(&self, version: u32, upgrade: fn(Old) -> New) {
        assert!(version > 1, "state {:?} begins at version 1; write `.upgrade(2, …)`", self.name);
        let versions = self.builds.versions.get_or_init(Default::default);
        let known = versions.read().upgrades.get(&version).map(|step| step.declared_at);
        match known {
            None => drop(versions.write().upgrades.insert(version, Step::new(upgrade))),
            Some(at) => assert!(
                at == Location::caller(),
                "state {:?} has its upgrade to version {version} at {at}; declare each version in one place",
                self.name
            ),
        }
    }

    /// Declares how a value of the newest version becomes one of the version before.
    pub fn add_downgrade<New: RowValue, Old: RowValue>(&self, downgrade: fn(New) -> Old) {
        if !self.has_downgrade() {
            self.builds.versions.get_or_init(Default::default).write().downgrade = Some(Step::new(downgrade));
        }
    }

    /// The versions that it reads. It writes the last one, unless it has a downgrade.
    pub fn versions(&self) -> RangeInclusive<u32> {
        self.builds.versions.get().map_or(1..=1, |versions| versions.read().range())
    }

    /// Whether it writes the version before its last one, when that loses nothing.
    pub fn has_downgrade(&self) -> bool {
        self.builds.versions.get().is_some_and(|versions| versions.read().downgrade.is_some())
    }

    /// A stored value as JSON of the newest version, and the unknown fields that it has lost on the way. A version that
    /// this build does not know is an error, so it is never written (D5).
    pub fn upgraded<'a>(&self, stored: &'a [u8]) -> Result<(Cow<'a, [u8]>, Lost), String> {
        let ((version, json), name, mut lost) = (versioned::split(stored), self.name, Lost::new());
        let (oldest, newest) = self.versions().into_inner();
        if !(oldest..=newest).contains(&version) {
            return Err(format!(
                "stored state {name:?} has version {version}, and this build reads versions {oldest} to {newest}; it \
                 stays as it is; run a build with `.upgrade({}, …)`",
                if version < oldest { version + 1 } else { version }
            ));
        }
        let Some(versions) = self.builds.versions.get().filter(|_| version < newest) else {
            return Ok((json.into(), lost));
        };
        let is_dry_run = self.builds.rehearsal.get().is_some();
        let upgraded = versions.read().upgrade(version, json, &mut lost, is_dry_run).map_err(|(to, e)| {
            format!("stored state {name:?} cannot be upgraded to version {to}: {}", self.why_unreadable(&e))
        })?;
        Ok((upgraded.into(), lost))
    }

    fn with_version(&self, json: String, own: fn() -> Type) -> Result<Bytes, String> {
        match self.builds.versions.get() {
            None if versioned::split(json.as_bytes()).0 == 1 => Ok(json.into()),
            None => {
                Err(format!("state {:?} has the form that marks a version; put it into a struct", self.name))
            }
            Some(versions) => self.check_versions(own()).map(|()| versions.read().stored(json).into()),
        }
    }

    fn check_versions(&self, own: Type) -> Result<(), String> {
        let checked = self.builds.versions.get().map_or(Ok(()), |versions| versions.read().check(own));
        checked.map_err(|fix| format!("the versions of state {:?} do not fit together: {fix}", self.name))
    }

    #[cold]
    fn note_kept(&self, kept: &Kept) {
        let state = self.name;
        self.builds.has_unknown.store(true, Ordering::Relaxed);
        if let Some(losses) = self.builds.rehearsal.get() {
            let words = |(missing, unknown): &(String, String)| {
                format!("{missing} gets its default, and nobody reads the stored {}", self.quote(unknown))
            };
            losses.lock().renamed = kept.renamed().map(words);
            return;
        }
        if let Some(fields) = self.not_yet_logged("kept", &kept.names()) {
            tracing::info!(state, fields, "stored fields that this build does not know are kept as they are");
        }
        if let Some((missing, unknown)) = kept.renamed()
            && let Some(missing) = self.not_yet_logged("missing", &[missing.as_str()].into())
        {
            tracing::warn!(
                state,
                missing,
                unknown = self.quote(unknown),
                "a field got its default beside a stored one that this build does not know; if they are one field, \
                 give it one stored name with #[serde(rename)]"
            );
        }
    }

    fn why_unreadable(&self, error: &Error) -> String {
        match (self.is_secret(), error.missing()) {
            (false, _) => advice(error),
            // That name comes from the type. A path may have the keys of maps.
            (true, Some(missing)) => format!("it is secret, and lacks the field {}", missing.field),
            (true, None) => "it is secret; compare its type with the output of milletctl data export".into(),
        }
    }

    /// JSON for operators, of at most `limit` bytes, or the reason why it is not shown.
    pub fn show<T: RowValue>(&self, value: &T, kept: Option<&Kept>, limit: usize) -> Result<String, String> {
        let version = *self.versions().end();
        let limit = limit.saturating_sub(versioned::join(version, String::new()).len());
        let json = millet_codec::json::show(value, kept, limit);
        Ok(versioned::join(version, json.map_err(|e| format!("state {:?} is not shown: {e}", self.name))?))
    }
}

/// Runs a user's `Serialize` or `Deserialize`: a panic is an error like others.
pub fn panic_as_error<T>(convert: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    std::panic::catch_unwind(AssertUnwindSafe(convert))
        .unwrap_or_else(|panic| Err(format!("a state panicked: {}", panic_message(&*panic))))
}

/// The message of a panic.
pub fn panic_message(payload: &(dyn Any + Send)) -> &str {
    payload
        .downcast_ref::<&'static str>()
        .copied()
        .or_else(|| payload.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("(a panic without a message)")
}

/// Says how to fix the error. A renamed field needs other advice than a new one.
fn advice(error: &Error) -> String {
    let Some(missing) = error.missing() else { return error.to_string() };
    let field = missing.field;
    match &missing.unread[..] {
        [] => format!("{error}; if it is new, give it #[serde(default)]"),
        [old] => format!(
            "{error}, and nobody reads the stored {old}: if that is its old name, write #[serde(rename = {old:?})] \
             above {field}, which older nodes read, too"
        ),
        [old, ..] => format!(
            "{error}, and nobody reads the stored {}: if one of them is its old name, write for example \
             #[serde(rename = {old:?})] above {field}, which older nodes read, too",
            missing.unread.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Serialize, Deserialize, Default, Debug)]
    struct Purse {
        gold: u64,
    }

    fn slot() -> Arc<Slot> {
        Slot::new("purse", Arc::new(millet_core::memory_store::MemoryStore::default()))
    }
    fn refused(json: &str) -> String {
        slot().decode::<Purse>(json.as_bytes()).map(|l| l.value).expect_err("unreadable")
    }

    /// `default` for a field that has a new name would make 0 of 5 coins.
    #[test]
    fn the_advice_tells_a_renamed_field_from_a_new_one() {
        assert_eq!(
            refused(r#"{"coins":5}"#),
            "stored state \"purse\" cannot be read: field gold is missing, and nobody reads the stored coins: if \
             that is its old name, write #[serde(rename = \"coins\")] above gold, which older nodes read, too"
        );
        assert_eq!(
            refused("{}"),
            "stored state \"purse\" cannot be read: field gold is missing; if it is new, give it #[serde(default)]"
        );
        assert!(refused(r#"{"coins":5,"gems":1}"#).contains("the stored coins, gems: if one of them"));
        assert!(
            refused(r#"{"gold":"many"}"#).ends_with("field gold: expected a number, found text \"many\"")
        );
    }

    #[test]
    fn a_state_that_cannot_come_back_says_where_and_why() {
        let odd = std::collections::BTreeMap::from([((1, 2), 3)]);
        let why = slot().encode(&odd, None).map(|_| ()).expect_err("no keys for JSON");
        assert!(why.starts_with("state \"purse\" is not saved") && why.contains("a list of pairs"), "{why}");
    }

    /// Once for all grains of a type.
    #[test]
    fn fields_that_are_not_known_are_told_of_once() {
        let slot = slot();
        let fields = BTreeSet::from(["level", "title"]);
        assert_eq!(slot.not_yet_logged("kept", &fields), Some("level, title".into()));
        assert_eq!(slot.not_yet_logged("kept", &fields), None);
        assert_eq!(slot.not_yet_logged("dropped", &fields), Some("level, title".into()));
    }

    #[test]
    fn a_state_is_shown_up_to_a_limit_with_what_is_kept() {
        let loaded = slot().decode::<Purse>(br#"{"gold":1,"level":2}"#).expect("readable");
        let shown = |limit| slot().show(&loaded.value, loaded.kept.as_ref(), limit);
        assert_eq!(shown(10), Ok(r#"{"gold":1,"level":2}"#.into()));
        assert_eq!(shown(9), Err("state \"purse\" is not shown: its JSON is longer than 9 bytes".into()));
    }
}
