//! Closes the session of the process that has died in this node's data directory, so that its grains need not wait for
//! the TTL (R18). Each process names its session in a [`CrashNote`] there, which is also the proof of its death.

use std::{
    path::Path,
    sync::{Arc, Weak},
    time::Duration,
};

use millet_core::{
    SessionId,
    model::{SessionInfo, SessionState},
    world::CrashNote,
};
use millet_directory::{Directory, MetaError};
use millet_world::World;

use super::parts::Assembly;
use crate::adapters::meta::Clients;

/// The note's name in the data directory.
const FILE: &str = "session";
/// The note also keeps so many sessions of earlier processes, because a process may die before it has closed them.
const KEPT_SESSIONS: usize = 4;
/// Between two attempts to close the session.
const PAUSE: Duration = Duration::from_millis(50);

/// A node's note, and what it needs to act on its predecessor's.
pub(super) struct Restart {
    note: Arc<dyn CrashNote>,
    /// The sessions of dead processes, newest first.
    left: Vec<SessionId>,
    clients: Arc<Clients>,
    directory: Weak<Directory>,
    world: World,
    ttl: Duration,
}

impl Restart {
    /// `None` for a node in memory, and where the disk cannot prove a death.
    pub(super) fn of(&Assembly { world, config, stores, parts, .. }: &Assembly<'_>) -> Option<Self> {
        let clients = stores.replicated()?.clients().clone();
        let note = world.disk.crash_note(&Path::new(&config.node.data_dir).join(FILE))?;
        let ids = note.left().unwrap_or_default().split(' ').filter_map(|id| id.parse().ok());
        let left = ids.map(SessionId).take(KEPT_SESSIONS).collect();
        let directory = Arc::downgrade(&parts.directory);
        Some(Self { note, left, clients, directory, world: world.clone(), ttl: config.ttl() })
    }

    /// The node begins to use this session. It returns at once, because the keeper's thread calls it.
    pub(super) fn begins(&self, session: SessionId) {
        let ids = [session].into_iter().chain(self.left.iter().copied());
        let (note, line) = (self.note.clone(), Vec::from_iter(ids.map(|id| id.0.to_string())).join(" "));
        let write = move || {
            if let Err(error) = note.replace(&line) {
                tracing::warn!(%error, "the session is not noted; after a crash it will expire by itself");
            }
        };
        self.world.io.spawn_blocking("session note", Box::new(write));
        for &left in &self.left {
            let (closing, ttl) =
                (close(self.clients.clone(), self.directory.clone(), left, session), self.ttl);
            // After that time it has expired.
            let limited = async move { _ = tokio::time::timeout(ttl, closing).await };
            self.world.io.spawn("closing the session of a crash", Box::pin(limited));
        }
    }
}

async fn close(
    clients: Arc<Clients>,
    directory: Weak<Directory>,
    left: SessionId,
    own: SessionId,
) -> Option<()> {
    let mut changes = directory.upgrade()?.changes();
    loop {
        let view = directory.upgrade()?.view();
        match view.session(own) {
            Some(own) if is_predecessor(view.session(left)?, own) => break,
            Some(_) => return None,
            None => changes.changed().await.ok()?,
        }
    }
    loop {
        match clients.meta().ok()?.close_dead(left).await {
            Ok(()) => {
                tracing::info!(session = left.0, "the node's last process has died: its session is closed")
            }
            Err(MetaError::SessionNotAlive(_)) => {}
            Err(MetaError::Refused(why)) => {
                tracing::warn!(
                    session = left.0,
                    why,
                    "the session of a crash cannot be closed; it will expire"
                );
            }
            Err(MetaError::Unavailable(_)) => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        }
        return Some(());
    }
}

/// Whether the session that a note names is an earlier one of this node. A restored cluster gives out the same ids again.
fn is_predecessor(left: &SessionInfo, own: &SessionInfo) -> bool {
    left.node.id == own.node.id && left.id < own.id && left.state != SessionState::Dead
}

#[cfg(test)]
mod tests {
    use millet_core::{NodeId, model::NodeInfo};

    use super::*;

    #[test]
    fn r18_a_restart_closes_neither_its_own_session_nor_that_of_another_node() {
        let session = |id, node| {
            let (name, peer_addr, api_addr, types) = Default::default();
            let node = NodeInfo { id: NodeId(node), name, peer_addr, api_addr, types };
            SessionInfo { id: SessionId(id), node, state: SessionState::Alive }
        };
        let noted = [session(5, 1), session(5, 2), session(9, 1), session(12, 1)];
        assert_eq!(noted.map(|left| is_predecessor(&left, &session(9, 1))), [true, false, false, false]);
    }
}
