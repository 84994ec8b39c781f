//! The last known loads and labels of the other nodes, for placement.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, atomic::AtomicBool},
};

use arc_swap::ArcSwap;
use millet_core::{SessionId, labels::Labels, offer::Offer};

#[derive(Default)]
pub(crate) struct Census {
    pub(crate) loads: ArcSwap<BTreeMap<SessionId, u64>>,
    /// Has every session that was asked; `None` if it has not answered.
    pub(crate) labels: ArcSwap<BTreeMap<SessionId, Option<Arc<Labels>>>>,
    /// What the hosts in this node's zone offer.
    pub(crate) zone: OnceLock<Offer>,
    pub(crate) is_wanted: AtomicBool,
}
