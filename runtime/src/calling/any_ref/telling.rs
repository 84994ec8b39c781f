//! The tells of a reference.

use std::sync::Arc;

use millet_core::{Envelope, ErrorKind, PlatformError};

use super::{AnyRef, Target};
use crate::{
    backlog::Weight,
    calling::{
        binding::NotDelivered,
        message::Message,
        origin::{Origin, frozen},
        tell::Source,
    },
    checks::LeaseStatus,
};

impl AnyRef {
    /// Sends a message whose arguments keep about `heap_bytes` on the heap.
    pub(in crate::calling) fn tell(
        &self,
        mut message: Box<Message>,
        heap_bytes: usize,
    ) -> Result<(), PlatformError> {
        let to = self.target()?;
        let now = self.binding.deps.clock.boottime();
        let (request, deadline, trail) = self.prepare(to, message.info, now, true)?;
        message.header.fill(request, now, deadline, trail);
        message.header.one_way = true;
        if let Some(origin) = self.origin.as_ref().filter(|origin| !origin.is_open()) {
            return self
                .tell_gated(origin, self.envelope(to, &mut message))
                .map_err(|error| self.tell_refused(to, error));
        }
        let outbox = &self.binding.deps.outbox;
        let has_none_away = || outbox.is_quiet(now) || !outbox.has_line(&to.id(), now);
        let Some(host) = self.binding.host.as_ref().filter(|_| has_none_away()) else {
            return self.tell_elsewhere(to, message);
        };
        message.header.weight = Weight::of(heap_bytes);
        host.tell(to.key, message).or_else(|(why, message)| match why {
            NotDelivered::Elsewhere => self.tell_elsewhere(to, message),
            NotDelivered::Refused(kind) => Err(self.tell_refused(to, (*kind).into())),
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
    fn tell_elsewhere(&self, to: Target<'_>, mut message: Box<Message>) -> Result<(), PlatformError> {
        self.envelope(to, &mut message)
            .and_then(|envelope| self.binding.deps.send_away(envelope, Source::Sender))
            .map_err(|kind| self.tell_refused(to, kind.into()))
    }

    #[cold]
    fn tell_refused(&self, to: Target<'_>, error: PlatformError) -> PlatformError {
        self.note_fault(&error);
        error.at(&to.id())
    }
}
