//! Tells users' grains that the node session of their gateway has ended (E22).
//!
//! One task waits for each gateway, so a connected user's grain needs none. It reports each connection as closed, as the
//! gateway would have.

use std::{collections::BTreeMap, sync::Arc};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{AbortHandle, Abortable},
    stream,
};
use millet_core::{BoxFuture, SessionId, envelope::no_context, world::Spawner};
use millet_edge::{
    limits,
    protocol::{Closed, ConnectionId, Request as _, StreamName},
};
use millet_runtime::Detached;
use parking_lot::Mutex;

use crate::players::RETRY;

/// Reports that are under way for one gateway.
const REPORTS_AT_ONCE: usize = 1024;

/// The watched connections of one node's users, by gateway.
pub(crate) struct Watches {
    spawner: Arc<dyn Spawner>,
    gateways: Mutex<BTreeMap<SessionId, Gateway>>,
}

/// Exists while it has watchers.
struct Gateway {
    task: AbortHandle,
    /// Two activations of a user may watch the same connection for a moment, so watchers have ids of their own.
    last_id: u64,
    watchers: BTreeMap<u64, Arc<Watcher>>,
}

struct Watcher {
    out: Detached,
    user: StreamName,
    connection: u64,
}

/// Once the gateway has ended, the report is repeated until this is dropped.
pub(crate) struct Watch {
    watches: Arc<Watches>,
    gateway: SessionId,
    id: u64,
}

/// Starts tasks on the tokio runtime of the turn that asks. A watching task ends with its last [`Watch`].
pub(crate) struct CurrentRuntime;

#[expect(clippy::disallowed_methods, reason = "a node passes the spawner of its World instead")]
impl Spawner for CurrentRuntime {
    fn spawn(&self, _: &'static str, task: BoxFuture<'static, ()>) {
        drop(tokio::spawn(task));
    }

    fn spawn_blocking(&self, _: &'static str, work: Box<dyn FnOnce() + Send>) {
        drop(tokio::task::spawn_blocking(work));
    }
}

impl Watches {
    pub(crate) fn new(spawner: Arc<dyn Spawner>) -> Arc<Self> {
        Arc::new(Self { spawner, gateways: Mutex::default() })
    }

    /// `out` belongs to the activation of `user`.
    pub(crate) fn watch(self: &Arc<Self>, out: &Detached, user: StreamName, of: ConnectionId) -> Watch {
        let watcher = Arc::new(Watcher { out: out.clone(), user, connection: of.number });
        let (mut gateways, mut first) = (self.gateways.lock(), None);
        let gateway = gateways.entry(of.gateway).or_insert_with(|| {
            let (task, registration) = AbortHandle::new_pair();
            first = Some(registration);
            Gateway { task, last_id: 0, watchers: BTreeMap::new() }
        });
        gateway.last_id += 1;
        let id = gateway.last_id;
        gateway.watchers.insert(id, watcher);
        drop(gateways);
        if let Some(registration) = first {
            let task = self.clone().report(of.gateway, out.session_ended(of.gateway));
            self.spawner.spawn("watch a gateway", Abortable::new(task, registration).map(drop).boxed());
        }
        Watch { watches: self.clone(), gateway: of.gateway, id }
    }

    async fn report(self: Arc<Self>, gateway: SessionId, ended: BoxFuture<'static, ()>) {
        ended.await;
        loop {
            let watchers = stream::iter(self.watchers(gateway));
            watchers.for_each_concurrent(REPORTS_AT_ONCE, |watcher| watcher.report(gateway)).await;
            tokio::time::sleep(RETRY).await;
        }
    }

    fn watchers(&self, gateway: SessionId) -> Vec<Arc<Watcher>> {
        self.gateways.lock().get(&gateway).into_iter().flat_map(|it| it.watchers.values().cloned()).collect()
    }
}

impl Watcher {
    async fn report(self: Arc<Self>, gateway: SessionId) {
        let closed =
            Closed { connection: ConnectionId { gateway, number: self.connection }, is_final: false };
        let to = (self.user.grain(), Closed::METHOD);
        let outcome = self.out.call(to, closed.encode(), no_context(), limits::CALL_DEADLINE).await;
        if let Err(error) = Closed::reply(outcome) {
            tracing::debug!(%error, "the end of a user's gateway will be reported again");
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut gateways = self.watches.gateways.lock();
        let Some(gateway) = gateways.get_mut(&self.gateway) else { return };
        // It may hold the last reference to the runtime's parts, so it is dropped after the lock.
        let _watcher = gateway.watchers.remove(&self.id);
        let unwatched = if gateway.watchers.is_empty() { gateways.remove(&self.gateway) } else { None };
        drop(gateways);
        unwatched.iter().for_each(|gateway| gateway.task.abort());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use millet_edge::budget::Budget;
    use tokio::sync::oneshot;

    use crate::players::Shared;

    #[tokio::test]
    async fn without_a_spawner_tasks_run_on_the_current_runtime() {
        let shared = Shared::new(Duration::ZERO, Budget::new(0));
        let spawner = &shared.watches.spawner;
        let (task, task_ran) = oneshot::channel();
        spawner.spawn("task", Box::pin(async move { task.send(std::thread::current().id()).unwrap() }));
        assert_eq!(task_ran.await.unwrap(), std::thread::current().id());
        let (work, work_ran) = oneshot::channel();
        spawner.spawn_blocking("work", Box::new(move || work.send(std::thread::current().id()).unwrap()));
        assert_ne!(work_ran.await.unwrap(), std::thread::current().id());
    }
}
