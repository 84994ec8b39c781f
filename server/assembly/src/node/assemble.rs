//! Puts a node together, on any World: the same steps in production and in the simulator.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::FutureExt as _;
use millet_core::{BoxFuture, SessionLease, limits, model::NodeInfo};
use millet_directory::{Directory, KeeperSettings, Residents};
use millet_ports::{
    listen::{inner, serve_accepted},
    peer::{Transport, TransportConfig},
    security::Security,
};
use millet_raft_meta::AddressBook;
use millet_runtime::Runtime;
use millet_world::{
    Placed, World,
    config::{Config, SecuritySettings, ports::PortId},
};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use super::{
    Node, Outside, Plan, StartError,
    database::{Checked, Postgres},
    files, health,
    listeners::Listeners,
    parts::{ApiListener, Assembly, Parts, advertised},
    plan::PortPools,
    rebalance, reload, reminders,
    stores::{MakeLink, Memory, Replicated, Stores},
    trim,
};
use crate::{
    adapters::{
        identity::DirectoryIdentity,
        keeper,
        launcher::{Launcher, Reports},
    },
    deploys::start::StartCheck,
};

/// Open streams have this long to end when a listener stops.
pub(super) const LISTENER_GRACE: Duration = Duration::from_millis(500);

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
    let Plan { mut hosting, memory, in_memory, launcher, pools } = plan;
    hosting.run_checks(world.clock.wall_ms())?;
    #[cfg(feature = "tls")]
    {
        // Made before the network is wrapped for peers. It comes first, so that a program's own replaces it.
        let https = millet_ports::security::https::Https::new(&world);
        hosting.steps.insert(0, Box::new(|runtime| runtime.resource(https)));
    }
    let mut polled =
        hosting.files.drain(..).map(|file| file.open(&*world.disk)).collect::<Result<Vec<_>, _>>()?;
    let pages = std::mem::take(&mut hosting.pages);
    let (file_statuses, turn_limit) = (hosting.file_statuses.clone(), hosting.turn_limit);
    // A session in memory ends with the process.
    let launcher = launcher.filter(|_| !in_memory);
    let Opened { world, security, mut ports, stores } = match in_memory {
        true => Opened::in_memory(world, &config, memory).await?,
        false => Opened::replicated(world, &config).await?,
    };
    let stop = CancellationToken::new();
    let (leaving, api) = (stop.child_token(), ApiListener::default());
    let (addresses, client_address) = (ports.addresses(), ports.address(PortId::Client));
    let webtransport_address = ports.webtransport.as_ref().map(|(_, address)| *address);
    let transport = Transport::new(world.clone(), TransportConfig::new(stores.node, world.threads.cores()));
    let parts = Parts::build(&world, &config, &security, hosting, &stores, &transport, addresses)?;
    if let Some(rules) = parts.clients.as_ref().and_then(|clients| clients.rules_file(&config.node)) {
        polled.push(rules.open(&*world.disk)?);
    }

    let warns = pools.is_some() && !in_memory;
    let assembly = Assembly {
        world: &world,
        config: &config,
        security: &security,
        stores: &stores,
        transport: &transport,
        parts: &parts,
        pools: &pools.unwrap_or_else(|| PortPools { api: world.io.clone(), admin: world.io.clone() }),
        pages: &pages,
        api: &api,
        stop: &stop,
    };
    let outside = serve(&assembly, &mut ports, leaving.clone())?;
    let check = start_check(&assembly, outside.clone(), warns);
    let (settings_files, settings) = reload::start(&assembly, turn_limit);
    polled.extend(settings_files);
    #[cfg(feature = "cluster")]
    let (network, restart) = (super::network::Network::of(&assembly), super::restart::Restart::of(&assembly));
    security.keep_up(&world, stop.clone());
    parts.start_store_tasks(&world, &stores, &stop);

    let finish = Finish {
        #[cfg(feature = "cluster")]
        network,
        #[cfg(feature = "cluster")]
        restart,
        check,
        stop: stop.clone(),
        world: world.clone(),
        ttl: config.ttl(),
        directory: parts.directory.clone(),
        residents: parts.residents,
        runtime: Arc::downgrade(&parts.runtime),
        transport: transport.clone(),
        info: parts.info,
        launcher: launcher.clone().map(|launcher| (launcher, stores.members().to_vec())),
        security: config.security.clone(),
        outside,
        database: stores.database.clone(),
    };
    finish.after_joining(&stores, &config, stop.clone()).await?;
    reminders::start(&world, &parts.directory, &parts.runtime, leaving.clone());
    rebalance::start(&world, settings.clone(), &parts.directory, &parts.runtime, leaving.clone());
    files::keep_up(&world, polled, file_statuses, stop.clone());
    trim::start(&world, leaving.clone());
    tracing::info!(node = %stores.node, peer = ?addresses.peer, api = ?addresses.api, client = ?client_address, "node started");
    Ok(Node {
        config,
        settings,
        world,
        addresses,
        directory: parts.directory,
        runtime: parts.runtime,
        transport,
        stores,
        caller: parts.caller,
        json: parts.json,
        api,
        clients: parts.clients,
        client_address,
        webtransport_address,
        verdict: parts.verdict,
        stop,
        leaving,
        launcher,
        threads: Vec::new(),
    })
}

/// The first steps, in which a node in memory differs from one with a data directory.
struct Opened {
    /// Dials other nodes with this node's certificate, at their current addresses.
    world: World,
    security: Security,
    ports: Listeners,
    stores: Stores,
}

impl Opened {
    async fn in_memory(world: World, config: &Config, memory: Option<Memory>) -> Result<Self, StartError> {
        config.check_in_memory()?;
        if !config.node.state_store.is_empty() {
            let why = "a node in memory cannot use a database, because its fencing tokens begin again at each start; \
                       remove `in_memory()`, or leave this setting empty";
            return Err(StartError::Database(why.into()));
        }
        let security = Security::default().with_clients(&world, config)?;
        let ports = Listeners::bind(&world, &security, &config.node, true).await?;
        let world = dialing_peers(world, &security, AddressBook::default());
        Ok(Self { stores: Stores::in_memory(&world, config, memory), world, security, ports })
    }

    async fn replicated(world: World, config: &Config) -> Result<Self, StartError> {
        config.check()?;
        let security = Security::open(&world, config)?;
        let database = Checked::new(&world, config).await?;
        let mut ports = Listeners::bind(&world, &security, &config.node, false).await?;
        let bound = ports.address(PortId::Peer);
        let book = AddressBook::new(config.reached_at(bound)?, &config.node.members);
        let world = dialing_peers(world, &security, book);
        let own = advertised(&config.node.peer_advertise, bound);
        let opening = Box::pin(Replicated::open(&world, config, &own, database));
        let stores = Outside::while_opening(&world, &mut ports, opening).await?;
        Ok(Self { stores, world, security, ports })
    }
}

fn dialing_peers(world: World, security: &Security, book: AddressBook) -> World {
    World { net: Arc::new(Placed::new(security.net_at(PortId::Peer, &world), book)), ..world }
}

/// Serves every port that is bound, and reports readiness on them.
fn serve(
    node: &Assembly<'_>,
    ports: &mut Listeners,
    leaving: CancellationToken,
) -> Result<Outside, StartError> {
    let &Assembly { world, stores, transport, parts, stop, .. } = node;
    let outside = Outside::new(node);
    if let Some((port, listener)) = ports.take(PortId::Peer) {
        let routes = Routes::new(transport.service());
        #[cfg(feature = "cluster")]
        let routes = routes.add_service(transport.prober().service());
        let routes = stores.serve(outside.for_peers(routes));
        // The transport takes the lanes to the grains' threads. The rest runs where no turn can delay it.
        let rest = transport.listen(listener, &port, stop.clone());
        let (name, stop) = (port.name(), stop.clone().cancelled_owned());
        world.io.spawn(name, Box::pin(serve_accepted(port, inner(routes), rest, stop, LISTENER_GRACE)));
    }
    let reporters = outside.serve(node, ports)?;
    if let Some((clients, (port, listener))) = parts.clients.as_ref().zip(ports.take(PortId::Client)) {
        #[cfg(feature = "webtransport")]
        if let Some((socket, _)) = ports.webtransport.take() {
            let options = millet_ports::webtransport::Options {
                gateway: clients.gateway.clone(),
                port: port.clone(),
                tls: node.security.client_tls(),
                url: node.config.node.client_webtransport_advertise.clone(),
                heartbeat: Duration::from_millis(node.config.node.client_heartbeat_ms),
                closing: clients.closing.clone(),
            };
            millet_ports::webtransport::serve(world, socket, options)
                .map_err(|source| StartError::System { what: "WebTransport", source })?;
        }
        clients.serve(world, port, listener);
    }
    let reporting = health::report(parts.health(stores), world.clock.clone(), reporters, leaving);
    world.io.spawn("health", Box::pin(reporting));
    Ok(outside)
}

fn start_check(
    &Assembly { world, stores, parts, transport, .. }: &Assembly<'_>,
    outside: Outside,
    warns: bool,
) -> StartCheck {
    StartCheck {
        build: parts.build.clone(),
        node: stores.node,
        hosted: parts.info.types.iter().map(|own| own.ty.clone()).collect(),
        clock: world.clock.clone(),
        directory: parts.directory.clone(),
        transport: transport.clone(),
        runtime: Arc::downgrade(&parts.runtime),
        store: parts.named.default.clone(),
        stores: millet_system_grains::data::stores(&parts.runtime.detached()),
        running: Box::new(move || outside.running()),
        warns,
        verdict: parts.verdict.clone(),
    }
}

/// The last steps, once the cluster is known.
struct Finish {
    check: StartCheck,
    stop: CancellationToken,
    world: World,
    ttl: Duration,
    directory: Arc<Directory>,
    residents: Arc<dyn Residents>,
    runtime: Weak<Runtime>,
    transport: Arc<Transport>,
    info: NodeInfo,
    /// With the metadata members.
    launcher: Option<(Arc<Launcher>, Vec<String>)>,
    /// For the launcher, which dials members in this node's place.
    security: SecuritySettings,
    outside: Outside,
    database: Option<Postgres>,
    #[cfg(feature = "cluster")]
    network: Option<super::network::Network>,
    #[cfg(feature = "cluster")]
    restart: Option<super::restart::Restart>,
}

impl Finish {
    /// Finishes now if the node knows its cluster, else in a task that waits for the cluster.
    async fn after_joining(
        self,
        stores: &Stores,
        config: &Config,
        stop: CancellationToken,
    ) -> Result<(), StartError> {
        let World { io, fatal, .. } = self.world.clone();
        let joining = stores.join(&self.world, config);
        let finishing = async move { joining.await.and_then(|(cluster, link)| self.go(cluster, link)) };
        if stores.replicated().is_none_or(|replicated| replicated.knows_its_cluster(config)) {
            return finishing.await;
        }
        let waiting = async move {
            if let Some(Err(e)) = stop.run_until_cancelled(finishing).await {
                fatal(e.to_string());
            }
        };
        io.spawn("joining the cluster", Box::pin(waiting));
        Ok(())
    }

    fn go(self, cluster: String, link: MakeLink) -> Result<(), StartError> {
        let own = &self.info.peer_addr;
        // If the only member dies with the node, the launcher would wait for it in vain, and delay the restart.
        let launcher = self.launcher.filter(|(_, members)| members.iter().any(|member| member != own));
        let reports =
            launcher.map(|(l, members)| Reports::new(l, cluster.clone(), &members, own, &self.security));
        let begins = move |session: &SessionLease| {
            reports.iter().for_each(|reports| reports.begins(session));
            #[cfg(feature = "cluster")]
            self.restart.iter().for_each(|restart| restart.begins(session.id()));
        };
        self.database.iter().for_each(|database| database.joined(&cluster));
        self.outside.joined(cluster.clone());
        #[cfg(feature = "cluster")]
        if let Some(network) = self.network {
            let watching = self.stop.clone().run_until_cancelled_owned(network.watch(cluster.clone()));
            self.world.io.spawn("network", Box::pin(watching.map(drop)));
        }
        let identity = Arc::new(DirectoryIdentity(Arc::downgrade(&self.directory)));
        self.transport.attach(cluster, identity, Arc::downgrade(&self.residents));
        self.directory.start_with_watch_on(&*self.world.io);
        let settings = KeeperSettings { ttl: self.ttl };
        let (fatal, runtime) = (self.world.fatal.clone(), self.runtime);
        let fatal =
            Arc::new(move |why: String| fatal(why + &keeper::suspects(&runtime, limits::WATCHDOG / 2)));
        let World { spawner, fatal: end, .. } = self.world.clone();
        let world = World { fatal, ..self.world };
        let open_session = move || {
            keeper::start(&world, &self.directory, self.info, settings, link, begins)
                .map_err(|source| StartError::System { what: "the keeper's thread", source })
        };
        let check = self.check;
        let later = if check.is_strict() { Some(open_session) } else { open_session().map(|()| None)? };
        let checking = async move {
            if let Some(open_session) = later {
                if !check.before_session().await {
                    return;
                }
                open_session().unwrap_or_else(|error| end(error.to_string()));
            }
            check.with_session().await;
        };
        // On the grains' threads, because it runs users' code.
        spawner.spawn("start check", Box::pin(self.stop.run_until_cancelled_owned(checking).map(drop)));
        Ok(())
    }
}
