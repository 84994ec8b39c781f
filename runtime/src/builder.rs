//! Builds a runtime from the grain types it hosts and the resources and stores they may use.

use std::{
    any::{Any, TypeId},
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use crate::hooks::{TurnHook, run::Hooks};
use millet_commit::inbox::Parts;
use millet_core::{
    Clock, GrainType, ServiceInfo, labels, limits,
    model::TypeDecl,
    offer::Offer,
    store::StateStore,
    world::{Entropy, Spawner},
};
use millet_directory::{Known, Owners, Placement};
use tokio::sync::Semaphore;

use crate::{
    Grain, GrainOptions, Runtime, Site,
    activation::{any_grain::GrainTable, host::Host},
    backlog::Backlog,
    bounds::Room,
    calling::{binding::Binding, rings},
    deadlines::Deadlines,
    declared::{Declared, Program},
    deps::{Bindings, Deps},
    metrics::stats::Counters,
    runtime::Hosts,
    site::{LabelSets, Limits},
    stripe::STRIPES,
    time::driver::Timers,
    upkeep,
};

/// The clock, spawner and randomness that a runtime uses.
#[derive(Clone)]
pub struct RuntimeDeps {
    /// The node's clocks.
    pub clock: Arc<dyn Clock>,
    /// Where tasks start.
    pub spawner: Arc<dyn Spawner>,
    /// The source of request ids and panic ids.
    pub entropy: Arc<dyn Entropy>,
}

/// Collects what a runtime hosts. Made before the directory, which has to know the types.
pub struct RuntimeBuilder {
    deps: RuntimeDeps,
    types: Vec<Registered>,
    declared: Vec<Declared>,
    resources: HashMap<TypeId, Arc<dyn Any + Send + Sync>>,
    stores: HashMap<String, Arc<dyn StateStore>>,
    site: Site,
    mailbox_bytes: usize,
    hooks: Vec<Box<dyn TurnHook>>,
    slow_turn: Duration,
    turn_limit: Duration,
    build_name: Arc<str>,
}

struct Registered {
    service: ServiceInfo,
    options: GrainOptions,
    grain: GrainTable,
}

impl Registered {
    fn is_hosted_at(&self, site: &Site) -> bool {
        !site.only_calls && has(site, self.options.requires)
    }
}

/// `build` refuses a wrong selector.
fn has(site: &Site, selector: &str) -> bool {
    labels::matches(&site.labels, selector) == Ok(true)
}

/// Why a runtime cannot start.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// A panic must end one activation, not the process.
    #[error(
        "built with panic = \"abort\"; remove it from the Cargo profile: a grain that panics must not end the process"
    )]
    PanicAbort,
    /// Two grain types implement the same service.
    #[error("grain type {0:?} is registered twice; register one grain per service")]
    Twice(String),
    /// A module names its labels wrongly.
    #[error("the module for {selector:?}: {why}")]
    BadModule {
        /// The labels as the program wrote them.
        selector: String,
        /// What is wrong.
        why: String,
    },
    /// A type cannot be hosted as declared.
    #[error("grain type {ty:?}: {why}")]
    BadType {
        /// The name of the grain type.
        ty: String,
        /// What is wrong, and what to do.
        why: String,
    },
}

impl RuntimeBuilder {
    /// A builder without grain types, resources or stores.
    pub fn new(deps: RuntimeDeps) -> Self {
        Self {
            deps,
            types: Vec::new(),
            declared: Vec::new(),
            resources: HashMap::new(),
            stores: HashMap::new(),
            site: Site::default(),
            mailbox_bytes: limits::MAILBOX_BYTES,
            hooks: Vec::new(),
            slow_turn: Duration::ZERO,
            turn_limit: Duration::ZERO,
            build_name: Arc::default(),
        }
    }

    /// Says which node it runs on.
    #[must_use]
    pub fn site(mut self, site: Site) -> Self {
        self.site = site;
        self
    }

    /// Limits the bytes of all messages that wait, in mailboxes or on their way to other nodes.
    #[must_use]
    pub fn mailbox_bytes(mut self, bytes: usize) -> Self {
        self.mailbox_bytes = bytes;
        self
    }

    /// Runs `hook` around the turns of the program's grains, inside the hooks that were given before.
    #[must_use]
    pub fn hook(mut self, hook: impl TurnHook) -> Self {
        self.hooks.push(Box::new(hook));
        self
    }

    /// Warns of turns that take this long. Zero, the default, warns of none.
    #[must_use]
    pub fn slow_turn(mut self, limit: Duration) -> Self {
        self.slow_turn = limit;
        self
    }

    /// The [turn limit](GrainOptions::turn_limit()) of the program's types that have none. Zero, the default, is no limit.
    #[must_use]
    pub fn turn_limit(mut self, limit: Duration) -> Self {
        self.turn_limit = limit;
        self
    }

    /// Names the build of the program.
    #[must_use]
    pub fn build_name(mut self, name: &str) -> Self {
        self.build_name = name.into();
        self
    }

    /// Hosts grains of type `G`.
    #[must_use]
    pub fn grain<G: Grain>(self) -> Self {
        self.declare(Declared::of::<G>())
    }

    fn declare(mut self, ty: Declared) -> Self {
        self.types.push(Registered { service: ty.service, options: ty.options.clone(), grain: ty.grain });
        self.declared.push(ty);
        self
    }

    /// Gives grains a resource, found by its type. A second one of the same type replaces the first.
    #[must_use]
    pub fn resource<T: Send + Sync + 'static>(mut self, resource: T) -> Self {
        self.resources.insert(TypeId::of::<T>(), Arc::new(resource));
        self
    }

    /// Gives grains a state store, found by its name; `default` is the one `c.state(…)` takes.
    #[must_use]
    pub fn store(mut self, name: &str, store: Arc<dyn StateStore>) -> Self {
        self.stores.insert(name.to_owned(), store);
        self
    }

    /// What the directory has to know of every hosted type. Types with bad names are left out here and
    /// refused by `build`.
    pub fn types(&self) -> Vec<(TypeDecl, Placement)> {
        let decl = |r: &Registered| {
            let ty = GrainType::of_service(r.service.name).ok()?;
            Some((TypeDecl { ty, ownership: r.options.ownership, keys: r.service.keys }, r.options.placement))
        };
        self.hosted().filter_map(decl).collect()
    }

    /// What the node's session declares beside its [`types`](Self::types): how it hosts them.
    pub fn offers(&self) -> Vec<TypeDecl> {
        let offer = |Registered { service, options, .. }: &Registered| {
            let is_preferred = !options.prefers.is_empty() && has(&self.site, options.prefers);
            let versions = (*options.versions.start(), *options.versions.end());
            Offer { versions, is_preferred, spread: options.placement.spread() }
                .declaration(&GrainType::of_service(service.name).ok()?)
        };
        let hash_pools = self.hosted().filter(|r| r.options.is_hash_pool).filter_map(|r| {
            let id = millet_core::pool::hash_offer_id(&GrainType::of_service(r.service.name).ok()?);
            Offer { spread: r.options.placement.spread(), ..Offer::default() }.declaration_for(id)
        });
        self.hosted().filter_map(offer).chain(hash_pools).collect()
    }

    /// What the directory has to know of every type that was given, also those that this node does not host.
    pub fn known(&self) -> Vec<(GrainType, Known)> {
        let known = |Registered { service, options, .. }: &Registered| {
            let known = Known { placement: Some(options.placement), version: Some(*options.versions.end()) };
            Some((GrainType::of_service(service.name).ok()?, known))
        };
        self.types.iter().filter_map(known).collect()
    }

    fn hosted(&self) -> impl Iterator<Item = &Registered> {
        self.types.iter().filter(|r| r.is_hosted_at(&self.site))
    }

    /// Each type's name, the labels that it requires, and those that it prefers.
    #[doc(hidden)]
    pub fn selectors(&self) -> Vec<(&'static str, &'static str, &'static str)> {
        self.types.iter().map(|r| (r.service.name, r.options.requires, r.options.prefers)).collect()
    }

    /// Whether a hosted type has a unique index.
    #[doc(hidden)]
    pub fn has_unique_index(&self) -> bool {
        self.hosted().flat_map(|r| r.grain.indexes).any(|index| index.name.is_unique)
    }

    /// What the gateway has to know of every hosted type.
    pub fn services(&self) -> Vec<ServiceInfo> {
        self.hosted().map(|r| r.service).collect()
    }

    /// What the types declare, with the resources and stores given so far.
    #[doc(hidden)]
    pub fn program(&self) -> Program {
        Program::new(&self.declared, &self.resources, &self.stores)
    }

    /// One of the resources given so far.
    #[doc(hidden)]
    pub fn given<T: 'static>(&self) -> Option<&T> {
        self.resources.get(&TypeId::of::<T>())?.downcast_ref()
    }

    /// The stores given so far, by name: the directory opens shards in them.
    pub fn stores(&self) -> Vec<(String, Arc<dyn StateStore>)> {
        self.stores.iter().map(|(n, s)| (n.clone(), s.clone())).collect()
    }

    /// Starts the runtime. Its tasks end when it is dropped.
    ///
    /// # Errors
    /// [`BuildError`]. A program built with `panic = "abort"` is refused: Cargo applies a profile's `panic`
    /// to every crate of the build, so this library sees the setting of the binary it ends up in.
    pub fn build(self, owners: Arc<dyn Owners>) -> Result<Arc<Runtime>, BuildError> {
        refuse_abort(cfg!(panic = "abort"))?;
        // Only `create` knows a type's tables, and it needs a key.
        for (store, _) in self.stores.iter().filter(|(_, store)| !store.has_tables()) {
            tracing::info!(
                store,
                "this store keeps only plain states; a grain with a table in it cannot be activated"
            );
        }
        let RuntimeDeps { clock, spawner, entropy } = self.deps;
        let timers = Timers::new(clock.clone(), spawner.clone());
        let site = self.site;
        let room = Room::new(site.max_activations.unwrap_or(u64::MAX));
        room.switch(site.max_activations.is_some() || site.max_memory.is_some());
        let deps = Arc::new(Deps {
            commits: millet_commit::Node::new(
                clock.clone(),
                spawner.clone(),
                owners.clone(),
                self.stores.get("default").cloned(),
            ),
            commit_queue: Default::default(),
            neighbours: OnceLock::new(),
            hooks: Hooks::new(self.hooks, clock.clone()),
            limits: parking_lot::Mutex::new(Limits {
                max_activations: site.max_activations,
                max_memory: site.max_memory.clone(),
                mailbox_bytes: self.mailbox_bytes,
                slow_turn: self.slow_turn,
                turn_limit: self.turn_limit,
            }),
            deadlines: Deadlines::new(self.types.iter().map(|r| (r.service.name, r.options.max_deadline))),
            build_name: self.build_name,
            room,
            has_upkeep: Default::default(),
            labels: LabelSets::new(site.labels.clone()),
            arrivals: Default::default(),
            start: clock.boottime(),
            clock,
            request_prefix: entropy.next_u64(),
            requests: Default::default(),
            entropy,
            owners,
            stores: self.stores,
            resources: self.resources,
            timers: timers.clone(),
            counters: Counters::default(),
            awaited_work: Default::default(),
            waits: Default::default(),
            tells: Arc::new(Semaphore::new(limits::TELLS)),
            outbox: Default::default(),
            retries: Default::default(),
            backlog: Backlog::new(self.mailbox_bytes),
            ring_searches: Semaphore::new(rings::SEARCHES),
            bindings: OnceLock::new(),
            declared_slots: OnceLock::new(),
            spawner,
        });
        if let Some(parts) = deps.resources.values().find_map(|any| any.downcast_ref::<Arc<dyn Parts>>()) {
            deps.commits.set_parts(parts.clone());
        }
        let mut hosts = Hosts::default();
        let mut bindings: [Bindings; STRIPES] = Default::default();
        let mut services = Vec::new();
        for r in self.types {
            let ty = checked(&r, &hosts)?;
            if !r.is_hosted_at(&site) {
                tracing::info!(%ty, requires = r.options.requires, "this node calls the type and does not host it");
                continue;
            }
            r.options
                .check_history(
                    deps.commits.store().is_ok(),
                    deps.resources.values().map(|any| &**any as &dyn Any),
                )
                .map_err(|why| BuildError::BadType { ty: ty.to_string(), why })?;
            services.push(r.service);
            install(ty, r, &deps, &mut hosts, &mut bindings);
        }
        let bindings = bindings.map(Arc::new);
        deps.bindings.get_or_init(|| bindings.each_ref().map(Arc::downgrade));
        timers.start();
        for host in hosts.by_name.values() {
            host.start();
            host.keep_indexes();
        }
        let runtime =
            Arc::new(Runtime { deps, hosts, bindings, services, expected_loads: Default::default() });
        let weak = Arc::downgrade(&runtime);
        runtime.deps.neighbours.get_or_init(|| weak.clone() as _);
        runtime
            .deps
            .declared_slots
            .get_or_init(|| Box::new(move |grain| weak.upgrade()?.slots_for_scan(grain)));
        upkeep::start(&runtime);
        Ok(runtime)
    }
}

fn refuse_abort(aborts: bool) -> Result<(), BuildError> {
    if aborts { Err(BuildError::PanicAbort) } else { Ok(()) }
}

fn checked(r: &Registered, hosts: &Hosts) -> Result<GrainType, BuildError> {
    let bad = |why: String| BuildError::BadType { ty: r.service.name.to_owned(), why };
    let ty = GrainType::of_service(r.service.name).map_err(|_| {
        bad("a type name is 1 to 128 ASCII letters, digits, '_', '.' and '-'; rename it".into())
    })?;
    if hosts.by_name.contains_key(&ty) {
        return Err(BuildError::Twice(ty.to_string()));
    }
    if Offer::is_named(&ty) {
        return Err(bad("Millet keeps this name for itself; rename it".into()));
    }
    r.options.check(r.service.keys, r.grain.migrates).map_err(bad)?;
    Ok(ty)
}

fn install(ty: GrainType, r: Registered, deps: &Arc<Deps>, hosts: &mut Hosts, bindings: &mut [Bindings]) {
    let (host, service) = (Host::new(ty.clone(), r.grain, r.options, deps.clone()), r.grain.service);
    for stripe in bindings {
        stripe.add(
            service.id,
            Binding {
                deps: deps.clone(),
                host: Some(host.clone()),
                ty: Ok(ty.clone()),
                service,
                is_cancellable: host.options.is_cancellable,
            },
        );
    }
    hosts.by_name.insert(ty, host);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `panic = "abort"` is refused at start, and the message says what to change.
    #[test]
    fn abort_on_panic_is_refused() {
        assert!(refuse_abort(false).is_ok());
        let e = refuse_abort(true).expect_err("refused");
        assert!(e.to_string().contains("remove it from the Cargo profile"));
    }
}
