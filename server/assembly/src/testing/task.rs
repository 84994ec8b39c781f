//! Watches a stored task in a test's cluster, skips its sleeps, and gives it an operator's orders.

use std::time::Duration;

use millet_core::{
    AppError, CallError, Clock as _, GrainId, MethodId,
    callee::{Addressable, IntoKey},
    limits,
};
use millet_system_grains::{
    data::StoredGrains,
    tasks::{
        TaskId, TaskState, TaskStatus,
        operate::{Key, METHOD, Order, Row, TABLE, statuses_of},
    },
};

use super::{Cluster, LOOK, PATIENCE, grain_id, pass};

/// The skips of one call. A task has at most 1,000 sleeps, but may retry for as long as an outage lasts.
const SKIPS: usize = 10_000;

/// The newest task with one name in one grain. Watching it reads the store, and activates nothing.
pub struct WatchedTask<'a, S> {
    cluster: &'a Cluster,
    grain: GrainId,
    name: String,
    service: std::marker::PhantomData<S>,
}

impl Cluster {
    /// The task with this name in a grain.
    pub fn task<S: Addressable>(&self, key: impl IntoKey<S>, name: &str) -> WatchedTask<'_, S::Interface> {
        WatchedTask {
            cluster: self,
            grain: grain_id::<S>(key),
            name: name.into(),
            service: Default::default(),
        }
    }
}

impl<S: millet_core::Service> WatchedTask<'_, S> {
    /// What is stored of it, with its steps. `None` if there is no such task, or the store cannot be read.
    pub async fn status(&self) -> Option<TaskStatus> {
        let stored = StoredGrains::<S>::new(self.cluster.first_running().runtime().detached());
        let (mut pages, mut rows) = (stored.rows::<Key, Row>(self.grain.key.clone(), TABLE), Vec::new());
        while let Some(page) = pages.next_page().await.ok()? {
            rows.extend(page);
        }
        statuses_of(rows.iter().map(|(key, row)| (key, row))).into_iter().rfind(|task| task.name == self.name)
    }

    /// Skips its sleeps and the pauses between its attempts, until it has ended, waits for a signal, is stuck or is paused.
    ///
    /// # Panics
    /// If there is no such task, or it does not change for ten minutes.
    pub async fn skip_sleeps(&self) -> TaskStatus {
        self.skip(false).await
    }

    /// As [`skip_sleeps`](Self::skip_sleeps), but also lets the time for signals run out.
    ///
    /// # Panics
    /// The same.
    pub async fn finish(&self) -> TaskStatus {
        self.skip(true).await
    }

    /// As `milletctl task retry`.
    ///
    /// # Errors
    /// Why it is refused.
    pub async fn retry(&self, force: bool) -> Result<(), String> {
        self.order(|id| Order::Retry { id, force }).await
    }

    /// As `milletctl task cancel`.
    ///
    /// # Errors
    /// Why it is refused.
    pub async fn cancel(&self, force: bool) -> Result<(), String> {
        self.order(|id| Order::Cancel { id, force }).await
    }

    async fn skip(&self, skips_waits: bool) -> TaskStatus {
        let (clock, mut skips) = (&self.cluster.clock, 0);
        let (mut last, mut since) = (None, clock.boottime());
        while skips < SKIPS && clock.boottime().since(since) < 10 * PATIENCE {
            let status = self.status().await;
            if status != last {
                (last, since) = (status, clock.boottime());
            }
            let Some(status) = &last else {
                assert!(
                    clock.boottime().since(since) < PATIENCE,
                    "{} has no task {:?}",
                    self.grain,
                    self.name
                );
                pass(LOOK).await;
                continue;
            };
            let left = Duration::from_millis(status.due_ms.unwrap_or(0).saturating_sub(clock.wall_ms()));
            match status.state {
                TaskState::Paused => return status.clone(),
                state if state.has_ended() => return status.clone(),
                TaskState::Stuck if !left.is_zero() => return status.clone(),
                TaskState::Waiting
                    if !left.is_zero() && (!skips_waits || status.due_ms == Some(u64::MAX)) =>
                {
                    return status.clone();
                }
                // A short pause passes, so that a failover can end in it.
                _ if left < PATIENCE => pass(left.max(LOOK)).await,
                _ => {
                    skips += 1;
                    self.cluster.skip(left).await;
                }
            }
        }
        panic!("task {:?} of {} does not come to rest: {last:?}", self.name, self.grain)
    }

    async fn order(&self, order: impl FnOnce(TaskId) -> Order) -> Result<(), String> {
        let id = self.status().await.ok_or_else(|| format!("{} has no task {:?}", self.grain, self.name))?.id;
        let (node, to) =
            (self.cluster.first_running().runtime().detached(), (self.grain.clone(), MethodId::of(METHOD)));
        match node.call(to, order(id).arguments(), Default::default(), limits::DEFAULT_DEADLINE).await {
            Ok(_) => Ok(()),
            Err(CallError::App(AppError::Encoded(why))) => Err(Order::refusal(&why)),
            Err(error) => Err(error.to_string()),
        }
    }
}
