//! The tells of a reference.

use std::sync::Arc;

use millet_core::{Envelope, ErrorKind, PlatformError};

use super::{GrainRef, Target, taken_back};
use crate::{
    Hosted, HostedMethod, Reply,
    backlog::Weight,
    calling::{
        message::{Header, Message},
        origin::{Origin, frozen},
        tell::Source,
    },
    checks::LeaseStatus,
};

impl<S: Hosted> GrainRef<S> {
    /// Sends without waiting for a reply, at most once. `Ok` means that the tell was accepted here or is on its way. A
    /// later loss is counted and logged (R29). One sender's tells to one grain keep their order, unless a node fails. A
    /// later call may overtake a tell while the grain is found or moves.
    ///
    /// # Errors
    /// Why the tell was refused before it left. It will not run.
    pub fn tell<M: HostedMethod<Service = S>>(&self, args: M::Args) -> Result<(), PlatformError> {
        let to = self.target()?;
        let now = self.binding.deps.clock.boottime();
        let (request, deadline, trail) = self.prepare::<M>(to, now, true)?;
        let mut header = Header::local(request, now, deadline, trail, true);
        if let Some(origin) = self.origin.as_ref().filter(|origin| !origin.is_open()) {
            return self
                .tell_gated(origin, self.envelope::<M>(to, &args, &header))
                .map_err(|error| self.tell_refused(to, error));
        }
        let outbox = &self.binding.deps.outbox;
        let has_none_away = || outbox.is_quiet(now) || !outbox.has_line(&to.id(), now);
        let Some(host) = self.binding.host.as_ref().filter(|_| has_none_away()) else {
            return self.tell_elsewhere::<M>(to, args, header);
        };
        header.weight = Weight::of(M::heap_bytes(&args));
        host.tell(to.key, Message::new(header, M::into_msg(args, Reply::nobody()))).or_else(|back| {
            let (args, header) = taken_back::<M>(*back).map_err(|error| self.tell_refused(to, error))?;
            self.tell_elsewhere::<M>(to, args, header)
        })
    }

    /// Refuses the tell of an activation whose lease is not valid (R12), or has it pass its gate.
    #[cold]
    fn tell_gated(
        &self,
        origin: &Arc<Origin>,
        tell: Result<Envelope, ErrorKind>,
    ) -> Result<(), PlatformError> {
        match origin.lease_status() {
            LeaseStatus::Valid => Ok(self.binding.deps.send_gated(origin.clone(), tell?)?),
            LeaseStatus::Frozen => Err(frozen().into()),
            LeaseStatus::Ended => Err(self.fenced()),
        }
    }

    /// Sends a tell through the directory.
    #[inline(never)]
    fn tell_elsewhere<M: HostedMethod<Service = S>>(
        &self,
        to: Target<'_>,
        args: M::Args,
        header: Header,
    ) -> Result<(), PlatformError> {
        self.envelope::<M>(to, &args, &header)
            .and_then(|envelope| self.binding.deps.send_away(envelope, Source::Sender))
            .map_err(|kind| self.tell_refused(to, kind.into()))
    }

    #[cold]
    fn tell_refused(&self, to: Target<'_>, error: PlatformError) -> PlatformError {
        self.origin.iter().for_each(|origin| origin.note_fault(&error));
        error.at(&to.id())
    }
}
