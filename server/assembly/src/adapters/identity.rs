//! Who this node is, for the transport: the directory's session and view.

use std::sync::{Arc, Weak};

use millet_core::{BoxFuture, SessionId, SessionLease};
use millet_directory::{Directory, Liveness};
use millet_ports::peer::Identity;

/// [`Identity`] over a directory; does not keep it alive.
pub struct DirectoryIdentity(pub Weak<Directory>);

impl Identity for DirectoryIdentity {
    fn session(&self) -> Option<Arc<SessionLease>> {
        self.0.upgrade()?.session()
    }

    fn has_ended(&self, session: SessionId) -> bool {
        let Some(directory) = self.0.upgrade() else { return true };
        matches!(directory.glance().session_state(session), Liveness::Ended)
    }

    fn sends_to(&self, peer: SessionId) -> Option<SessionId> {
        let directory = self.0.upgrade()?;
        let mine = directory.living_session()?;
        let has_ended = matches!(directory.glance().session_state(peer), Liveness::Ended);
        (!has_ended).then_some(mine)
    }

    fn accepts_from(&self, session: SessionId) -> BoxFuture<'static, bool> {
        let directory = self.0.upgrade();
        Box::pin(async move {
            match directory {
                Some(directory) => directory.accepts_from(session).await,
                None => false,
            }
        })
    }
}
