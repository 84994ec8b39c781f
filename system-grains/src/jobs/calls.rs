//! Looks for a job's message in its receiver's inbox. It leaves the inbox in the commit that stores its effect (T10).

use millet_core::{ErrorKind, GrainId, PlatformError, store::MessageId};
use millet_runtime::{
    Detached,
    commit::{
        inbox::{Message, Order, Verb},
        sweeps::{FIRST_PARKED, Reader},
    },
};

/// A job, apart from an erased one of the same id, whose parked messages may still be there.
pub(crate) struct Run {
    pub(crate) grain: GrainId,
    pub(crate) started_ms: u64,
}

impl Run {
    fn has_sent(&self, message: &Message) -> bool {
        message.from == self.grain && message.sent_ms >= self.started_ms
    }
}

/// What has become of a call.
pub(crate) enum Fate {
    Waiting,
    /// With the error of its last try.
    Parked(MessageId, String),
    Gone,
}

/// Reads the due messages before the parked ones, so that it finds one that is parked meanwhile.
pub(crate) async fn fate(out: &Detached, job: &Run, receiver: &GrainId) -> Result<Fate, PlatformError> {
    let unavailable = |what| ErrorKind::Unavailable { what };
    let (store, mut next) = (out.commits().store().map_err(unavailable)?, Some(MessageId::default()));
    while let Some(from) = next {
        let mut reader = Reader::new(&**store, receiver, from);
        for stored in reader.next_page().await.map_err(|e| unavailable(e.to_string()))?.unwrap_or_default() {
            if let Some(message) = Message::decode(&stored.body).filter(|message| job.has_sent(message)) {
                return Ok(message
                    .parked
                    .map_or(Fate::Waiting, |parked| Fate::Parked(stored.id, parked.why)));
            }
        }
        // A job's messages have no time.
        next = reader.position().map(|id| if id.due_ms == 0 { id } else { id.max(FIRST_PARKED) });
    }
    Ok(Fate::Gone)
}

/// Lets the message run again, if it is still parked. If that fails, the next check finds it parked.
pub(crate) async fn retry(out: &Detached, job: &Run, receiver: &GrainId) {
    if let Ok(Fate::Parked(id, _)) = fate(out, job, receiver).await
        && let Err(error) =
            out.commits().order(receiver, Order { verb: Verb::Retry, first: id, last: id }).await
    {
        tracing::warn!(job = %job.grain, %receiver, %error, "a failed call of a job may not be retried");
    }
}
