//! What an outbox stores beside its pushes, and its bounds (E18). Pure.

use std::time::Duration;

use millet_core::{Epoch, ErrorKind, PlatformError, causes::Condition, sabotage};
use serde::{Deserialize, Serialize};

/// Beyond this, a push by a call is refused with `Overloaded`.
pub(crate) const CALL_BOUND: Bound = Bound { pushes: 1024, bytes: 1024 * 1024 };
/// Beyond this, a sent push is dropped and counted. It is higher, so that calls cannot crowd out what cannot be refused.
pub(crate) const SEND_BOUND: Bound = Bound { pushes: 4096, bytes: 4 * 1024 * 1024 };

/// How much may wait.
pub(crate) struct Bound {
    pushes: usize,
    bytes: usize,
}

impl Bound {
    pub(crate) fn allows(&self, pushes: usize, bytes: usize) -> bool {
        sabotage!(E18, return true);
        pushes <= self.pushes && bytes <= self.bytes
    }

    pub(crate) fn refusal(&self) -> PlatformError {
        let Self { pushes, bytes } = self;
        let what = format!(
            "the user's outbox is full ({pushes} pushes or {bytes} bytes) until a client fetches them or they expire"
        );
        PlatformError::new(ErrorKind::Overloaded { retry_after: Duration::from_secs(60), what })
            .with_condition(Condition::OutboxFull)
    }
}

/// Whether a push was refused for a full outbox. Unlike another `Overloaded`, that may last until the user comes back.
pub fn is_full(error: &PlatformError) -> bool {
    matches!(error.kind(), ErrorKind::Overloaded { .. }) && error.has_condition(Condition::OutboxFull)
}

/// A refusal changes nothing. The runtime still calls it `Unknown` if an earlier turn's hint left while the call waited.
pub(crate) fn as_refusal(error: PlatformError) -> PlatformError {
    match error.kind() {
        ErrorKind::Unknown { .. } if error.has_condition(Condition::OutboxFull) => CALL_BOUND.refusal(),
        _ => error,
    }
}

/// How a user's outbox stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutboxStatus {
    /// Pushes that wait for a client.
    pub waiting: usize,
    /// Their names and JSON together.
    pub bytes: usize,
    /// Pushes that have expired, until a client has confirmed that it was told so.
    pub expired: u64,
    /// Likewise, sent pushes that found the outbox full.
    pub dropped: u64,
}

/// Pushes that no client will get.
#[derive(Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Missed {
    pub(crate) expired: u64,
    pub(crate) dropped: u64,
}

/// Times are on the wall clock.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Head {
    /// The number of the newest push or notice.
    pub(crate) last: u64,
    /// The size of all pushes.
    pub(crate) bytes: usize,
    /// No push expires before this.
    pub(crate) earliest_ms: u64,
    /// What is not in `notice`.
    pub(crate) missed: Missed,
    /// What clients are told until one confirms it, with its id.
    pub(crate) notice: Option<(String, Missed)>,
    /// When the timed sends `sweep` and `hint_again` are due. One that is overdue may be lost, and is replaced.
    pub(crate) sweep_ms: u64,
    pub(crate) hint_ms: u64,
}

impl Head {
    /// Takes the next number. With the activation's epoch in it, an id does not repeat after an erase or a restore.
    pub(crate) fn next_id(&mut self, epoch: Epoch) -> String {
        sabotage!(E19Id, let epoch = Epoch::default());
        self.last += 1;
        format!("{epoch}-{}", self.last)
    }

    pub(crate) fn owes_notice(&self) -> bool {
        sabotage!(E18Told, return false);
        self.notice.is_none() && self.missed != Missed::default()
    }

    pub(crate) fn make_notice(&mut self, epoch: Epoch) {
        self.notice = Some((self.next_id(epoch), std::mem::take(&mut self.missed)));
    }

    /// The status without any stored push.
    pub(crate) fn status(&self) -> OutboxStatus {
        let told = self.notice.as_ref().map(|(_, missed)| *missed).unwrap_or_default();
        let (expired, dropped) = (self.missed.expired + told.expired, self.missed.dropped + told.dropped);
        OutboxStatus { expired, dropped, ..OutboxStatus::default() }
    }
}

#[cfg(test)]
mod tests {
    use millet_core::causes::released;

    use super::*;

    #[test]
    fn a_full_outbox_is_known_by_its_condition() {
        assert!(is_full(&CALL_BOUND.refusal()));
        assert!(!is_full(&CALL_BOUND.refusal().into_parts().0.into()), "the same text without the cause");
        let wrapped = PlatformError::new(ErrorKind::Unknown { why: "reworded".into() });
        assert!(is_full(&as_refusal(wrapped.with_condition(Condition::OutboxFull))));
    }

    #[test]
    fn released_nodes_recognize_the_refusal() {
        let refusal = CALL_BOUND.refusal();
        for kind in [refusal.kind(), &ErrorKind::Unknown { why: refusal.to_string() }] {
            assert_eq!(released::causes(kind).condition, Some(Condition::OutboxFull));
        }
    }
}
