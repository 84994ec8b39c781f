//! The grains of one node: what the directory asks of them, and references from outside of any grain.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{FutureExt as _, future::join};
use millet_commit::{Active, Neighbours};
use millet_core::{
    BootTime, BoxFuture, Call, CallError, Caller, Envelope, ErrorKind, GrainId, GrainType, Grant, Key,
    NodeId, Outcome, ServiceInfo, SessionId, ShardId,
    callee::{Addressable, IntoKey},
    labels::Labels,
    limits,
    model::Ownership,
    store::StateStore,
};
use millet_directory::{Answers, Residents};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::{
    Detached, EndReason, GrainRef, Hosted, Many, Routed, RuntimeStats, To, TypeFigures,
    activation::{cold::EndGuard, host::Host},
    calling::{any_ref::AnyRef, binding::Binding, routed, service::ServiceTable, wait::late},
    deps::{Bindings, Deps},
    stripe::{STRIPES, stripe},
    tasks::RunGroup,
};

/// How often `tells_sent` checks for tells in flight.
const TELLS_POLL: Duration = Duration::from_millis(10);

/// The hosted types of a runtime.
#[derive(Default)]
pub(crate) struct Hosts {
    pub(crate) by_name: millet_core::map::HashMap<GrainType, Arc<Host>>,
}

impl Hosts {
    /// In the order of their names, which is the same in every process.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Host>> {
        let mut all: Vec<_> = self.by_name.iter().collect();
        all.sort_unstable_by_key(|(ty, _)| *ty);
        all.into_iter().map(|(_, host)| host)
    }
}

/// The grains of one node. Dropping it drops every activation without saving.
pub struct Runtime {
    pub(crate) deps: Arc<Deps>,
    pub(crate) hosts: Hosts,
    /// One set of bindings for each stripe.
    pub(crate) bindings: [Arc<Bindings>; STRIPES],
    pub(crate) services: Vec<ServiceInfo>,
    /// What the nodes that got grains in the last rounds of rebalancing will report, and until when to believe it.
    pub(crate) expected_loads: Mutex<BTreeMap<NodeId, (u64, BootTime)>>,
}

impl Runtime {
    /// A reference to a grain, from outside of any grain. Default deadline, new request per call.
    #[inline(always)]
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        GrainRef::<S::Interface>::of(self.reference(ServiceTable::of::<S::Interface>(), key.into_key()))
            .into()
    }

    /// As [`get`](Self::get), for an address.
    pub fn at<S: crate::Addressee>(&self, address: &crate::Address<S>) -> S::Ref {
        address.bind(&|service, key| self.reference(service, key))
    }

    /// As [`Ctx::many`](crate::Ctx::many), from outside of any grain.
    pub fn many<S: Hosted>(&self, to: To) -> Many<S> {
        Many::new(self.binding(ServiceTable::of::<S>()), to, None)
    }

    /// As [`Ctx::route`](crate::Ctx::route), from outside of any grain.
    ///
    /// Cancel safety: as [`GrainRef::call`].
    pub async fn route<M: Routed>(&self, args: M::Args) -> Result<M::Res, CallError<M::Error>> {
        routed::call::<M>(args, |key| GrainRef::of(self.reference(ServiceTable::of::<M::Service>(), Ok(key))))
            .await
    }

    #[inline(always)]
    fn reference(&self, service: &'static ServiceTable, key: Result<Key, ErrorKind>) -> AnyRef {
        AnyRef::new(self.binding(service), key, None)
    }

    #[inline(always)]
    fn binding(&self, service: &'static ServiceTable) -> Arc<Binding> {
        self.deps.binding_in(&self.bindings[stripe()], service)
    }

    /// As [`Ctx::detached`](crate::Ctx::detached), from outside of any grain.
    pub fn detached(&self) -> Detached {
        Detached { deps: self.deps.clone(), from: None }
    }

    /// Makes references as [`Runtime::get`] does, without keeping the runtime.
    pub fn grains(&self) -> crate::Grains {
        crate::Grains(self.deps.clone())
    }

    /// What its references with retries have done so far.
    pub fn retry_stats(&self) -> crate::RetryStats {
        self.deps.retries.lock().stats
    }

    /// The calls of references, by whose grain was called and by their outcome. Those that a grain on this node has answered
    /// are left out, because they take only nanoseconds.
    #[doc(hidden)]
    pub fn call_outcomes(&self) -> Vec<(&'static str, &'static str, u64)> {
        millet_core::outcomes::CallOutcomes::sums(&self.deps.counters.outcomes)
    }

    /// What this runtime has done so far.
    pub fn stats(&self) -> RuntimeStats {
        let mut stats = self.deps.counters.read();
        stats.deadlines_cut = self.deps.deadlines.cuts.load(Ordering::Relaxed);
        stats.waits = self.deps.waits.load(Ordering::Relaxed) as u64;
        stats.mailbox_bytes = self.deps.backlog.used() as u64;
        self.hosts.by_name.values().for_each(|host| host.add_to(&mut stats));
        stats
    }

    /// What the grains of each type have done so far, and how long it took.
    pub fn figures(&self) -> Vec<TypeFigures> {
        let mut all: Vec<_> = self.hosts.by_name.values().map(|host| host.figures()).collect();
        all.sort_by(|a, b| a.ty.cmp(&b.ty));
        all
    }

    /// Activations per grain type.
    pub fn activations_by_type(&self) -> Vec<(GrainType, u64)> {
        let mut all: Vec<_> = self.hosts.by_name.iter().map(|(ty, h)| (ty.clone(), h.len() as u64)).collect();
        all.sort();
        all
    }

    /// The resource of this type, if the builder was given one.
    pub fn resource<T: Send + Sync + 'static>(&self) -> Option<Arc<T>> {
        self.deps.resources.get(&std::any::TypeId::of::<T>())?.clone().downcast().ok()
    }

    /// Its sends and transactions, for the node's sweeps, metrics and operators.
    #[doc(hidden)]
    pub fn commits(&self) -> &Arc<millet_commit::Node> {
        &self.deps.commits
    }

    /// The time that a call of this type gets if it asks for `wanted`. A cut is reported (W5).
    #[doc(hidden)]
    pub fn allowed_time(&self, ty: &str, wanted: Duration) -> Duration {
        self.deps.deadlines.allow(ty, wanted)
    }

    /// The labels of its node.
    pub fn labels(&self) -> &Labels {
        self.deps.labels.get()
    }

    /// The name that the program has given its build; empty if it has given none.
    pub fn build_name(&self) -> &str {
        &self.deps.build_name
    }

    /// The services hosted here.
    pub fn services(&self) -> &[ServiceInfo] {
        &self.services
    }

    /// Whether grains of this service are hosted here.
    pub fn hosts<S: Hosted>(&self) -> bool {
        self.bindings[0].hosts(std::any::TypeId::of::<S>())
    }

    /// Drops the activations of every type that has a state in `store`, because the store may have lost what they have
    /// read (P6). None of them saves or answers any more. Returns their number.
    pub fn drop_activations_in(&self, store: &Arc<dyn StateStore>) -> u64 {
        self.hosts.all().map(|host| host.drop_all_in(store)).sum()
    }

    /// Waits until no tell is in flight to another node. A node calls this before it leaves.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn tells_sent(&self) {
        while self.deps.tells.available_permits() < limits::TELLS {
            tokio::time::sleep(TELLS_POLL).await;
        }
    }

    /// The error for a type that is not hosted here. It lists the hosted types.
    pub(crate) fn unknown(&self, ty: &GrainType) -> ErrorKind {
        let mut known: Vec<_> = self.hosts.by_name.keys().map(GrainType::as_str).collect();
        known.sort_unstable();
        known.truncate(16);
        ErrorKind::NoSuchGrain { ty: ty.to_string(), known: known.join(", ") }
    }

    /// Ends the leased grains of the types that migrate, or of the others. Returns how many are left at `until`.
    pub(crate) async fn drain_types(&self, migrating: bool, until: BootTime) -> usize {
        let work_until = self.deps.owners.work_deadline().unwrap_or_default();
        let drain = |guard: &EndGuard| {
            let leased = self.hosts.all().filter(|host| host.options.ownership == Ownership::Leased);
            leased
                .filter(|host| host.grain.migrates == migrating)
                .for_each(|host| host.end_all(EndReason::Drain, work_until, guard));
        };
        self.ended(until, drain).await
    }

    /// Lets `end` give a guard to every activation that must end, and waits until all guards are dropped. Returns how
    /// many are left at `until`.
    pub(crate) async fn ended(&self, until: BootTime, end: impl FnOnce(&EndGuard)) -> usize {
        let (tx, mut gone) = oneshot::channel();
        let guard: EndGuard = Arc::new(tx);
        let left = Arc::downgrade(&guard);
        end(&guard);
        drop(guard);
        loop {
            let now = self.deps.clock.boottime();
            let wait = until.since(now);
            if wait == Duration::ZERO {
                return left.strong_count();
            }
            // Nothing is ever sent: the receiver resolves when the last guard is dropped.
            if tokio::time::timeout(wait, &mut gone).await.is_ok() {
                return 0;
            }
        }
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        for host in self.hosts.by_name.values() {
            host.clear();
        }
    }
}

impl Caller for Runtime {
    /// Routes the call through the directory. The envelope names no sender.
    fn call(&self, call: Call) -> BoxFuture<'_, Outcome> {
        let Call { target, method, args, request, deadline, context } = call;
        self.deps.owners.call(Envelope {
            target,
            method,
            args,
            request,
            deadline,
            chain: millet_core::Chain(None),
            sender: None,
            grant: None,
            one_way: false,
            context,
        })
    }
}

impl Neighbours for Runtime {
    fn find(&self, grain: &GrainId) -> Option<Active> {
        self.hosts.by_name.get(&grain.ty)?.find_active(&grain.key)
    }

    fn admit(&self, request: &mut Envelope) -> Option<Active> {
        self.hosts.by_name.get(&request.target.ty)?.admit_joined(request)
    }
}

impl Residents for Runtime {
    fn session_ended(&self, session: SessionId) {
        for (ty, host) in &self.hosts.by_name {
            let (ended, dirty) = host.session_ended(session);
            if ended > 0 {
                tracing::warn!(%ty, %session, activations = ended, dirty, "session ended: activations dropped without saving");
            }
        }
    }

    fn session_frozen(&self, session: SessionId) {
        self.hosts.by_name.values().for_each(|host| host.session_frozen(session));
    }

    fn keeps_shard<'a>(&'a self, ty: &'a GrainType, shard: ShardId, grant: Grant) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(host) = self.hosts.by_name.get(ty) else { return false };
            host.keeps_shard(shard, grant).await
        })
    }

    fn has_work(&self) -> bool {
        self.deps.awaited_work.load(Ordering::Relaxed) > 0
    }

    fn drain_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        until: BootTime,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(host) = self.hosts.by_name.get(ty) else { return false };
            let mut has_found = false;
            let end = |guard: &_| {
                host.close_shard(shard, grant, until, guard);
                has_found = Arc::strong_count(guard) > 1;
            };
            self.ended(until, end).await == 0 && has_found
        })
    }

    fn close_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        until: BootTime,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(host) = self.hosts.by_name.get(ty) else { return true };
            self.ended(until, |guard| host.close_shard(shard, grant, until, guard)).await == 0
        })
    }

    fn outranked(&self, grain: &GrainId, grant: Grant) {
        if let Some(host) = self.hosts.by_name.get(&grain.ty) {
            host.outranked(&grain.key, grant);
        }
    }

    fn drain<'a>(&'a self, until: BootTime) -> BoxFuture<'a, usize> {
        Box::pin(async move {
            let (others, migrating) = join(self.drain_types(false, until), self.drain_migrating(until)).await;
            others + migrating
        })
    }

    fn activations(&self) -> u64 {
        self.hosts.by_name.values().map(|h| h.len() as u64).sum()
    }

    fn dispatch(&self, envelope: Envelope) -> BoxFuture<'static, Outcome> {
        match self.hosts.by_name.get(&envelope.target.ty) {
            Some(host) => host.clone().dispatch(envelope),
            None => self.not_for_a_grain(&envelope),
        }
    }

    fn deliver(&self, calls: Vec<(u64, Envelope)>, to: &Arc<dyn Answers>) {
        let runs = RunGroup::new(&self.deps.spawner);
        let now = self.deps.clock.boottime();
        for (id, envelope) in calls {
            match self.hosts.by_name.get(&envelope.target.ty) {
                Some(host) => host.deliver_for(envelope, now, &runs, to, id),
                None => {
                    let to = to.clone();
                    let mut answer =
                        self.not_for_a_grain(&envelope).map(move |outcome| _ = to.answer(id, outcome));
                    if (&mut answer).now_or_never().is_none() {
                        self.deps.spawner.spawn("node-call", Box::pin(answer));
                    }
                }
            }
        }
    }

    fn overdue(&self, grain: &GrainId, since: BootTime) -> ErrorKind {
        match self.hosts.by_name.get(&grain.ty) {
            Some(host) => host.overdue(grain, since),
            None if grain.addressed().is_some() => late(None, since),
            None => self.unknown(&grain.ty),
        }
    }
}
