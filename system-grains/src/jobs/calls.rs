//! Looks for a job's message in its receiver's inbox. It leaves the inbox in the commit that stores its effect (T10).

use std::time::Duration;

use millet_core::{ErrorKind, GrainId, PlatformError, store::MessageId};
use millet_runtime::{
    Detached,
    commit::{
        inbox::{Message, Order, Verb},
        sweeps::{FIRST_PARKED, Reader},
    },
};

/// A call that has waited so long fails if its grain does not load.
const STUCK_AFTER_MS: u64 = 30_000;
/// A grain that does not load says so at once. A busy one must not hold the job's step up.
const PROBE_WITHIN: Duration = Duration::from_millis(200);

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
    /// Its grain does not load, for this reason. The message stays in the inbox.
    Stuck(String),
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
                let is_late = out.clock().wall_ms().saturating_sub(message.sent_ms) >= STUCK_AFTER_MS;
                return Ok(match message.parked {
                    Some(parked) => Fate::Parked(stored.id, parked.why),
                    None if is_late => why_not_loaded(out, receiver).await.map_or(Fate::Waiting, Fate::Stuck),
                    None => Fate::Waiting,
                });
            }
        }
        // A job's messages have no time.
        next = reader.position().map(|id| if id.due_ms == 0 { id } else { id.max(FIRST_PARKED) });
    }
    Ok(Fate::Gone)
}

/// A grain refuses wakes during the backoff after a failed activation. If this wake starts one, a later check finds that.
async fn why_not_loaded(out: &Detached, receiver: &GrainId) -> Option<String> {
    let error = tokio::time::timeout(PROBE_WITHIN, out.commits().wake(receiver)).await.ok()?.err()?;
    let ErrorKind::ActivateFailed { why } = error.kind() else { return None };
    Some(format!(
        "the grain does not load; the call runs once it does, and `job retry` then counts it: {why}"
    ))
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
