//! Puts a node together, on any World: the same steps in production and in the simulator.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use millet_core::{BoxFuture, Caller, SessionLease, limits, model::NodeInfo};
use millet_directory::{Deps, Directory, DirectoryConfig, KeeperSettings, Owners, Residents, TypeConfig};
use millet_edge::budget::Budget;
use millet_gateway::{Api, Interfaces};
use millet_raft_meta::AddressBook;
use millet_runtime::{Runtime, RuntimeBuilder, RuntimeDeps};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tower::Layer as _;

use super::{
    Node, Plan, StartError,
    clients::{self, Clients},
    health,
    hosting::Hosting,
    listeners::Listeners,
    plane::{MakeLink, Plane},
    reminders,
};
use crate::{
    adapters::{
        access::{Access, Checked},
        admin::{Admin, Guard},
        caller::NodeCaller,
        http::Pages,
        identity::DirectoryIdentity,
        json::JsonCaller,
        keeper,
        launcher::{Launcher, Reports},
        listen::{self, Port},
        peer::{Transport, TransportConfig},
        shard_stores::ShardStores,
    },
    config::{Config, SecuritySettings},
    metrics::{ClientSources, Front, GatewaySources, Sources},
    ports::{Door, PortId},
    security::{self, Security},
    world::{Listener, Placed, World},
};

/// Open streams have this long to end when a listener stops.
const LISTENER_GRACE: Duration = Duration::from_millis(500);

/// Starts every part of a node. Runs on the runtime behind the world's `io`. A fresh member of a cluster
/// that is not made yet serves, and goes on by itself once it is.
///
/// Cancel safety: dropping the future leaves parts running; it is not meant to be dropped.
pub fn assemble(world: World, config: Config, plan: Plan) -> BoxFuture<'static, Result<Node, StartError>> {
    // Boxed here: an `async fn` is compiled once more by every program that awaits it, and this one is a whole node.
    Box::pin(assembled(world, config, plan))
}

async fn assembled(world: World, config: Config, plan: Plan) -> Result<Node, StartError> {
    if cfg!(panic = "abort") {
        return Err(StartError::PanicAbort);
    }
    let Plan { hosting, memory, in_memory, launcher } = plan;
    if in_memory { config.check_in_memory() } else { config.check() }?;
    let stop = CancellationToken::new();
    let (leaving, api) = (stop.child_token(), ApiListener::default());
    // What is in memory ends with the process.
    let launcher = launcher.filter(|_| !in_memory);
    let security = match in_memory {
        true => Security::default().with_clients(&world, &config)?,
        false => Security::open(&world, &config)?,
    };
    let mut ports = Listeners::bind(&world, &security, &config.node, in_memory).await?;
    let (addresses, client_address) = (ports.addresses(), ports.address(PortId::Client));
    // From here on whoever dials a node does it as this node, and finds it where it is now.
    let book = match in_memory {
        true => AddressBook::default(),
        false => AddressBook::new(config.reached_at(addresses.peer)?, &config.node.members),
    };
    let net = Placed::new(security.net_at(PortId::Peer, &world), book);
    let world = World { net: Arc::new(net), ..world };
    let own = advertised(&config.node.peer_advertise, addresses.peer);
    let plane = Plane::open(&world, &config, in_memory.then_some(memory), &own).await?;
    let transport = Transport::new(world.clone(), TransportConfig::new(plane.node, world.threads.cores()));
    let outside = advertised(&config.node.api_advertise, addresses.api);
    let parts = Parts::build(&world, &config, &security, hosting, &plane, &transport, (own, outside))?;

    let mut health = Vec::new();
    let admin = Admin::new(
        &world,
        plane.node,
        &parts.directory,
        &parts.runtime,
        plane.member().cloned(),
        plane.members().to_vec(),
        security.expiry(&world.clock),
    );
    if let Some((port, listener)) = ports.take(PortId::Peer) {
        let routes = plane.serve(admin.inspect_routes(Routes::new(transport.service())));
        serve_peers(&world, port, routes, &transport, listener, &stop);
    }
    if let Some((port, listener)) = ports.take(PortId::Api) {
        let service = Api::new(
            parts.interfaces.clone(),
            parts.caller.clone(),
            world.clock.clone(),
            world.entropy.clone(),
            // Who can reach the API may then call what is meant for them, and nothing else.
            security.tokens().is_some() || is_outside(&config.node.api_advertise, addresses.api),
        );
        let service = service.within(world.threads.memory());
        let (routes, reporter) = millet_gateway::router(service, true)?;
        health.push(health::Reporter::Grpc(reporter));
        let access = Access::new(port.name(), security.tokens());
        let service = access.layer(routes);
        let port = port.with_age(Duration::from_millis(config.node.api_connection_age_ms));
        world.io.spawn("api listener", Box::pin(api.clone().serve(port, service, listener)));
    } else {
        api.closed.cancel();
    }
    if let Some((port, listener)) = ports.take(PortId::Admin) {
        let (reporter, service) = millet_gateway::health_service();
        health.push(health::Reporter::Grpc(reporter));
        let signs = Arc::<health::Signs>::default();
        health.push(health::Reporter::Http(signs.clone()));
        world.spawner.spawn("pulse", Box::pin(health::pulse(Arc::downgrade(&signs), world.clock.clone())));
        let access = Access::new(port.name(), security.tokens());
        let sources = parts.sources(&plane, &transport, front(&world, &ports, &security));
        let clients = parts.client_sources(&world, &ports, &security);
        let guard = Guard { level: config.admin_level(addresses.admin)?, access };
        let pages = Pages::new(signs, world.clock.clone(), sources, guard.clone()).with_clients(clients);
        let routes = admin.routes(Routes::new(service)).map_err(StartError::Reflection)?;
        let service = listen::admin(&pages.layer(), &guard, routes);
        let (name, stop) = (port.name(), stop.clone().cancelled_owned());
        let serving = listen::serve_service(port, service, listener, stop, LISTENER_GRACE);
        world.io.spawn(name, Box::pin(serving));
    }
    if let Some((clients, (port, listener))) = parts.clients.as_ref().zip(ports.take(PortId::Client)) {
        clients.serve(&world, port, listener);
    }
    let watching = health::report(parts.health(&plane), world.clock.clone(), health, leaving.clone());
    world.io.spawn("health", Box::pin(watching));

    security.keep_up(&world, stop.clone());

    let joining = plane.join(&world, &config);
    let finish = Finish {
        world: world.clone(),
        ttl: config.ttl(),
        directory: parts.directory.clone(),
        residents: parts.residents,
        transport: transport.clone(),
        info: parts.info,
        launcher: launcher.clone().map(|launcher| (launcher, plane.members().to_vec())),
        papers: config.security.clone(),
        admin,
    };
    let known = plane.member().is_none_or(|m| m.membership().is_some()) || config.is_alone();
    if in_memory || known && plane.member().is_some() {
        let (cluster, link) = joining.await?;
        finish.go(cluster, link)?;
    } else {
        let (stopped, fatal) = (stop.clone(), world.fatal.clone());
        world.io.spawn(
            "joining the cluster",
            Box::pin(async move {
                let joined = tokio::select! {
                    joined = joining => joined,
                    () = stopped.cancelled() => return,
                };
                if let Err(e) = joined.and_then(|(cluster, link)| finish.go(cluster, link)) {
                    fatal(e.to_string());
                }
            }),
        );
    }
    reminders::start(&world, &parts.directory, &parts.runtime, leaving.clone());
    tracing::info!(node = %plane.node, peer = ?addresses.peer, api = ?addresses.api, client = ?client_address, "node started");
    Ok(Node {
        config,
        world,
        addresses,
        directory: parts.directory,
        runtime: parts.runtime,
        transport,
        plane,
        caller: parts.caller,
        json: parts.json,
        api,
        clients: parts.clients,
        client_address,
        stop,
        leaving,
        launcher,
        threads: Vec::new(),
    })
}

/// The listener for callers outside: it closes before the node's session does, and calls that are under
/// way may end.
#[derive(Clone, Default)]
pub(super) struct ApiListener {
    closing: CancellationToken,
    closed: CancellationToken,
}

/// Calls under way when the door closes have this long, wherever their grains are: as long as a call may
/// take unless its caller says otherwise. Longer ones are `Unknown` to their callers.
const API_GRACE: Duration = limits::DEFAULT_DEADLINE;

impl ApiListener {
    async fn serve(self, port: Port, service: Checked<Routes>, listener: Box<dyn Listener>) {
        // Also if serving panics: whoever waits for the door must not wait for ever.
        let _closed = self.closed.drop_guard();
        listen::serve_service(port, service, listener, self.closing.cancelled_owned(), API_GRACE).await;
    }

    /// Takes no more calls, and waits for those under way.
    pub(super) async fn close(&self) {
        self.closing.cancel();
        self.closed.cancelled().await;
    }
}

/// What runs grains and finds them.
struct Parts {
    directory: Arc<Directory>,
    runtime: Arc<Runtime>,
    /// The runtime, behind the gateway if there is one (E26).
    residents: Arc<dyn Residents>,
    clients: Option<Clients>,
    streams: Arc<Budget>,
    caller: Arc<dyn Caller>,
    interfaces: Arc<Interfaces>,
    json: JsonCaller,
    info: NodeInfo,
}

impl Parts {
    fn build(
        world: &World,
        config: &Config,
        security: &Security,
        hosting: Hosting,
        plane: &Plane,
        transport: &Arc<Transport>,
        (peer_addr, api_addr): (String, String),
    ) -> Result<Self, StartError> {
        let deps = RuntimeDeps {
            clock: world.clock.clone(),
            spawner: world.spawner.clone(),
            entropy: world.entropy.clone(),
        };
        let builder = RuntimeBuilder::new(deps).store("default", plane.store.clone());
        let (interfaces, streams) = (Arc::new(hosting.interfaces()?), clients::budget(&config.node));
        let routes = config.node.is_gateway().then(|| hosting.routes(&interfaces)).transpose()?;
        let builder = hosting.install(builder, &config.node, &streams);
        let stores = builder.stores().into_iter().map(|(_, store)| store);
        let types = builder.types().into_iter().map(|(decl, placement)| TypeConfig { decl, placement });
        let types: Vec<_> = types.collect();
        let name = &config.node.name;
        let info = NodeInfo {
            id: plane.node,
            name: if name.is_empty() { plane.node.to_string() } else { name.clone() },
            peer_addr,
            api_addr,
            types: types.iter().map(|t| t.decl.clone()).collect(),
        };
        let directory = Directory::new(
            Deps {
                meta: plane.meta.clone(),
                peers: transport.clone(),
                shard_store: Arc::new(ShardStores::new(plane.store.clone(), stores)),
                clock: world.clock.clone(),
                spawner: world.spawner.clone(),
                entropy: world.entropy.clone(),
            },
            DirectoryConfig { node: plane.node, types },
        );
        let owners: Arc<dyn Owners> = directory.clone();
        let caller: Arc<dyn Caller> = Arc::new(NodeCaller::new(owners.clone(), world.clock.clone()));
        let (clock, entropy) = (world.clock.clone(), world.entropy.clone());
        let json =
            JsonCaller(millet_gateway::JsonCaller::new(interfaces.clone(), caller.clone(), clock, entropy));
        let runtime = builder.resource(json.clone()).build(owners)?;
        let clients =
            routes.map(|routes| Clients::new(world, &config.node, security, &directory, &streams, routes));
        let residents: Arc<dyn Residents> = match &clients {
            Some(clients) => clients.gateway.in_front_of(runtime.clone()),
            None => runtime.clone(),
        };
        directory.attach(residents.clone());
        Ok(Self { directory, runtime, residents, clients, streams, caller, interfaces, json, info })
    }
}

impl Parts {
    /// What readiness depends on.
    fn health(&self, plane: &Plane) -> health::Organs {
        health::Organs {
            directory: Arc::downgrade(&self.directory),
            member: plane.member().map(Arc::downgrade),
        }
    }

    /// What metrics tell of clients.
    fn client_sources(&self, world: &World, ports: &Listeners, security: &Security) -> ClientSources {
        let gateway = self.clients.as_ref().map(|clients| GatewaySources {
            gateway: Arc::downgrade(&clients.gateway),
            buffers: clients.buffers.clone(),
            port: ports.port(PortId::Client),
            expiry: security.expiry_at(PortId::Client, &world.clock),
        });
        ClientSources { gateway, streams: self.streams.clone() }
    }

    /// What metrics are read from.
    fn sources(&self, plane: &Plane, transport: &Arc<Transport>, front: Front) -> Sources {
        Sources {
            node: self.info.id,
            name: self.info.name.as_str().into(),
            runtime: Arc::downgrade(&self.runtime),
            directory: Arc::downgrade(&self.directory),
            transport: Arc::downgrade(transport),
            member: plane.member().map(Arc::downgrade),
            front,
        }
    }
}

/// What metrics tell of the ports that every node may have.
fn front(world: &World, ports: &Listeners, security: &Security) -> Front {
    Front {
        ports: Door::ALL.map(|door| ports.port(door.port())).into(),
        addresses: ports.addresses(),
        refusals: security.refusals(),
        expiry: security.expiry(&world.clock),
    }
}

/// The last steps, once the cluster is known.
struct Finish {
    world: World,
    ttl: Duration,
    directory: Arc<Directory>,
    residents: Arc<dyn Residents>,
    transport: Arc<Transport>,
    info: NodeInfo,
    /// With the metadata members.
    launcher: Option<(Arc<Launcher>, Vec<String>)>,
    /// For the launcher, which dials members in this node's place.
    papers: SecuritySettings,
    admin: Arc<Admin>,
}

impl Finish {
    fn go(self, cluster: String, link: MakeLink) -> Result<(), StartError> {
        let own = &self.info.peer_addr;
        let reports =
            self.launcher.map(|(l, members)| Reports::new(l, cluster.clone(), &members, own, &self.papers));
        let begins = move |session: &SessionLease| reports.iter().for_each(|r| r.begins(session));
        self.admin.joined(cluster.clone());
        let identity = Arc::new(DirectoryIdentity(Arc::downgrade(&self.directory)));
        self.transport.attach(cluster, identity, Arc::downgrade(&self.residents));
        self.directory.start();
        let settings = KeeperSettings { ttl: self.ttl };
        keeper::start(&self.world, &self.directory, self.info, settings, link, begins)
            .map_err(|source| StartError::System { what: "the keeper's thread", source })
    }
}

/// What others dial: what the settings say, else what was bound.
fn advertised(setting: &str, bound: Option<SocketAddr>) -> String {
    if setting.is_empty() { bound.map_or_else(String::new, |a| a.to_string()) } else { setting.to_owned() }
}

/// Whether other machines reach a listener: by its own address, or by way of what forwards to the advertised one.
fn is_outside(advertised: &str, bound: Option<SocketAddr>) -> bool {
    let is_forwarded = !advertised.is_empty() && !millet_client::is_loopback(security::host(advertised));
    is_forwarded || bound.is_some_and(|addr| !addr.ip().is_loopback())
}

/// Serves other nodes: their calls where the turns run, everything else where no turn can hold it up.
fn serve_peers(
    world: &World,
    port: Port,
    routes: Routes,
    transport: &Arc<Transport>,
    listener: Box<dyn Listener>,
    stop: &CancellationToken,
) {
    let others = transport.listen(listener, &port, stop.clone());
    let (name, stop) = (port.name(), stop.clone().cancelled_owned());
    let serving = listen::serve_accepted(port, listen::inner(routes), others, stop, LISTENER_GRACE);
    world.io.spawn(name, Box::pin(serving));
}
