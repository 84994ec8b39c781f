//! Ends a cancelled task whose function waits outside of its steps, where no step can notice the cancel.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::sync::Notify;

use super::step::LOOK;

/// So long a function may wait outside of steps on its way to a compensation. Then the task is stuck.
const PATIENCE: Duration = Duration::from_secs(60);

/// Where a task's function is. Its run reads this while the function has borrowed the task.
#[derive(Default)]
pub(super) struct Whereabouts {
    /// It awaits a step, a sleep or a signal.
    is_in_call: AtomicBool,
    /// It has not reached every compensation.
    is_behind: AtomicBool,
}

/// Lasts while the function awaits a step, a sleep or a signal.
pub(super) struct InCall(Arc<Whereabouts>);

impl Whereabouts {
    pub(super) fn enter(self: &Arc<Self>) -> InCall {
        self.is_in_call.store(true, Relaxed);
        InCall(self.clone())
    }

    pub(super) fn note_behind(&self, is_behind: bool) {
        self.is_behind.store(is_behind, Relaxed);
    }

    /// Returns when the function is to be dropped. Unless the task `is_unwinding` already, that needs a cancel.
    pub(super) async fn hangs(&self, is_unwinding: bool, cancelled: &Notify) {
        if !is_unwinding {
            cancelled.notified().await;
            // The step that runs now, or the next one, has to hear it too.
            cancelled.notify_one();
        }
        let mut waited = Duration::ZERO;
        while waited < if self.is_behind.load(Relaxed) { PATIENCE } else { LOOK } {
            tokio::time::sleep(LOOK).await;
            waited = if self.is_in_call.load(Relaxed) { Duration::ZERO } else { waited + LOOK };
        }
    }
}

impl Drop for InCall {
    fn drop(&mut self) {
        self.0.is_in_call.store(false, Relaxed);
    }
}
