//! Messages that will not run here: an answer for who waits for one, and for tells, whose senders wait for nothing,
//! the way to wherever their grain is now. And tells that leave this node in the first place.

use std::{sync::Arc, time::Duration};

use millet_core::{Envelope, ErrorKind, PlatformError, Sender, limits};

use super::{
    Activation,
    panics::{answer_panic, said},
};
use crate::{
    Grain, Hosted, Runtime,
    calling::{caught_now, parcel::Parcel},
    deps::Deps,
    together::woke,
};

/// A tell that came from another node and follows its grain waits so long: two nodes that each believe the other to
/// have it, until they have heard the same, or a store that refuses every owner, would send it to and fro all the time.
const AGAIN: Duration = Duration::from_millis(100);
/// Between two looks whether all have left.
const LOOK: Duration = Duration::from_millis(10);

impl Deps {
    /// A task per tell that is on its way, so many and no more (G6): nobody waits for one, so nothing else
    /// slows its sender down.
    pub(crate) fn send_away(self: &Arc<Self>, envelope: Envelope, pause: Duration) -> Result<(), ErrorKind> {
        let Ok(place) = self.tells.clone().try_acquire_owned() else {
            self.counters.overloaded.add(1);
            let what = format!("{} tells are on their way to other nodes", limits::TELLS);
            return Err(ErrorKind::Overloaded { retry_after: Duration::from_millis(100), what });
        };
        let grain = envelope.target.clone();
        let mine = self.clone();
        // It leaves with the call: tells of one sender in their order, and one that has to wait not before that.
        let sent = if pause.is_zero() { Ok(self.owners.call(envelope)) } else { Err(envelope) };
        woke();
        self.spawner.spawn(
            "tell",
            Box::pin(async move {
                let sent = match sent {
                    Ok(sent) => sent,
                    Err(envelope) => {
                        tokio::time::sleep(pause).await;
                        mine.owners.call(envelope)
                    }
                };
                if let Err(error) = sent.await {
                    mine.counters.tells_lost.add(1);
                    tracing::warn!(%grain, %error, "tell lost");
                }
                drop(place);
            }),
        );
        Ok(())
    }
}

impl<G: Grain> Activation<G> {
    /// Answers a message that has not run and will not run here. A tell whose grain is elsewhere follows it there, as
    /// a call does by its caller's hand (R13).
    pub(crate) fn refuse(&self, parcel: Parcel<G::Service>, error: impl Into<PlatformError>) {
        let error = error.into().at(&self.id());
        if !parcel.head.one_way {
            return parcel.reject(error);
        }
        match caught_now(|| self.follow(parcel, error)) {
            Ok(Ok(())) => return,
            Ok(Err(error)) => tracing::warn!(%error, "tell lost"),
            Err(panic) => answer_panic(self, panic, "(a refused tell)"),
        }
        self.host.deps.counters.tells_lost.add(1);
    }

    fn follow(&self, parcel: Parcel<G::Service>, error: PlatformError) -> Result<(), PlatformError> {
        if !error.kind().is_followed() {
            return Err(error);
        }
        self.send_on(parcel).map_err(|kind| PlatformError::new(kind).at(&self.id()))
    }

    fn send_on(&self, parcel: Parcel<G::Service>) -> Result<(), ErrorKind> {
        let deps = &self.host.deps;
        // What a session has taken in is an output of it from here on, and ends with it (G1c).
        let session = match self.born.get() {
            Some(born) => Some(born.session.clone()),
            None => deps.owners.own_session(),
        };
        let session = session.filter(|session| !session.is_dead()).ok_or(ErrorKind::Fenced)?;
        let Parcel { head, msg, .. } = parcel;
        let (method, args) = caught_now(|| G::Service::encode(msg)).unwrap_or_else(|panic| {
            let why = format!("its arguments cannot be encoded: {}", said(&*panic.payload));
            Err(ErrorKind::BadArgument { why })
        })?;
        // Whoever sent it here believed that the grain is here: it may say so again.
        let pause = if head.by_road { AGAIN } else { Duration::ZERO };
        let envelope = Envelope {
            target: self.id(),
            method,
            args,
            request: head.request,
            deadline: head.deadline,
            chain: head.chain,
            sender: Some(Sender { session: session.id(), epoch: None }),
            grant: None,
            one_way: true,
            context: head.context.unwrap_or_default(),
        };
        deps.send_away(envelope, pause)
    }
}

impl Runtime {
    /// Waits until no tell is on its way to another node: for a node that leaves.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn tells_sent(&self) {
        while self.deps.tells.available_permits() < limits::TELLS {
            tokio::time::sleep(LOOK).await;
        }
    }
}
