//! Tells that leave this node.

use std::{sync::Arc, time::Duration};

use millet_core::{Envelope, ErrorKind, limits};

use crate::{deps::Deps, tasks::note_woken_task};

impl Deps {
    /// Spawns a task that sends a tell after `pause`. The number of these tasks is limited (G6): the sender does not wait
    /// for a tell, so nothing else slows it down.
    pub(crate) fn send_away(self: &Arc<Self>, envelope: Envelope, pause: Duration) -> Result<(), ErrorKind> {
        let Ok(permit) = self.tells.clone().try_acquire_owned() else {
            self.counters.overloaded.add(1);
            let what = format!("{} tells are on their way to other nodes", limits::TELLS);
            return Err(ErrorKind::Overloaded { retry_after: Duration::from_millis(100), what });
        };
        let grain = envelope.target.clone();
        let deps = self.clone();
        // Send at once, not in the task, to keep one sender's tells in order. A paused tell leaves after its pause.
        let sent = if pause.is_zero() { Ok(self.owners.call(envelope)) } else { Err(envelope) };
        note_woken_task();
        self.spawner.spawn(
            "tell",
            Box::pin(async move {
                let sent = match sent {
                    Ok(sent) => sent,
                    Err(envelope) => {
                        tokio::time::sleep(pause).await;
                        deps.owners.call(envelope)
                    }
                };
                if let Err(error) = sent.await {
                    deps.counters.tells_lost.add(1);
                    tracing::warn!(%grain, %error, "tell lost");
                }
                drop(permit);
            }),
        );
        Ok(())
    }
}
