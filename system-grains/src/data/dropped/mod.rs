//! What a restore learns from the part of the log that it drops (A4). docs/operate/archive.md is the manual.
//!
//! A restore to an earlier time undoes all later commits. Some must not be undone: an erased player would be back, and
//! a sequence would give its ids again. Others need a person's decision, such as bans and paid receipts. So the restore
//! shows each dropped commit to [`Dropped`], which is pure. `reapply` then changes the restored state before any node sees it.
//!
//! The log also has commits that the store has refused. They count too: the intent to erase is the same, and a
//! sequence only skips further.

mod reapply;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use millet_core::{
    GrainId,
    store::{KeyPart, Part, Write},
};
use millet_edge::{
    bans::Ban,
    login::{Devices, Records},
};
use serde::Deserialize;

pub use self::reapply::Reapplied;
use crate::data::{
    erase::{ERASED, ERASED_ITSELF},
    expiry::{self, Expiry},
    system::COUNTERS,
};

/// The table of [`COUNTERS`] that has the first free id of each sequence.
const SEQUENCES: &str = "sequences";
/// The name under which the kit's wallets and the manual's grains keep their receipts.
const RECEIPTS: &str = "receipts";
/// The kit's audit log. Its erasure of a user changes many grains, so the kit itself repeats it.
const GM: &str = "kit.Gm";

/// Collects what must not come back or happen again.
#[derive(Default, Debug)]
pub struct Dropped {
    /// The erased grains, each with whether only it has asked for that.
    erased: BTreeMap<GrainId, bool>,
    /// The last expiry that each grain has set or cancelled.
    expiries: BTreeMap<GrainId, Option<Expiry>>,
    /// What later clusters have erased, each with that cluster.
    erased_elsewhere: Vec<(String, String)>,
    /// The users that the kit has erased.
    users: BTreeSet<String>,
    /// The ban in each user's last record, if that has one.
    user_bans: BTreeMap<GrainId, Ban>,
    address_bans: BTreeMap<String, Ban>,
    receipts: BTreeSet<(GrainId, String)>,
    /// By bucket and row.
    sequences: BTreeMap<GrainId, BTreeMap<Bytes, u64>>,
}

/// What is read of a record of the kit's audit log.
#[derive(Deserialize)]
struct Audited {
    user: Option<String>,
    act: Act,
}

#[derive(Deserialize)]
struct Act {
    kind: String,
}

impl Dropped {
    /// Whether [`note`](Self::note) has any use for a part of this state.
    pub fn wants(Write { grain, slot, .. }: Write<'_>) -> bool {
        matches!(
            (grain.ty.as_str(), slot),
            (_, ERASED | ERASED_ITSELF | RECEIPTS | expiry::NAME)
                | (COUNTERS, SEQUENCES)
                | ("millet.User", "session")
                | ("millet.Bans", "bans")
                | (GM, "log")
        )
    }

    /// Adds what a later cluster of the same archive has done. It may be an earlier restore, or a stranger. So its erasures
    /// are only listed.
    pub fn add_later(&mut self, cluster: &str, later: Self) {
        let erased = later.erased.keys().map(GrainId::to_string).chain(later.users);
        self.erased_elsewhere
            .extend(erased.map(|name| (name, format!("the later cluster {cluster} has erased it"))));
        self.user_bans.extend(later.user_bans);
        self.address_bans.extend(later.address_bans);
        self.receipts.extend(later.receipts);
        for (bucket, sequences) in later.sequences {
            for (key, free) in sequences {
                let known = self.sequences.entry(bucket.clone()).or_default().entry(key).or_default();
                *known = u64::max(*known, free);
            }
        }
    }

    /// Takes one part of a dropped commit, in the order of the log.
    pub fn note(&mut self, part: &Part) {
        let Write { grain, slot, .. } = part.write();
        let rows = part.table_rows().iter().filter_map(|(key, value)| Some((key, value.as_ref()?)));
        match (grain.ty.as_str(), slot) {
            (_, ERASED | ERASED_ITSELF) => {
                *self.erased.entry(grain.clone()).or_insert(true) &= slot == ERASED_ITSELF
            }
            (_, expiry::NAME) => match part.value() {
                Some(value) => self.expiries.extend(Expiry::decode(value).map(|last| (grain.clone(), last))),
                // The erasure ends. Its decision alone may have been refused.
                None if self.expiries.get(grain) == Some(&Some(Expiry::FINAL)) => {
                    self.erased.entry(grain.clone()).or_insert(true);
                }
                None => {}
            },
            (_, RECEIPTS) => {
                let is_state = part
                    .value()
                    .is_some_and(|value| millet_core::store::TableHeader::decode(value).is_none());
                let receipts =
                    rows.map(|(key, _)| shown(key)).chain(is_state.then(|| "(the state has changed)".into()));
                self.receipts.extend(receipts.map(|receipt| (grain.clone(), receipt)));
            }
            (COUNTERS, SEQUENCES) => {
                for (key, free) in
                    rows.filter_map(|(key, value)| Some((key, serde_json::from_slice(value).ok()?)))
                {
                    let bucket = self.sequences.entry(grain.clone()).or_default();
                    let known = bucket.entry(Bytes::copy_from_slice(key)).or_default();
                    *known = u64::max(*known, free);
                }
            }
            ("millet.User", "session") => match part.value().map(|value| ban_in(value)) {
                Some(Ok(Some(ban))) => drop(self.user_bans.insert(grain.clone(), ban)),
                Some(Ok(None)) | None => drop(self.user_bans.remove(grain)),
                // The log has only a patch of a large record.
                Some(Err(_)) => {}
            },
            ("millet.Bans", "bans") => {
                for (key, value) in part.table_rows() {
                    match value.as_ref().and_then(|value| serde_json::from_slice(value).ok()) {
                        Some(ban) => self.address_bans.insert(shown(key), ban),
                        None => self.address_bans.remove(&shown(key)),
                    };
                }
            }
            (GM, "log") => {
                let records = rows.filter_map(|(_, value)| serde_json::from_slice::<Audited>(value).ok());
                self.users.extend(
                    records.filter(|record| record.act.kind == "erase").filter_map(|record| record.user),
                );
            }
            _ => {}
        }
    }
}

fn ban_in(record: &[u8]) -> Result<Option<Ban>, serde_json::Error> {
    Ok(Devices::new(&serde_json::from_slice::<Records>(record)?).ban(0).cloned())
}

/// A row's key for people.
fn shown(key: &[u8]) -> String {
    match KeyPart::decode(key).as_deref() {
        Some([KeyPart::Text(text)]) => text.clone(),
        _ => millet_runtime::commit::fields::show_key(key),
    }
}
