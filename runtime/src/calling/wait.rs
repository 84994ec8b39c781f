//! How a caller waits for its answer, and which error it gets at its deadline (R13).

use std::{
    future::poll_fn,
    pin::Pin,
    task::{Context, Poll},
};

use millet_core::{BootTime, ErrorKind};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::{
    answer::{self, Answer},
    message::Blocker,
    wire_reply::unanswered,
};
use crate::deps::Deps;

/// Where an answer arrives. An error means that the other end was dropped.
pub(crate) trait Channel {
    type Answer;
    /// The answer, if it has come.
    fn try_hear(&mut self) -> Option<Result<Self::Answer, ErrorKind>>;
    fn poll_hear(&mut self, cx: &mut Context<'_>) -> Poll<Result<Self::Answer, ErrorKind>>;
}

impl<T> Channel for oneshot::Receiver<T> {
    type Answer = T;

    fn try_hear(&mut self) -> Option<Result<T, ErrorKind>> {
        match self.try_recv() {
            Ok(answer) => Some(Ok(answer)),
            Err(TryRecvError::Closed) => Some(Err(unanswered())),
            Err(TryRecvError::Empty) => None,
        }
    }

    fn poll_hear(&mut self, cx: &mut Context<'_>) -> Poll<Result<T, ErrorKind>> {
        Pin::new(self).poll(cx).map_err(|_| unanswered())
    }
}

/// The channel of a reference's call.
pub(super) struct Local<'a>(pub(super) &'a answer::Receiver);

impl Channel for Local<'_> {
    type Answer = Answer;

    fn try_hear(&mut self) -> Option<Result<Answer, ErrorKind>> {
        self.0.answer().map(Ok)
    }

    fn poll_hear(&mut self, cx: &mut Context<'_>) -> Poll<Result<Answer, ErrorKind>> {
        self.0.poll(cx).map(Ok)
    }
}

/// Waits until `deadline` of the boot clock for the answer to a call that was delivered at `pushed`.
pub(crate) async fn hear<C: Channel>(
    deps: &Deps,
    from: &mut C,
    (pushed, deadline): (BootTime, BootTime),
    blocker: impl FnOnce() -> Option<Blocker>,
) -> Result<C::Answer, ErrorKind> {
    loop {
        let now = deps.clock.boottime();
        if now >= deadline {
            return too_late(from, blocker, pushed);
        }
        // If tokio's timer fires, look again: only the boot clock decides the deadline.
        if let Ok(answer) = tokio::time::timeout(deadline.since(now), poll_fn(|cx| from.poll_hear(cx))).await
        {
            return answer;
        }
    }
}

/// The result of a call whose deadline has passed. Reads the blocker first and the answer second: a turn that had ended
/// by then has answered, so it is never reported as not started (R13).
fn too_late<C: Channel>(
    from: &mut C,
    blocker: impl FnOnce() -> Option<Blocker>,
    pushed: BootTime,
) -> Result<C::Answer, ErrorKind> {
    let blocker = blocker();
    from.try_hear().unwrap_or_else(|| Err(late(blocker, pushed)))
}

/// The error for a call with no answer at its deadline. If an exclusive turn that began before the call still runs, the
/// call has not started and never will.
pub(crate) fn late(blocker: Option<Blocker>, pushed: BootTime) -> ErrorKind {
    match blocker {
        Some(b) if b.alone_since.is_some_and(|since| since <= pushed) => {
            ErrorKind::DeadlineExceeded { blocker: Some(b.to_string()) }
        }
        Some(b) => ErrorKind::Unknown { why: format!("no reply by the deadline; busy: {b}") },
        None => ErrorKind::Unknown { why: "no reply by the deadline".into() },
    }
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, time::Duration};

    use millet_core::{GrainId, GrainType};

    use super::*;

    /// R13: a turn ends just after its caller's deadline and its activation with it; the next one is being
    /// activated when the caller looks. The call has run: it is not said to have waited.
    #[test]
    fn r13_an_answer_at_the_deadline_is_not_taken_for_a_call_that_waited() {
        let (tx, mut rx) = oneshot::channel();
        let next = Blocker {
            grain: GrainId::new(GrainType::new("t.G").expect("a good name"), 1),
            what: "(being activated)",
            busy_for: Duration::ZERO,
            alone_since: Some(BootTime(0)),
        };
        let look = || {
            tx.send(7).expect("heard");
            Some(next.clone())
        };
        assert_eq!(too_late(&mut rx, look, BootTime(9)), Ok(7));
        let (_waits, mut rx) = oneshot::channel::<i32>();
        let waited = too_late(&mut rx, || Some(next), BootTime(9));
        assert_matches!(waited, Err(ErrorKind::DeadlineExceeded { .. }));
    }
}
