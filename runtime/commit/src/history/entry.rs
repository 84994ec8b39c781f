//! The rows of a history, as JSON: one [`Head`], and an [`Entry`] for each change. Pure.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use millet_core::{
    limits,
    store::{KeyPart, Part, TableHeader, Version},
};
use serde::{Deserialize, Serialize};

use super::patch::{self, Piece};
use crate::rules::is_change;

/// The name of the table, in the default store.
pub const SLOT: &str = "millet.history";
/// Of all rows of a table. A build neither reads nor writes a history of another format.
const FORMAT: u32 = 1;
/// The most receivers, and the most partners in a transaction, that an entry names.
pub(crate) const OTHERS: usize = 32;
/// How [`Entry::partners`] begins. In a JSON string the quotes would be escaped.
const PARTNERS: &str = r#","partners":"#;

/// The first row. It stays when all entries have gone, for as long as the grain has a state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Head {
    format: u32,
    /// The number of the oldest entry.
    pub first: u64,
    /// The number of the next entry.
    pub next: u64,
    /// The time of the newest entry that was removed.
    pub since_ms: u64,
    /// The time of the last commit that was recorded.
    pub last_ms: u64,
    /// The [`counted_version`] of each state after that commit (H3).
    pub versions: BTreeMap<String, u64>,
    /// Of all entries, by [`counted_bytes`].
    pub(super) bytes: u64,
    /// The retention that is in force.
    pub(super) keep_ms: u64,
    /// When the message is due that removes old entries.
    pub(super) trim_ms: Option<u64>,
    /// The last commit is a transaction's, and its coordinator may give the entry a later time (H1).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) learns_time: bool,
    /// The bound of `bytes` that is in force. It is 0 after a commit of 0.1.2.
    #[serde(default)]
    pub(super) keep_bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lowering: Option<Lowering>,
}

/// How much of a history is kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Bounds {
    pub(super) keep_ms: u64,
    pub(super) keep_bytes: u64,
}

/// Lower bounds that a build has declared, and when they come into force.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Lowering {
    pub(super) at_ms: u64,
    pub(super) to: Bounds,
}

/// The key of an entry. Within a grain, numbers rise by one and times never fall.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Position {
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// From 1 on.
    pub number: u64,
}

/// One change of a grain, or a gap.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    /// The name of the build that has made it.
    pub build: String,
    /// One turn; several for a write-behind or manual state, or for calls of one transaction.
    pub causes: Vec<Cause>,
    /// The same in all grains of a transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<String>,
    /// The commit has also stored the answer of a `#[once]` method, or a secret state. Neither goes back.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_receipt: bool,
    /// For each state and row that has changed.
    pub undo: Vec<Undo>,
    /// The states and tables whose earlier values are not known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<String>,
    /// A build without history has changed those, after this time. It is 0 where the history begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrecorded_since_ms: Option<u64>,
    /// The grains that the commit has sent to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub receivers: Vec<String>,
    /// The other grains that the transaction has changed. Its coordinator adds them. A restore has those of what it undoes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partners: Vec<String>,
}

/// A turn, or an operator's command, that has changed a grain.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Cause {
    /// The method. Other causes are in brackets, such as `(being activated)` and `(import)`.
    pub method: String,
    /// The grain that has called it, as `TYPE/KEY`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<String>,
    /// The grain that has sent it, as `TYPE/KEY`. For a reminder it is `millet.Reminder/METHOD`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender: Option<String>,
    /// The player whose request has led to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// For a write-behind or manual state: when the first such turn ended, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    /// When the last such turn ended, if that was later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// The build that has run the turn, if the grain has migrated before the save.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
}

/// Turns the new value of a state or row into the old one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Undo {
    /// The name of the state or table.
    pub state: String,
    /// The row's key in Base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    row: Option<String>,
    /// Of the new value, if there is one.
    hash: Option<u64>,
    old: Option<Vec<Piece>>,
}

/// A state or row that a commit changes.
pub(super) struct Changed {
    pub(super) state: &'static str,
    pub(super) row: Option<Bytes>,
    pub(super) old: Option<Bytes>,
    pub(super) new: Option<Bytes>,
}

/// A state's version, or 0 if it is empty. Sweeps and purges change the versions of empty states.
pub fn counted_version(version: Version, value: Option<&Bytes>) -> u64 {
    value.filter(|value| TableHeader::decode(value) != Some(TableHeader::Void)).map_or(0, |_| version.0)
}

impl Default for Head {
    fn default() -> Self {
        let (since_ms, last_ms, versions, bytes, keep_ms, trim_ms) = Default::default();
        let (learns_time, keep_bytes, lowering) = Default::default();
        Self {
            format: FORMAT,
            first: 1,
            next: 1,
            since_ms,
            last_ms,
            versions,
            bytes,
            keep_ms,
            trim_ms,
            learns_time,
            keep_bytes,
            lowering,
        }
    }
}

impl Head {
    pub(super) fn decode(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json)
            .ok()
            .filter(|head: &Self| head.format == FORMAT && head.first <= head.next)
    }

    /// The counted version of a state.
    pub fn version_of(&self, state: &str) -> u64 {
        self.versions.get(state).copied().unwrap_or(0)
    }
}

impl Position {
    /// The row's key. That of the default position is the head's.
    pub fn key(self) -> Bytes {
        KeyPart::encode(&[self.at_ms.into(), self.number.into()])
    }

    /// `None` for a key of another form.
    pub fn of(key: &[u8]) -> Option<Self> {
        match KeyPart::decode(key)?[..] {
            [KeyPart::Unsigned(at_ms), KeyPart::Unsigned(number)] => Some(Self { at_ms, number }),
            _ => None,
        }
    }
}

impl Entry {
    /// The states and tables that have changed.
    pub fn states(&self) -> BTreeSet<&String> {
        self.undo.iter().map(|undo| &undo.state).chain(&self.gaps).collect()
    }
}

impl Undo {
    /// `None` if the old value is no text, which only a forced write can store.
    pub(super) fn of(Changed { state, row, old, new }: &Changed) -> Option<Self> {
        let old = old.as_deref().map(std::str::from_utf8).transpose().ok()?;
        Some(Self {
            state: (*state).into(),
            row: row.as_ref().map(|key| BASE64.encode(key)),
            hash: new.as_deref().map(hash),
            old: old.map(|old| patch::pieces(old, new.as_deref().unwrap_or_default())),
        })
    }

    /// The row's key.
    pub fn row(&self) -> Option<Bytes> {
        BASE64.decode(self.row.as_ref()?).ok().map(Bytes::from)
    }

    /// Replaces the new value with the old one. False, with no change, if `value` is not the new one.
    pub fn apply(&self, value: &mut Option<Bytes>) -> bool {
        if value.as_deref().map(hash) != self.hash {
            return false;
        }
        let new = value.as_deref().unwrap_or_default();
        let old = self.old.as_ref().map(|pieces| patch::join(pieces, new, limits::STATE_BYTES).ok_or(()));
        old.transpose().map(|old| *value = old.map(Bytes::from)).is_ok()
    }
}

/// Short enough to be exact in every reader of JSON.
fn hash(value: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(value) >> 16
}

pub(super) fn encode(row: &impl Serialize) -> Bytes {
    let mut json = Vec::with_capacity(256);
    serde_json::to_writer(&mut json, row).expect("plain data always encodes");
    json.into()
}

/// The size of an entry as its grain has made it, which is without its partners.
pub(super) fn counted_bytes(key: &[u8], json: &[u8]) -> u64 {
    let partners = std::str::from_utf8(json).ok().and_then(|json| json.rfind(PARTNERS));
    (key.len() + partners.map_or(json.len(), |start| start + "}".len())) as u64
}

/// Tells each new entry of a transaction's commit which other grains change (H5). Only the coordinator knows them all.
pub(crate) fn name_partners(parts: &mut [Part]) {
    for at in 0..parts.len() {
        let own = parts[at].write();
        if own.slot != SLOT {
            continue;
        }
        let changed = parts.iter().filter(|part| is_change(part)).map(|part| part.write().grain);
        let others = BTreeSet::from_iter(changed.filter(|grain| *grain != own.grain));
        let names = Vec::from_iter(others.iter().take(OTHERS).map(ToString::to_string));
        let mut rows = parts[at].rows().to_vec();
        if let [_head, .., (_, Some(entry))] = &mut rows[..]
            && let Some(open) = entry.strip_suffix(b"}").filter(|_| !names.is_empty())
        {
            *entry = [open, PARTNERS.as_bytes(), &encode(&names), b"}"].concat().into();
            parts[at] = parts[at].clone().with_rows(rows);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_rows() {
        let head = r#"{"format":1,"first":1,"next":1,"since_ms":0,"last_ms":0,"versions":{},"bytes":0,"keep_ms":0,"trim_ms":null}"#;
        assert_eq!(Head::decode(head.as_bytes()), Some(Head::default()));
        assert_eq!(encode(&Head::default()), head.replace("null", r#"null,"keep_bytes":0"#));
        assert_eq!(Head::decode(head.replacen('1', "2", 1).as_bytes()), None);

        let [old, new] =
            [9, 10].map(|level| Some(Bytes::from(format!(r#"{{"name":"sword","level":{level}}}"#))));
        let changed = Changed { state: "bag", row: Some("k".into()), old, new };
        let causes = vec![Cause { method: "forge".into(), user: Some("ann".into()), ..Cause::default() }];
        let entry = Entry {
            build: "1.4".into(),
            causes,
            undo: Vec::from_iter(Undo::of(&changed)),
            ..Entry::default()
        };
        let json = r#"{"build":"1.4","causes":[{"method":"forge","user":"ann"}],"undo":[{"state":"bag","row":"aw==","hash":161946398848923,"old":[[0,24],"9}"]}]}"#;
        assert_eq!(encode(&entry), json);

        let (undo, mut value) = (&entry.undo[0], changed.new);
        assert!(undo.apply(&mut value));
        assert!(!undo.apply(&mut value), "it is no longer the new value");
        assert_eq!(value, changed.old);
        let shared = encode(&Entry { partners: vec!["a.B/1".into()], ..entry });
        assert_eq!(counted_bytes(&[], &shared), json.len() as u64);
    }
}
