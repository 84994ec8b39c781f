//! The parts of a node that its ports are served from.

use std::{net::SocketAddr, sync::Arc};

use futures::FutureExt as _;
use millet_core::{BoxFuture, Caller, GrainType, model::NodeInfo, weight, zone};
use millet_directory::{Deps, Directory, DirectoryConfig, Owners, Residents, TypeConfig};
use millet_edge::{budget::Budget, view::draft::Drafts};
use millet_ports::{api::Interfaces, listen::Addresses, peer::Transport, security::Security};
use millet_runtime::{
    Runtime, RuntimeBuilder, RuntimeDeps,
    commit::sweeps::{Report, Sweeper},
    declared::ManifestJson,
};
use millet_world::{World, config::Config, file_status::AwaitingRestart};
use tokio_util::sync::CancellationToken;

use super::{
    StartError,
    clients::{self, Clients},
    health,
    hosting::Hosting,
    named_stores::{DEFAULT, NamedStores},
    offers::Selectors,
    stores::Stores,
};
use crate::{
    adapters::{caller::NodeCaller, json::JsonCaller},
    deploys::{build::Build, start::Verdict},
};

/// The listener for callers outside: it closes before the node's session does, and calls that are under
/// way may end.
#[derive(Clone, Default)]
pub(super) struct ApiListener {
    pub(super) closing: CancellationToken,
    pub(super) closed: CancellationToken,
}

impl ApiListener {
    /// Takes no more calls, and waits for those under way.
    pub(super) async fn close(&self) {
        self.closing.cancel();
        self.closed.cancelled().await;
    }
}

/// A node whose ports are not served yet.
pub(super) struct Assembly<'a> {
    pub(super) world: &'a World,
    pub(super) config: &'a Config,
    pub(super) security: &'a Security,
    pub(super) stores: &'a Stores,
    pub(super) transport: &'a Arc<Transport>,
    pub(super) parts: &'a Parts,
    pub(super) pools: &'a super::plan::PortPools,
    #[cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "only the admin port serves them"))]
    pub(super) pages: &'a [super::console_page::ConsolePage],
    pub(super) api: &'a ApiListener,
    pub(super) stop: &'a CancellationToken,
}

/// What runs grains and finds them.
pub(super) struct Parts {
    pub(super) directory: Arc<Directory>,
    pub(super) runtime: Arc<Runtime>,
    /// The runtime, behind the gateway if there is one (E26).
    pub(super) residents: Arc<dyn Residents>,
    pub(super) clients: Option<Clients>,
    pub(super) streams: Arc<Budget>,
    pub(super) caller: Arc<dyn Caller>,
    pub(super) interfaces: Arc<Interfaces>,
    pub(super) json: JsonCaller,
    pub(super) info: NodeInfo,
    pub(super) build: Arc<Build>,
    pub(super) verdict: Verdict,
    pub(super) named: NamedStores,
    pub(super) selectors: Selectors,
}

impl Parts {
    pub(super) fn build(
        world: &World,
        config: &Config,
        security: &Security,
        mut hosting: Hosting,
        stores: &Stores,
        transport: &Arc<Transport>,
        bound: Addresses,
    ) -> Result<Self, StartError> {
        let deps = RuntimeDeps {
            clock: world.clock.clone(),
            spawner: world.spawner.clone(),
            entropy: world.entropy.clone(),
        };
        let builder = RuntimeBuilder::new(deps).store(DEFAULT, stores.store.clone());
        let builder = builder.resource(millet_system_grains::tasks::operate::TaskCounts::default());
        let (interfaces, streams) = (Arc::new(hosting.interfaces()?), clients::budget(&config.node));
        let mut routes = config.node.is_gateway().then(|| hosting.routes(&interfaces)).transpose()?;
        let (called, views) = (hosting.known(), hosting.views(&interfaces)?);
        let (terms, shard_hooks) = (hosting.terms(), std::mem::take(&mut hosting.shard_hooks));
        let middleware = std::mem::take(&mut hosting.middleware);
        let modules = std::mem::take(&mut hosting.module_selectors);
        let builder = builder.resource(AwaitingRestart::default());
        let builder = hosting.install(builder, &config.node, &world.threads, world.spawner.clone(), &streams);
        #[cfg(feature = "cluster")]
        let builder =
            if builder.types().is_empty() { builder } else { millet_system_grains::jobs::install(builder) };
        let (builder, named) = NamedStores::wrap(millet_system_grains::indexes::install(builder), stores)?;
        let types = builder.types().into_iter().map(|(decl, placement)| TypeConfig { decl, placement });
        let types: Vec<_> = types.collect();
        let sweeps = (!types.is_empty()).then(millet_runtime::commit::sweeps::declaration);
        // Other nodes take a node that declares anything for a host.
        let weight = u32::try_from(config.node.weight)
            .ok()
            .filter(|_| !types.is_empty())
            .and_then(weight::declaration);
        let zone = config.node.zone_name();
        let own_zone = zone.as_deref().filter(|_| !types.is_empty()).and_then(zone::declaration);
        let offers = builder.offers().into_iter().chain(sweeps).chain(weight).chain(own_zone);
        let name = &config.node.name;
        let info = NodeInfo {
            id: stores.node,
            name: if name.is_empty() { stores.node.to_string() } else { name.clone() },
            peer_addr: advertised(&config.node.peer_advertise, bound.peer),
            api_addr: advertised(&config.node.api_advertise, bound.api),
            types: types.iter().map(|t| t.decl.clone()).chain(offers).collect(),
        };
        let selectors = Selectors::new(modules, &builder, &info);
        let directory = Directory::knowing(
            Deps {
                meta: stores.meta.clone(),
                peers: transport.clone(),
                shard_store: named.all.clone(),
                clock: world.clock.clone(),
                spawner: world.spawner.clone(),
                entropy: world.entropy.clone(),
            },
            DirectoryConfig { node: stores.node, types },
            [called, builder.known()].concat(),
        );
        zone.iter().for_each(|zone| directory.set_zone(zone));
        let owners: Arc<dyn Owners> = directory.clone();
        let node_caller = Arc::new(NodeCaller::new(owners.clone(), world.clock.clone()));
        let caller: Arc<dyn Caller> = node_caller.clone();
        let (clock, entropy) = (world.clock.clone(), world.entropy.clone());
        let json = JsonCaller(millet_ports::api::JsonCaller::new(
            interfaces.clone(),
            caller.clone(),
            clock,
            entropy,
        ));
        let builder = builder.resource(json.clone()).resource(Report::default()).resource(Drafts::default());
        let (build, verdict) = (Arc::new(Build::new(terms, &builder)), Verdict::default());
        let described = build.clone();
        let runtime =
            builder.resource(ManifestJson(Box::new(move || described.manifest_json()))).build(owners)?;
        node_caller.take_deadlines_from(&runtime);
        if !views.is_empty() {
            let (clock, entropy, spawner) =
                (world.clock.clone(), world.entropy.clone(), world.spawner.clone());
            let budget = clients::budget(&config.node);
            let drafts = runtime.resource().expect("the builder was given it");
            let deps = millet_system_grains::views::Deps {
                owners: directory.clone(),
                clock,
                entropy,
                spawner,
                budget,
            };
            runtime.commits().set_viewer(millet_system_grains::views::viewer_with_parts(deps, drafts, views));
        }
        if let Some(routes) = &mut routes {
            middleware.into_iter().for_each(|add| add(routes, runtime.grains()));
        }
        let clients =
            routes.map(|routes| Clients::new(world, &config.node, security, &directory, &streams, routes));
        let residents: Arc<dyn Residents> = match &clients {
            Some(clients) => clients.gateway.in_front_of(runtime.clone()),
            None => runtime.clone(),
        };
        for (name, hook) in shard_hooks {
            let ty = GrainType::of_service(name).expect("the runtime has accepted the name");
            directory.listen_to_shards(ty, hook(Arc::downgrade(&runtime)));
        }
        directory.attach(residents.clone());
        Ok(Self {
            directory,
            runtime,
            residents,
            clients,
            streams,
            caller,
            interfaces,
            json,
            info,
            build,
            verdict,
            named,
            selectors,
        })
    }

    /// Starts the tasks that the stores need. They run on the grains' threads, because they call users' code.
    pub(super) fn start_store_tasks(&self, world: &World, stores: &Stores, stop: &CancellationToken) {
        let spawn = |name, task: BoxFuture<'static, ()>| {
            world.spawner.spawn(name, Box::pin(stop.clone().run_until_cancelled_owned(task).map(drop)));
        };
        for store in &self.named.lazy {
            spawn("shard floors", Box::pin(store.clone().keep_raising()));
        }
        let sweeper = Sweeper {
            node: self.runtime.commits().clone(),
            directory: self.directory.clone(),
            clock: world.clock.clone(),
            report: self.runtime.resource().unwrap_or_default(),
        };
        spawn("inbox sweeps", sweeper.run());
        if let Some(database) = &stores.database {
            spawn("database", database.follow(&self.directory, &self.runtime, self.named.default.clone()));
        }
    }

    /// What readiness depends on.
    pub(super) fn health(&self, stores: &Stores) -> health::Conditions {
        health::Conditions {
            directory: Arc::downgrade(&self.directory),
            member: stores.member().map(Arc::downgrade),
            database: stores.database.clone(),
            verdict: self.verdict.clone(),
        }
    }
}

/// The address that others dial: the setting, or else the bound address.
pub(super) fn advertised(setting: &str, bound: Option<SocketAddr>) -> String {
    if setting.is_empty() { bound.map_or_else(String::new, |a| a.to_string()) } else { setting.to_owned() }
}
