//! A connection to a member that is replaced when it goes silent (N6).
//!
//! A firewall that loses its table swallows all open connections, while new ones work at once. HTTP/2 notices that only after
//! ten seconds, when every session has ended. So a request that stays unanswered makes the next one dial afresh. Requests under
//! way keep the old connection, so a member that is only slow loses none.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use millet_core::sabotage;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::Dial;

/// A connection that has never answered gets this long, the time limit of a dial. A member that is down is not dialled more often.
const FIRST_ANSWER: Duration = Duration::from_secs(2);

/// The time of tokio's own timeouts, which the simulator and paused tests control.
#[expect(clippy::disallowed_methods, reason = "it decides only when to dial again, as a timeout would")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// The connection to one address.
pub(crate) struct Connection {
    pub(crate) addr: Arc<str>,
    /// Made at its first use, on the runtime that uses it.
    open: Option<Open>,
}

struct Open {
    channel: Channel,
    dialled: Instant,
    last_answer: Option<Instant>,
}

impl Connection {
    pub(crate) fn new(addr: Arc<str>) -> Self {
        Self { addr, open: None }
    }

    pub(crate) fn channel(&mut self, dial: &Dial) -> Channel {
        let open = || Open { channel: dial.channel(&self.addr), dialled: now(), last_answer: None };
        self.open.get_or_insert_with(open).channel.clone()
    }

    /// A request that was sent at `sent` has its answer.
    pub(crate) fn answered(&mut self, sent: Instant) {
        self.open
            .iter_mut()
            .filter(|open| open.dialled <= sent)
            .for_each(|open| open.last_answer = Some(now()));
    }

    /// Gives the connection up unless it has answered after `since`. Returns whether it did.
    pub(crate) fn replace_if_silent(&mut self, since: Instant, dial: &Dial) -> bool {
        sabotage!(N6Redial, return false);
        let is_silent = |open: &mut Open| match open.last_answer {
            Some(at) => at <= since,
            None => now() - open.dialled >= FIRST_ANSWER,
        };
        let silent = self.open.take_if(is_silent);
        if silent.as_ref().is_some_and(|open| open.last_answer.is_some()) {
            dial.book().traffic(&self.addr).redials.fetch_add(1, Relaxed);
        }
        silent.is_some()
    }
}

/// Awaits `request`, and calls `on_silence` if that takes longer than `patience`.
pub(crate) async fn watching<T>(
    request: impl Future<Output = T>,
    patience: Duration,
    on_silence: impl FnOnce(),
) -> T {
    let mut request = std::pin::pin!(request);
    match tokio::time::timeout(patience, &mut request).await {
        Ok(answer) => answer,
        Err(_) => {
            on_silence();
            request.await
        }
    }
}
