//! Keeps the `census` up to date. Only a node that needs loads or labels asks for them.
//!
//! Loads reach the metadata store with renewals, and are read from there. A node's labels are asked for once a session,
//! and again when it announces new ones.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use millet_core::{
    SessionId,
    offer::{Offer, Spread},
};

use crate::{directory::Directory, node_call::NodeCall, placement::Placement};

/// Between two reads of the loads: as often as they are renewed.
const EVERY: Duration = Duration::from_millis(500);

/// Nodes that are asked for their labels at a time.
const ASKED_AT_ONCE: usize = 32;

impl Directory {
    /// From now on the loads in [`Owners::hosts`](crate::Owners::hosts) are kept up to date, whatever the types' placement.
    pub fn watch_loads(&self) {
        self.census.is_wanted.store(true, Ordering::Release);
        self.notify_changed();
    }

    pub(crate) async fn census_loop(self: Arc<Self>) {
        let has_rule = self.known.values().any(|known| matches!(known.placement, Some(Placement::Rule(_))));
        let (mut stopped, mut changes) = (self.stopped(), self.changes());
        let count = async {
            let mut versions = BTreeMap::new();
            loop {
                changes.mark_unchanged();
                if has_rule || self.needs_loads() {
                    futures::join!(self.read_loads(), self.ask_for_labels(has_rule, &mut versions));
                    tokio::time::sleep(EVERY).await;
                } else if changes.changed().await.is_err() {
                    return;
                }
            }
        };
        tokio::select! {
            () = count => {}
            _ = stopped.wait_for(|s| *s) => {}
        }
    }

    fn needs_loads(&self) -> bool {
        self.census.is_wanted.load(Ordering::Acquire) || self.view().spreads_any(Spread::LeastLoaded)
    }

    async fn read_loads(&self) {
        match self.deps.meta.loads().await {
            Ok(loads) => self.census.loads.store(Arc::new(loads.into_iter().collect())),
            Err(error) => tracing::debug!(%error, "the loads of nodes were not read"),
        }
    }

    /// `versions` has what the sessions had announced in the last round.
    async fn ask_for_labels(&self, has_rule: bool, versions: &mut BTreeMap<SessionId, Offer>) {
        if !has_rule {
            return;
        }
        let (view, before) = (self.view(), self.census.labels.load_full());
        let announced = view.sessions().filter_map(|s| Some((s.id, view.labels_version(s.id)?))).collect();
        let earlier = std::mem::replace(versions, announced);
        let is_current = |session: SessionId| earlier.get(&session).copied() == view.labels_version(session);
        let of = async |session: SessionId| match before.get(&session) {
            Some(Some(labels)) if is_current(session) => (session, Some(labels.clone())),
            Some(_) | None => {
                let answer = self.call_node(session, NodeCall::Labels, EVERY).await;
                (session, answer.ok().and_then(|labels| NodeCall::labels(&labels)).map(Arc::new))
            }
        };
        let hosts = Vec::from_iter(view.sessions().filter(|s| !s.node.types.is_empty()).map(|s| of(s.id)));
        let now: BTreeMap<_, _> = stream::iter(hosts).buffer_unordered(ASKED_AT_ONCE).collect().await;
        if now != *before {
            self.census.labels.store(Arc::new(now));
            self.notify_changed();
        }
    }
}
