//! Tells that leave this node.

use std::{sync::Arc, time::Duration};

use millet_core::{Envelope, ErrorKind, limits};

use crate::{deps::Deps, tasks::note_woken_task};

impl Deps {
    /// A task per tell that is on its way, so many and no more (G6): nobody waits for one, so nothing else
    /// slows its sender down.
    pub(crate) fn send_away(self: &Arc<Self>, envelope: Envelope, pause: Duration) -> Result<(), ErrorKind> {
        let Ok(place) = self.tells.clone().try_acquire_owned() else {
            self.counters.overloaded.add(1);
            let what = format!("{} tells are on their way to other nodes", limits::TELLS);
            return Err(ErrorKind::Overloaded { retry_after: Duration::from_millis(100), what });
        };
        let grain = envelope.target.clone();
        let mine = self.clone();
        // It leaves with the call: tells of one sender in their order, and one that has to wait not before that.
        let sent = if pause.is_zero() { Ok(self.owners.call(envelope)) } else { Err(envelope) };
        note_woken_task();
        self.spawner.spawn(
            "tell",
            Box::pin(async move {
                let sent = match sent {
                    Ok(sent) => sent,
                    Err(envelope) => {
                        tokio::time::sleep(pause).await;
                        mine.owners.call(envelope)
                    }
                };
                if let Err(error) = sent.await {
                    mine.counters.tells_lost.add(1);
                    tracing::warn!(%grain, %error, "tell lost");
                }
                drop(place);
            }),
        );
        Ok(())
    }
}
