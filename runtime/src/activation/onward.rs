//! Messages that will not run here: an answer for who waits for one, and for tells, whose senders wait for nothing,
//! the way to wherever their grain is now. And tells that leave this node in the first place.

use std::time::Duration;

use millet_core::{Envelope, ErrorKind, PlatformError, Sender};

use super::{Activation, Runnable, panics::answer_panic};
use crate::{
    Hosted,
    calling::parcel::Parcel,
    unwind::{caught_now, said},
};

/// A tell that came from another node and follows its grain waits so long: two nodes that each believe the other to
/// have it, until they have heard the same, or a store that refuses every owner, would send it to and fro all the time.
const AGAIN: Duration = Duration::from_millis(100);

impl<G: Runnable> Activation<G> {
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
