//! Load balancing for clients: a gateway polls all gateways for their addresses and numbers of connections.
//!
//! `GET /gateways` is answered from the last survey, so an unauthenticated request causes no call (E32).

use std::{
    collections::BTreeSet,
    sync::{Weak, atomic::Ordering},
    time::Duration,
};

use futures::future::join_all;
use millet_core::{ErrorKind, GrainId, SessionId};
use tokio::time::{sleep, timeout};

use super::{Gateway, hub::Hub};
use crate::protocol::Load;

/// The pause between two surveys, and how long one waits for a gateway.
const PAUSE: Duration = Duration::from_secs(1);
/// The most addresses in an answer.
const LISTED: usize = 16;

/// Surveys until the gateway stops.
pub(super) async fn run(gateway: Weak<Gateway>) {
    let mut others = BTreeSet::new();
    let running = || gateway.upgrade().filter(|gateway| !gateway.is_stopped.load(Ordering::SeqCst));
    while let Some(hub) = running().map(|gateway| gateway.current_hub()) {
        if let Some(hub) = hub {
            let urls = survey(&hub, &mut others).await;
            *hub.policy.gateways.write() = urls;
        }
        sleep(PAUSE).await;
    }
}

/// This gateway's connections and address, if it wants more clients.
pub(super) fn load(hub: &Hub) -> Option<(usize, String)> {
    let (policy, count) = (&hub.policy, hub.len());
    let has_room =
        hub.is_valid() && !policy.is_leaving.load(Ordering::SeqCst) && count < policy.limits.connections();
    policy.url.get().filter(|_| has_room).map(|url| (count, url.clone()))
}

/// The addresses, fewest connections first. `others` remembers the nodes that are no gateways.
async fn survey(hub: &Hub, others: &mut BTreeSet<SessionId>) -> Vec<String> {
    let nodes: BTreeSet<_> = hub.deps.directory.view().sessions().map(|session| session.id).collect();
    others.retain(|node| nodes.contains(node));
    let ask =
        |node| async move { (node, timeout(PAUSE, hub.ask(GrainId::of_gateway(node), &Load {})).await) };
    let mut loads = Vec::new();
    for (node, answer) in join_all((&nodes - others).into_iter().map(ask)).await {
        match answer {
            Ok(Ok(load)) => loads.extend(load),
            Ok(Err(error)) if matches!(error.kind(), ErrorKind::NoSuchGrain { .. }) => others.extend([node]),
            Ok(Err(_)) | Err(_) => {}
        }
    }
    loads.sort_unstable();
    loads.into_iter().take(LISTED).map(|(_, url)| url).collect()
}
