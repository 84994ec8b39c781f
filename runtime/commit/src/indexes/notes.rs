//! What a registration says to people and keepers, as JSON. Stores do not read it.

use bytes::Bytes;
use millet_core::{
    GrainType, Key,
    store::index::{Filled, IndexUpdate, Phase, Registration},
};
use serde::{Deserialize, Serialize};

/// The notes of one index.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Notes {
    pub(super) name: String,
    pub(super) version: u32,
    pub(super) is_unique: bool,
    /// When a node that has the index has last said so, in milliseconds since 1970.
    pub(super) used_ms: u64,
    /// The node that fills it. Another takes over once the registration has stood still for a while.
    pub(super) filler: u64,
    /// The last source that the fill has reached. `None` at its start.
    pub(super) after: Option<Reached>,
    /// The states and rows that it has read.
    pub(super) read_count: u64,
}

/// A grain, and one of its rows if further ones follow.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Reached {
    pub(super) grain: Key,
    pub(super) row: Option<Vec<u8>>,
}

impl Notes {
    /// Notes that cannot be read only make the fill begin again.
    pub(super) fn of(index: &Registration) -> Self {
        serde_json::from_slice(&index.notes).unwrap_or_default()
    }

    pub(super) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("plain data always encodes").into()
    }

    /// The update that gives a `stored` registration these notes and this phase.
    pub(super) fn update(
        &self,
        (ty, stored): (&GrainType, &Registration),
        phase: Phase,
        sources: Vec<Filled>,
    ) -> IndexUpdate {
        let new =
            Registration { phase, revision: stored.revision + 1, notes: self.encode(), ..stored.clone() };
        IndexUpdate {
            ty: ty.clone(),
            id: stored.id,
            registration: Some((Some(stored.revision), new)),
            sources,
        }
    }
}
