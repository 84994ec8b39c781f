//! Runs a program's hooks for the shards that this node acquires and releases (docs/shard-hooks.md).
//!
//! Each held shard's hooks run on one task of their own. Only a hand-over waits for that task, under its own timer, so a
//! hook cannot keep a shard closed, or on this node. `handover` calls this module.

use std::{collections::BTreeMap, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::FutureExt as _;
use millet_core::{BoxFuture, GrainType, Grant, SessionId, sabotage};
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

use crate::{
    held_shard::{Shard, ShardEnd},
    shards::ShardKey,
};

/// `released` is cancelled after this time. It is half of what a graceful leave may delay a call by (G3c).
const RELEASE_LIMIT: Duration = Duration::from_secs(1);
/// A hand-over waits this much longer, so that it goes on without the task only if the task's thread is held up.
const CANCEL_MARGIN: Duration = Duration::from_millis(100);

/// The hooks of one sharded type.
pub trait ShardListener: Send + Sync + 'static {
    /// The shard has opened here. The future is dropped when the shard leaves.
    fn acquired<'a>(&'a self, shard: &'a Shard) -> BoxFuture<'a, ()>;

    /// The shard leaves, or has left. The future is dropped after a second.
    fn released<'a>(&'a self, shard: &'a Shard, end: ShardEnd) -> BoxFuture<'a, ()>;
}

#[derive(Default)]
pub(crate) struct ShardHooks {
    listeners: Mutex<BTreeMap<GrainType, Arc<dyn ShardListener>>>,
    /// The last task of each shard that this node has held.
    tasks: Mutex<BTreeMap<ShardKey, HookTask>>,
}

/// The two channels carry nothing: dropping the sender is the signal.
struct HookTask {
    shard: Shard,
    keep_running: Option<watch::Sender<()>>,
    finished: watch::Receiver<()>,
}

impl ShardHooks {
    pub(crate) fn listen(&self, ty: GrainType, listener: Arc<dyn ShardListener>) {
        self.listeners.lock().insert(ty, listener);
    }

    pub(crate) fn listener(&self, ty: &GrainType) -> Option<Arc<dyn ShardListener>> {
        self.listeners.lock().get(ty).cloned()
    }

    /// Registers a shard that has opened, and returns the task to spawn. That ends without a word when the node stops.
    pub(crate) fn acquire(
        &self,
        listener: Arc<dyn ShardListener>,
        shard: Shard,
        mut stopped: watch::Receiver<bool>,
    ) -> BoxFuture<'static, ()> {
        let (keep_running, leaves) = watch::channel(());
        let (running, finished) = watch::channel(());
        let task = HookTask { shard: shard.clone(), keep_running: Some(keep_running), finished };
        let previous = self.tasks.lock().insert((shard.ty.clone(), shard.id), task).map(|task| task.finished);
        Box::pin(async move {
            tokio::select! {
                biased;
                _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
                () = run(&*listener, &shard, previous, leaves) => {}
            }
            drop(running);
        })
    }

    /// Lets `released` run, and waits for it within its limit. Call it after the shard's grains have ended, and before
    /// the ack: afterwards [`Shard::is_held`] is false.
    pub(crate) async fn hand_over(&self, key: &ShardKey, grant: Grant) {
        let Some((shard, mut finished)) = self.release(key, grant) else { return };
        if timeout(RELEASE_LIMIT + CANCEL_MARGIN, finished.changed()).await.is_err() {
            tracing::warn!(
                ?shard,
                "a shard hook has not ended and may block its thread; handing over without it"
            );
        }
        sabotage!(HookHeld, return);
        shard.give_up();
    }

    /// The grant was taken away. Nobody waits for `released`.
    pub(crate) fn lose(&self, key: &ShardKey, grant: Grant) {
        if let Some(task) = self.tasks.lock().get_mut(key).filter(|task| task.shard.grant == grant) {
            task.shard.give_up();
            task.keep_running = None;
        }
    }

    /// Loses all shards of a session that is dead. Runs no hook itself, so the keeper's thread may call it.
    pub(crate) fn session_ended(&self, session: SessionId) {
        for task in self.tasks.lock().values_mut().filter(|task| task.shard.session.id() == session) {
            task.keep_running = None;
        }
    }

    /// `None` if the shard has no hook, or is lost.
    fn release(&self, key: &ShardKey, grant: Grant) -> Option<(Shard, watch::Receiver<()>)> {
        let mut tasks = self.tasks.lock();
        let task = tasks.get_mut(key).filter(|task| task.shard.grant == grant)?;
        drop(task.keep_running.take()?);
        Some((task.shard.clone(), task.finished.clone()))
    }
}

async fn run(
    listener: &dyn ShardListener,
    shard: &Shard,
    previous: Option<watch::Receiver<()>>,
    mut leaves: watch::Receiver<()>,
) {
    if let Some(mut previous) = previous {
        let _finished = previous.changed().await;
    }
    if shard.is_over() {
        return;
    }
    let acquired = async {
        tokio::select! {
            // First, so that no `released` comes without an `acquired`.
            biased;
            () = listener.acquired(shard) => {}
            // A hook that uses up the task's budget at every poll must not hide the signal.
            _ = tokio::task::coop::unconstrained(leaves.changed()) => {}
        }
    };
    log_panic("acquired", shard, Box::pin(acquired)).await;
    let _leaves = leaves.changed().await;
    let end = if shard.is_held() { ShardEnd::HandedOver } else { ShardEnd::Lost };
    let released = async {
        if timeout(RELEASE_LIMIT, listener.released(shard, end)).await.is_err() {
            tracing::warn!(?shard, ?end, "the shard hook `released` was cancelled after {RELEASE_LIMIT:?}");
        }
    };
    log_panic("released", shard, Box::pin(released)).await;
}

async fn log_panic(hook: &'static str, shard: &Shard, work: BoxFuture<'_, ()>) {
    if let Err(payload) = AssertUnwindSafe(work).catch_unwind().await {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let panic = text.or(payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
        tracing::error!(?shard, hook, panic, "a shard hook panicked; it is not retried");
    }
}
