//! Gives leases back to the metadata store, or to another session.

use std::sync::Arc;

use futures::{StreamExt, stream::FuturesUnordered};
use millet_core::{
    lease::{Holder, MetaError},
    limits,
};

use super::{RETRY_BACKOFF, ended_before_answer};
use crate::{
    cache::Route,
    directory::{Directory, HandBack},
    owners::HandedTo,
};

impl Directory {
    /// Sends queued releases and moves, as many at once as one batch of the adapter takes.
    pub(crate) async fn release_loop(self: Arc<Self>) {
        let mut stopped = self.stopped();
        let mut sending = FuturesUnordered::new();
        loop {
            while sending.len() < limits::BATCH_OPS {
                let Some(back) = self.releases.lock().pop_front() else { break };
                sending.push(self.send_back(back));
            }
            tokio::select! {
                Some(()) = sending.next(), if !sending.is_empty() => {}
                () = self.release_queued.notified() => {}
                _ = stopped.wait_for(|s| *s) => return,
            }
        }
    }

    /// Repeats one release or move until it is answered, or its session is over.
    async fn send_back(&self, back: HandBack) {
        let HandBack { grain, session, grant, to } = back;
        let mut outcome = HandedTo::Unknown(ended_before_answer());
        let mut backoff = RETRY_BACKOFF;
        while self.session().is_some_and(|s| s.id() == session) {
            let answer = match &to {
                None => self.deps.meta.release(&grain, session, grant).await.map(|()| None),
                Some((to, _)) => self.deps.meta.move_to(&grain, session, grant, *to).await,
            };
            match answer {
                Ok(holder) => {
                    outcome = holder.map_or(HandedTo::Nobody, HandedTo::Holder);
                    break;
                }
                Err(MetaError::SessionNotAlive(_)) => break,
                Err(MetaError::Refused(why)) => {
                    tracing::warn!(%grain, %grant, why, "a lease was not taken back");
                    outcome = HandedTo::Unknown(why);
                    break;
                }
                Err(MetaError::Unavailable(_)) => {
                    tokio::time::sleep(self.jittered(backoff.pause())).await;
                }
            }
        }
        self.leases.lock().hand_back_answered(&grain, session);
        let Some((_, reply)) = to else { return };
        if let HandedTo::Holder(Holder { session: holder, grant, .. }) = outcome
            && holder != session
        {
            self.routes.learn(&grain, Route { session: holder, grant });
        }
        // The requester of the move may have stopped waiting.
        let _ = reply.send(outcome);
    }
}
