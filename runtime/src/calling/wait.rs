//! How a caller waits for its answer, and which error it gets at its deadline (R13).

use millet_core::{BootTime, ErrorKind};
use tokio::sync::oneshot;

use super::{message::Blocker, wire_reply::unanswered};
use crate::deps::Deps;

/// How the wait for an answer ended.
pub(crate) enum Heard<T> {
    Answer(T),
    /// The other side was dropped.
    Nothing,
    /// The deadline came first.
    Late,
}

/// Waits for an answer until `deadline` of the boot clock.
pub(crate) async fn hear<T>(deps: &Deps, rx: &mut oneshot::Receiver<T>, deadline: BootTime) -> Heard<T> {
    match rx.try_recv() {
        Ok(answer) => return Heard::Answer(answer),
        Err(oneshot::error::TryRecvError::Closed) => return Heard::Nothing,
        Err(oneshot::error::TryRecvError::Empty) => {}
    }
    loop {
        let now = deps.clock.boottime();
        if now >= deadline {
            return Heard::Late;
        }
        match tokio::time::timeout(deadline.since(now), &mut *rx).await {
            Ok(Ok(answer)) => return Heard::Answer(answer),
            Ok(Err(_)) => return Heard::Nothing,
            // Tokio's timer fired, but only the boot clock decides the deadline.
            Err(_) => {}
        }
    }
}

/// The result of a call whose deadline has passed. Reads the blocker first and the answer second: a turn that had ended
/// by then has answered, so it is never reported as not started (R13).
pub(crate) fn too_late<T>(
    rx: &mut oneshot::Receiver<T>,
    blocker: impl FnOnce() -> Option<Blocker>,
    pushed: BootTime,
) -> Result<T, ErrorKind> {
    let blocker = blocker();
    match rx.try_recv() {
        Ok(answer) => Ok(answer),
        Err(oneshot::error::TryRecvError::Closed) => Err(unanswered()),
        Err(oneshot::error::TryRecvError::Empty) => Err(late(blocker, pushed)),
    }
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
    use std::time::Duration;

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
        assert!(matches!(waited, Err(ErrorKind::DeadlineExceeded { .. })), "{waited:?}");
    }
}
