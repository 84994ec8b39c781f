//! Drives poison-message detection (T17): stores a suspect's try before it runs, and isolates messages that have deaths.
//!
//! `rules/deaths.rs` explains the counts. Activating the grain may be what crashes, so that step is isolated and counted
//! apart.

use std::{pin::pin, sync::Arc};

use millet_core::{ErrorKind, limits};
use parking_lot::Mutex;

use super::work::Work;
use crate::{
    Active,
    borrowed::Needs,
    rules::deaths::{self, ACTIVATION, Count, Counts},
    save::changes::InboxChange,
    state::InboxProgress,
};

impl Active {
    /// Runs the messages of a pass. Returns whether it has left some to the next.
    pub(super) async fn run_counted(
        &self,
        work: &Arc<Mutex<Work>>,
        progress: &mut InboxProgress,
    ) -> Result<bool, ErrorKind> {
        let (counts, is_cut) = self.choose(&mut work.lock());
        if counts.iter().any(|count| count.deaths > 0) {
            let permit = self.node().alone().await;
            let mut run = pin!(self.run_alone(work, counts[0]));
            let in_time = tokio::time::timeout(limits::MAX_DEADLINE, &mut run).await;
            drop(permit);
            match in_time {
                Ok(ended) => ended?,
                Err(_) => run.await?,
            }
        } else {
            self.store_tries(&counts).await?;
            self.run_messages(work, Some(progress)).await?;
        }
        let at_rest = |id| {
            (id != ACTIVATION && !progress.slow.contains_key(&id)).then(|| work.lock().pass.count_at_rest(id))
        };
        self.store_counts(|counts| counts.resting(at_rest)).await?;
        Ok(is_cut)
    }

    async fn run_alone(&self, work: &Arc<Mutex<Work>>, count: Count) -> Result<(), ErrorKind> {
        if count.id == ACTIVATION {
            tracing::warn!(grain = %self.owner().grain(), "messages of this grain were under way in repeated deaths of nodes");
        }
        self.store_tries(&[count]).await?;
        if count.id != ACTIVATION {
            return self.run_messages(work, None).await;
        }
        self.borrow(Needs::Grain, |_| Box::pin(async {})).await?;
        self.store_counts(|counts| counts.without(&[ACTIVATION])).await
    }

    /// The tries to store, and whether the pass ends early for them. One that has any deaths is the only one.
    fn choose(&self, work: &mut Work) -> (Vec<Count>, bool) {
        let (last_ms, now_ms) = (self.node().owners.deaths().last_ms, self.node().clock.wall_ms());
        let (of_activation, is_dormant) = {
            let state = self.state();
            (state.deaths.of_activation(), state.dormant.is_some())
        };
        let (mut probe, mut counts, mut is_first, mut end) =
            (work.probe(), Vec::new(), true, work.left.len());
        for (at, entry) in work.left.iter().enumerate() {
            if entry.needs(&probe.step(self, entry)) != Needs::Grain {
                continue;
            }
            let count = probe.pass.count(entry.id, deaths::is_suspect(entry.ready_ms(), last_ms, now_ms));
            let is_alone = count.is_some_and(|count| count.deaths > 0);
            if of_activation > 0 || (is_alone && is_dormant) {
                return (vec![Count { id: ACTIVATION, deaths: of_activation.max(1), at_stake: 1 }], true);
            }
            if is_alone && !is_first {
                end = at;
                break;
            }
            counts.extend(count);
            is_first = false;
            if is_alone || counts.len() == deaths::AT_ONCE {
                end = at + 1;
                break;
            }
        }
        (counts, !work.left.split_off(end).is_empty())
    }

    async fn store_tries(&self, tries: &[Count]) -> Result<(), ErrorKind> {
        if tries.is_empty() {
            return Ok(());
        }
        self.store_counts(|counts| {
            counts.running(self.owner().token().session, self.node().clock.wall_ms(), tries)
        })
        .await
    }

    /// Writes only if the counts change.
    async fn store_counts(&self, change: impl FnOnce(Counts) -> Counts) -> Result<(), ErrorKind> {
        let stored = self.state().deaths.clone();
        let counts = Some(change(stored.clone())).filter(|counts| *counts != stored);
        if counts.is_some() {
            self.change_inbox(InboxChange { counts, taken: Vec::new() }, Vec::new()).await?;
        }
        Ok(())
    }
}
