//! A state's stored form, and the advice given when a stored value does not fit its type.
//!
//! The form is `millet_json`'s: a state is saved only if it can be loaded again and is the same, and fields that
//! only another build knows stay in it.

use bytes::Bytes;
use millet_json::{Error, Kept, Loaded};
use serde::{Serialize, de::DeserializeOwned};

use crate::activation::slots::Slot;

/// What can be kept in a [`Persistent`](crate::Persistent): stored as JSON, so fields may be added and removed over time
/// (`#[serde(default)]`). What a build does not know of a stored value stays in it.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be kept as a state",
    note = "add #[derive(serde::Serialize, serde::Deserialize, Default)] to it; it must be `Send + Sync`, too"
)]
pub trait Storable: Serialize + DeserializeOwned + Default + Send + Sync + 'static {}

// Without this, the compiler reports each missing bound instead of the message above.
#[diagnostic::do_not_recommend]
impl<T: Serialize + DeserializeOwned + Default + Send + Sync + 'static> Storable for T {}

impl Slot {
    /// The JSON to store, and the unknown fields that remain in it.
    pub(crate) fn encode<T: Storable>(
        &self,
        value: &T,
        kept: Option<&Kept>,
    ) -> Result<(Bytes, Option<Kept>), String> {
        let saved = millet_json::save(value, kept).map_err(|e| {
            format!(
                "state {:?} is not saved, because it could not be loaded again: {e}; what this turn changed is lost",
                self.name
            )
        })?;
        if let Some(fields) = self.untold("dropped", &saved.dropped) {
            tracing::warn!(
                state = self.name,
                fields,
                "stored fields that this build does not know were dropped: what they belonged to has gone, or changed \
                 so much that it may be something else"
            );
        }
        Ok((saved.json.into(), saved.kept))
    }

    /// Parses a stored value.
    pub(crate) fn decode<T: Storable>(&self, json: &[u8]) -> Result<Loaded<T>, String> {
        let loaded: Loaded<T> = millet_json::load(json)
            .map_err(|e| format!("stored state {:?} cannot be read: {}", self.name, advice(&e)))?;
        if let Some(kept) = &loaded.kept
            && let Some(fields) = self.untold("kept", &kept.names())
        {
            tracing::info!(
                state = self.name,
                fields,
                "stored fields that this build does not know are kept as they are"
            );
        }
        Ok(loaded)
    }

    /// JSON for operators, of at most `limit` bytes, or the reason why it is not shown.
    pub(crate) fn show<T: Storable>(
        &self,
        value: &T,
        kept: Option<&Kept>,
        limit: usize,
    ) -> Result<String, String> {
        millet_json::show(value, kept, limit).map_err(|e| format!("state {:?} is not shown: {e}", self.name))
    }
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
    use millet_core::store::Version;
    use serde::{Deserialize, Serialize};
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use super::*;

    #[derive(Serialize, Deserialize, Default, Debug)]
    struct Purse {
        gold: u64,
    }

    fn slot() -> Arc<Slot> {
        Slot::new("purse", Arc::new(millet_testkit::MemoryStore::default()))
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

    /// What a turn has deleted does not come back with something alike.
    #[test]
    fn a_state_keeps_only_what_its_last_save_has() {
        use crate::state::persistent::{Field as _, Persistent};
        let mut state = Persistent::<Vec<Purse>>::new(slot());
        state.load(Version(1), Some(br#"[{"gold":1,"gem":"ruby"}]"#)).expect("readable");
        assert_eq!(state.encode().expect("saved"), r#"[{"gold":1,"gem":"ruby"}]"#);
        let sold = state.pop();
        assert_eq!(state.encode().expect("saved"), "[]");
        state.extend(sold);
        assert_eq!(state.encode().expect("saved"), r#"[{"gold":1}]"#);
    }

    /// Once for all grains of a type.
    #[test]
    fn fields_that_are_not_known_are_told_of_once() {
        let slot = slot();
        let fields = BTreeSet::from(["level", "title"]);
        assert_eq!(slot.untold("kept", &fields), Some("level, title".into()));
        assert_eq!(slot.untold("kept", &fields), None);
        assert_eq!(slot.untold("dropped", &fields), Some("level, title".into()));
    }

    #[test]
    fn a_state_is_shown_up_to_a_limit_with_what_is_kept() {
        let loaded = slot().decode::<Purse>(br#"{"gold":1,"level":2}"#).expect("readable");
        let shown = |limit| slot().show(&loaded.value, loaded.kept.as_ref(), limit);
        assert_eq!(shown(10), Ok(r#"{"gold":1,"level":2}"#.into()));
        assert_eq!(shown(9), Err("state \"purse\" is not shown: its JSON is longer than 9 bytes".into()));
    }
}
