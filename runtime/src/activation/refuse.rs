//! Answers messages that will not run here. A tell that was confirmed has no sender that could retry, so it follows its
//! grain.

use std::time::Duration;

use millet_core::{Envelope, ErrorKind, PlatformError, Sender};

use super::{
    Activation,
    panics::{answer_panic, drop_caught},
};
use crate::{
    Placement,
    calling::{message::Message, tell::Source},
    unwind::{caught_now, panic_message},
};

/// The pause before forwarding a tell that came from another node. Without it, the tell would bounce in a tight loop
/// while a store refuses every owner.
const FORWARD_PAUSE: Duration = Duration::from_millis(100);

impl Activation {
    /// Answers a message that has not run and will not run here. If the grain is elsewhere, a tell is forwarded and a
    /// call is resent by its caller (R13).
    pub(crate) fn refuse(&self, message: Box<Message>, error: impl Into<PlatformError>) {
        // A worker's key is not the one that was called, and only errors of the called grain are followed.
        let is_worker = matches!(self.host.options.placement, Placement::Pool(_));
        let error = if is_worker { error.into() } else { error.into().at(&self.id()) };
        if !message.header.one_way {
            return self.host.grain.service.reject(message, error);
        }
        if let Some(receipt) = message.header.trail.receipt()
            && receipt.refuse(&self.host.deps, &self.id(), &error)
        {
            drop_caught(self, message);
            return;
        }
        // The braces move the message in, so that a panic of its `Drop` is caught too.
        match caught_now(|| self.follow(&mut { message }, error)) {
            Ok(Ok(())) => return,
            Ok(Err(error)) => tracing::warn!(%error, "tell lost"),
            Err(panic) => answer_panic(self, panic, "(a refused tell)"),
        }
        self.host.deps.counters.tells_lost.add(1);
    }

    /// Answers a call whose caller has gone. Its connection may still wait for that, to free the call's place (W14).
    #[cold]
    pub(crate) fn refuse_abandoned(&self, message: Box<Message>) {
        self.host.deps.counters.calls_abandoned.add(1);
        self.refuse(message, ErrorKind::DeadlineExceeded { blocker: None });
    }

    fn follow(&self, message: &mut Message, error: PlatformError) -> Result<(), PlatformError> {
        if !error.kind().is_followed() {
            return Err(error);
        }
        // The metadata store has named the holder of a lease, so the tell cannot come straight back.
        let is_placed = self.host.options.has_leases()
            && matches!(error.kind(), ErrorKind::Moved { holder: Some(_), .. });
        self.send_on(message, is_placed).map_err(|kind| PlatformError::new(kind).at(&self.id()))
    }

    fn send_on(&self, message: &mut Message, is_placed: bool) -> Result<(), ErrorKind> {
        let deps = &self.host.deps;
        // A forwarded tell is an output of the session that accepted it, and ends with that session (G1c).
        let session = match self.lease.get() {
            Some(lease) => Some(lease.session.clone()),
            None => deps.owners.own_session(),
        };
        let session = session.filter(|session| !session.is_dead()).ok_or(ErrorKind::Fenced)?;
        let Message { header, msg, .. } = message;
        let (method, args) =
            caught_now(|| (self.host.grain.service.encode)(msg)).unwrap_or_else(|panic| {
                let why = format!("its arguments cannot be encoded: {}", panic_message(&*panic.payload));
                Err(ErrorKind::BadArgument { why })
            })?;
        // The node that routed it here may route it here again.
        let pause = if header.is_routed && !is_placed { FORWARD_PAUSE } else { Duration::ZERO };
        let envelope = Envelope {
            target: self.id(),
            method,
            args,
            request: header.request,
            deadline: header.deadline,
            chain: header.trail.chain().clone(),
            sender: Some(Sender { session: session.id(), epoch: None }),
            grant: None,
            one_way: true,
            context: header.trail.wire_context(),
        };
        deps.send_away(envelope, Source::Mailbox { pause, is_of_a_peer: header.is_routed })
    }
}
