//! What `system-grains/src/views` needs of an activation: the requests of gateways, and news of its exclusive turns.
//!
//! The news may come before a turn's commit. It carries no data: a view is read by an ordinary call, whose answer waits
//! for the commit and passes the exit check.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{BoxFuture, ErrorKind, GrainId, MethodId, SessionId};
use tokio::sync::watch;

use crate::{
    Active, Commits, Node,
    borrowed::Needs,
    wire::{Kind, METHOD, encode},
};

/// Answers the requests of [`call_of`] on the grain's node.
pub type Viewer = Box<dyn Fn(Watched, Bytes) -> BoxFuture<'static, Result<Bytes, ErrorKind>> + Send + Sync>;

/// Method and arguments of the call that activates a grain, and brings `request` to its node's [`Viewer`].
pub fn call_of(request: Bytes) -> (MethodId, Bytes) {
    (METHOD, encode(&Kind::View(request)))
}

/// An activation whose view is wanted. It may yet fail to start.
pub struct Watched(Active);

impl Watched {
    /// The grain's name.
    pub fn grain(&self) -> GrainId {
        self.0.resident.grain()
    }

    /// No other activation of this node has this number while this value lives.
    pub fn number(&self) -> usize {
        Arc::as_ptr(&self.0.commits).addr()
    }

    /// Waits until the activation has started. The receiver changes with each later exclusive turn, and closes at the
    /// activation's end.
    ///
    /// # Errors
    /// Why the activation has ended.
    pub async fn turns(&self) -> Result<watch::Receiver<()>, ErrorKind> {
        self.0.borrow(Needs::Grain, |_| Box::pin(async {})).await?;
        let mut state = self.0.state();
        match state.closed.clone() {
            Some(why) => Err(why),
            None => Ok(state.turns.get_or_insert_default().subscribe()),
        }
    }

    /// The exit check (R12), after [`turns`](Self::turns). It waits while the session is frozen, and gives the session.
    ///
    /// # Errors
    /// `Fenced`: the grain may have a newer activation.
    pub async fn check(&self) -> Result<SessionId, ErrorKind> {
        self.0.may_leave().await.then(|| self.0.resident.token().session).ok_or(ErrorKind::Fenced)
    }
}

impl Node {
    /// Lets this node serve views. Only the first call counts.
    pub fn set_viewer(&self, viewer: Viewer) {
        self.viewer.get_or_init(|| Box::new(viewer));
    }
}

impl Commits {
    /// An exclusive turn ends. True if it has sent messages.
    pub fn note_turn(&self) -> bool {
        let mut state = self.state();
        state.note_turn();
        !state.sent.0.is_empty()
    }
}

impl Active {
    pub(crate) fn answer_view(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, ErrorKind>> {
        match self.node().viewer.get().and_then(|any| any.downcast_ref::<Viewer>()) {
            Some(viewer) => viewer(Watched(self.clone()), request),
            None => Box::pin(async { Err(ErrorKind::NoSuchMethod { method: "any view".into() }) }),
        }
    }
}
