//! Lets work outside a turn call grains without knowing their types, under its activation's lease.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use millet_commit::{Try, rules::fault::Fault};
use millet_core::{
    BoxFuture, CallError, Chain, Clock, Envelope, ErrorKind, GrainId, MethodId, Outcome, PlatformError,
    RequestId, Sender, SessionId,
};

use super::{
    header::with_entry,
    origin::{Fence, Gate},
};
use crate::deps::Deps;

/// The entry of a request's context that marks the call of a reminder. Millet repeats such a call at its own pace, so its
/// panics put no grain into quarantine.
pub const REPEATED_CALL: &str = millet_commit::history::REMINDER_ENTRY;

/// What a stored call needs beside its target and arguments.
#[derive(Clone, Copy, Debug)]
pub struct StoredCall {
    /// The same for every repeat (R14).
    pub request: RequestId,
    /// The version of the interface that it was written for; `None`: that of this build.
    pub version: Option<u32>,
    /// Its time, which may be longer than that of other calls.
    pub within: Duration,
}

/// See [`Ctx::detached`](crate::Ctx::detached). Cheap to clone; it does not keep its activation alive.
#[derive(Clone)]
pub struct Detached {
    pub(crate) deps: Arc<Deps>,
    /// `None` outside of any grain.
    pub(crate) from: Option<(Sender, Weak<dyn Fence>)>,
}

impl Detached {
    /// Calls a method with encoded arguments and this request `context`. The call has a chain of its own, ends `within`
    /// this time, and leaves only under the activation's lease.
    ///
    /// # Errors
    /// As [`GrainRef::call`](crate::GrainRef::call).
    ///
    /// Cancel safety: dropping the future abandons the reply; a turn that has started runs to its end.
    pub async fn call(
        &self,
        to: (GrainId, MethodId),
        args: Bytes,
        context: Arc<Vec<(String, String)>>,
        within: Duration,
    ) -> Outcome {
        let own = || Some(self.from.as_ref()?.1.upgrade()?.grain_id());
        let Some(running) = Try::running().filter(|running| Some(running.grain()) == own().as_ref()) else {
            return self.call_as(self.deps.fresh_request(), to, args, context, within).await;
        };
        let (request, retry) = running.next_call((&to.0.ty, &to.0.key, to.1), None, false);
        let context = retry.map(|retry| with_entry(&context, &retry)).unwrap_or(context);
        let outcome = self.call_as(request, to, args, context, within).await;
        if let Err(CallError::Platform(error)) = &outcome {
            running.note(Fault::of_error(error));
        }
        outcome
    }

    /// As [`call`](Self::call), for a request that keeps its id when it is repeated (R14).
    ///
    /// Cancel safety: the same.
    pub async fn call_as(
        &self,
        request: RequestId,
        to: (GrainId, MethodId),
        args: Bytes,
        context: Arc<Vec<(String, String)>>,
        within: Duration,
    ) -> Outcome {
        let call = StoredCall {
            request,
            version: None,
            within: self.deps.deadlines.allow(to.0.ty.as_str(), within),
        };
        self.call_stored(call, to, args, context).await
    }

    /// As [`call`](Self::call), for a call that another build may have written. It goes to a host that serves its version,
    /// or a later one once no host does.
    ///
    /// Cancel safety: the same.
    pub async fn call_stored(
        &self,
        StoredCall { request, version, within }: StoredCall,
        (target, method): (GrainId, MethodId),
        args: Bytes,
        context: Arc<Vec<(String, String)>>,
    ) -> Outcome {
        let now = self.deps.clock.boottime();
        let deadline = now.after(within);
        let may_leave = match self.from.as_ref().map(|(_, fence)| fence.upgrade()) {
            Some(Some(fence)) => {
                if let Some(Gate::Transaction(scope)) = fence.gate() {
                    scope
                        .refuse("a detached call (a room's join, a push, a reminder)")
                        .map_err(PlatformError::new)?;
                }
                fence.note_detached_call(now);
                fence.leave(deadline).await
            }
            Some(None) => false,
            None => true,
        };
        if !may_leave {
            return Err(PlatformError::new(ErrorKind::Fenced).into());
        }
        let (chain, sender) = (Chain(None), self.from.as_ref().map(|(sender, _)| *sender));
        let envelope = Envelope {
            target,
            method,
            args,
            request,
            deadline,
            chain,
            sender,
            grant: None,
            one_way: false,
            context,
        };
        match version {
            None => self.deps.owners.call(envelope).await,
            Some(_) => self.deps.owners.carry(envelope, version).await.outcome,
        }
    }

    /// Resolves when a node session has ended in the metadata store: nothing leaves under it any more.
    ///
    /// Cancel safety: may be dropped at any time.
    pub fn session_ended(&self, session: SessionId) -> BoxFuture<'static, ()> {
        self.deps.owners.until_ended(session)
    }

    /// The nodes that have died, as far as this one has seen (T17).
    #[doc(hidden)]
    pub fn deaths(&self) -> millet_commit::Deaths {
        self.deps.owners.deaths()
    }

    /// See [`millet_commit::Node::alone`].
    #[doc(hidden)]
    pub async fn alone(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.deps.commits.alone().await
    }

    /// Whether a host of grains gives nested calls their ids by position (T14).
    #[doc(hidden)]
    pub fn has_old_nodes(&self) -> bool {
        self.deps.owners.has_old_nodes()
    }

    /// What the node's commits and inboxes share.
    #[doc(hidden)]
    pub fn commits(&self) -> &millet_commit::Node {
        &self.deps.commits
    }

    /// The node's clocks.
    pub fn clock(&self) -> &dyn Clock {
        &*self.deps.clock
    }
}
