//! Serves the ports `api` and `admin`.

use std::{
    net::SocketAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use millet_admin::{
    http::{Pages, PortService, ProgramPage, ProgramPages, with_console_and_pages},
    metrics::{ClientSources, Front, GatewaySources, Metric, Sources},
    service::{Admin, GrainCalls, Guard},
};
use millet_core::{BoxFuture, limits, outcomes::CallOutcomes};
use millet_ports::{
    api::{Api, PlainPost},
    listen::{Port, Signs, pulse},
    security::access::Access,
};
use millet_world::{
    Listener, World,
    config::ports::{Door, PortId},
};
use tonic::service::Routes;
use tower::Layer as _;

use super::{
    StartError, assemble::LISTENER_GRACE, console_page::ConsolePage, database::Postgres, health::Reporter,
    listeners::Listeners, parts::Assembly,
};
use crate::{adapters::caller::Counting, deploys::build::Running};

/// Calls that are under way when the port closes get their default deadline. Longer ones end as `Unknown`.
const API_GRACE: Duration = limits::DEFAULT_DEADLINE;

/// A port with its listener.
type Bound = (Port, Box<dyn Listener>);

/// The admin service, which also answers other nodes' admin services.
#[derive(Clone)]
pub(super) struct Outside {
    admin: Arc<Admin>,
    /// The calls that have come through the port `api`.
    api_calls: Arc<CallOutcomes>,
}

impl Outside {
    pub(super) fn new(&Assembly { world, security, stores, parts, .. }: &Assembly<'_>) -> Self {
        let admin = Admin::new(
            world,
            stores.node,
            &parts.directory,
            &parts.runtime,
            stores.member().cloned(),
            stores.members().to_vec(),
            security.expiry(&world.clock),
        );
        admin.set_database(stores.database.as_ref().map(Postgres::database));
        let interfaces = parts.interfaces.clone();
        admin.set_arguments_to_json(Box::new(move |ty, method, args| {
            interfaces.arguments_to_json(ty, method, args)
        }));
        Self { admin, api_calls: Arc::default() }
    }

    /// Answers probes on the admin port until the stores are open.
    pub(super) async fn while_opening<T>(
        world: &World,
        ports: &mut Listeners,
        opening: impl Future<Output = T>,
    ) -> T {
        match ports.lend(PortId::Admin) {
            Some(admin) => super::opening::answering_probes(world, admin, opening).await,
            None => opening.await,
        }
    }

    /// Adds the service `Inspect`, which other nodes' admin services call.
    pub(super) fn for_peers(&self, routes: Routes) -> Routes {
        self.admin.inspect_routes(routes)
    }

    /// Serves those of the two ports that are bound; returns where readiness is to be told.
    pub(super) fn serve(
        &self,
        node: &Assembly<'_>,
        ports: &mut Listeners,
    ) -> Result<Vec<Reporter>, StartError> {
        self.admin.set_calls(grain_calls(node, ports));
        let mut reporters = Vec::new();
        match ports.take(PortId::Api) {
            Some(bound) => {
                reporters.push(serve_api(node, bound, ports.address(PortId::Api), self.api_calls.clone())?)
            }
            None => node.api.closed.cancel(),
        }
        if let Some(bound) = ports.take(PortId::Admin) {
            reporters.extend(self.serve_admin(node, bound, ports)?);
        }
        Ok(reporters)
    }

    /// Asks the other nodes for their manifests.
    pub(super) fn running(&self) -> BoxFuture<'static, Running> {
        let admin = self.admin.clone();
        Box::pin(async move {
            match admin.other_manifests().await {
                Ok(found) => (found.manifests, found.missing),
                Err(status) => (Vec::new(), vec![status.message().into()]),
            }
        })
    }

    /// The node knows its cluster now.
    pub(super) fn joined(&self, cluster: String) {
        self.admin.joined(cluster);
    }

    fn serve_admin(
        &self,
        node: &Assembly<'_>,
        (port, listener): Bound,
        ports: &Listeners,
    ) -> Result<[Reporter; 2], StartError> {
        let world = node.world;
        let (health, service) = millet_ports::grpc::health_service();
        let signs = Arc::<Signs>::default();
        world.spawner.spawn("pulse", Box::pin(pulse(Arc::downgrade(&signs), world.clock.clone())));
        let access = Access::new(port.name(), node.security.tokens());
        let guard = Guard { level: node.config.admin_level(ports.address(PortId::Admin))?, access };
        let pages = Pages::new(signs.clone(), world.clock.clone(), sources(node, ports), guard.clone());
        let pages = pages.with_clients(client_sources(node, ports));
        let pages =
            if node.config.node.admin_permission == "metrics" { pages.with_open_metrics() } else { pages };
        let database = node.stores.database.clone();
        let pages = pages.with_others(move |out| database.iter().for_each(|database| database.show(out)));
        let outcomes = self.api_calls.clone();
        let pages = pages
            .with_others(move |out| out.calls("api", &CallOutcomes::sums(std::slice::from_ref(&outcomes))));
        let clients = node.stores.replicated().map(|stores| Arc::downgrade(stores.clients()));
        let pages = pages.with_others(move |out| {
            let clients = clients.as_ref().and_then(Weak::upgrade);
            for (store, latency) in clients.iter().flat_map(|clients| clients.latencies()) {
                out.distribution(Metric::StoreLatency, &[store], &latency);
            }
        });
        let routes = self.admin.routes(Routes::new(service)).map_err(StartError::Reflection)?;
        let serve = |routes| PortService::new(millet_admin::serving::admin(&pages.layer(), &guard, routes));
        let service = match ports.address(PortId::Admin).filter(|_| node.config.node.console) {
            Some(address) => {
                let scheme = if node.security.expiry(&world.clock).is_some() { "https" } else { "http" };
                tracing::info!("the console is at {scheme}://{address}/console/");
                let services = serve(self.admin.console_routes(routes, guard.level));
                with_console_and_pages(services, guard.clone(), program_pages(node, ports))
            }
            None => serve(routes),
        };
        let (name, stop) = (port.name(), node.stop.clone().cancelled_owned());
        node.pools.admin.spawn(
            name,
            Box::pin(millet_ports::listen::serve_service(port, service, listener, stop, LISTENER_GRACE)),
        );
        Ok([Reporter::Grpc(health), Reporter::Http(signs)])
    }
}

fn serve_api(
    &Assembly { world, config, security, parts, pools, api, .. }: &Assembly<'_>,
    (port, listener): Bound,
    address: Option<SocketAddr>,
    outcomes: Arc<CallOutcomes>,
) -> Result<Reporter, StartError> {
    let service = Api::new(
        parts.interfaces.clone(),
        Arc::new(Counting { caller: parts.caller.clone(), outcomes }),
        world.clock.clone(),
        world.entropy.clone(),
        // Then only methods that are marked for outside callers may be called.
        security.tokens().is_some() || is_outside(&config.node.api_advertise, address),
    );
    let access = Access::new(port.name(), security.tokens());
    let tokens = access.clone();
    // A stream may outlast its token.
    let service = service.ending_streams(api.closing.clone().cancelled_owned(), move |headers| {
        !tokens.bearer(headers).is_ok_and(|bearer| bearer.is_none_or(|bearer| bearer.role.calls()))
    });
    let (routes, health) = millet_ports::api::router(service.within(world.threads.memory()), true)?;
    let checked = access.layer(routes);
    let service = PlainPost::new(&config.node.api_origins).layer(checked);
    let port = port.with_age(Duration::from_millis(config.node.api_connection_age_ms));
    let api = api.clone();
    let serving = async move {
        // Signals the end also after a panic, so that a leave does not wait for ever.
        let _closed = api.closed.drop_guard();
        millet_ports::listen::serve_service(
            port,
            service,
            listener,
            api.closing.cancelled_owned(),
            API_GRACE,
        )
        .await;
    };
    pools.api.spawn("api listener", Box::pin(serving));
    Ok(Reporter::Grpc(health))
}

/// Without a token, the console calls only what its callers could call at the port `api`.
fn grain_calls(&Assembly { config, security, parts, .. }: &Assembly<'_>, ports: &Listeners) -> GrainCalls {
    let api = ports.address(PortId::Api);
    let is_api_outside = is_outside(&config.node.api_advertise, api);
    GrainCalls {
        caller: Arc::downgrade(&parts.caller),
        interfaces: parts.interfaces.clone(),
        is_secured: security.tokens().is_some() || is_api_outside,
        needs_token: api.is_none() || (!is_api_outside && is_outside("", ports.address(PortId::Admin))),
    }
}

fn program_pages(node: &Assembly<'_>, ports: &Listeners) -> ProgramPages {
    let served = |ConsolePage { name, title, files, methods }| ProgramPage { name, title, files, methods };
    ProgramPages::new(node.pages.iter().cloned().map(served).collect(), grain_calls(node, ports), node.world)
}

/// Whether other machines reach a listener, at its bound or its advertised address.
fn is_outside(advertised: &str, bound: Option<SocketAddr>) -> bool {
    let is_forwarded =
        !advertised.is_empty() && !millet_client::is_loopback(millet_ports::security::host(advertised));
    is_forwarded || bound.is_some_and(|addr| !addr.ip().is_loopback())
}

/// What metrics are read from.
fn sources(
    &Assembly { world, security, stores, transport, parts, .. }: &Assembly<'_>,
    ports: &Listeners,
) -> Sources {
    Sources {
        node: parts.info.id,
        name: parts.info.name.as_str().into(),
        runtime: Arc::downgrade(&parts.runtime),
        directory: Arc::downgrade(&parts.directory),
        transport: Arc::downgrade(transport),
        member: stores.member().map(Arc::downgrade),
        front: Front {
            ports: Door::ALL.map(|door| ports.port(door.port())).into(),
            addresses: ports.addresses(),
            refusals: security.refusals(),
            expiry: security.expiry(&world.clock),
        },
    }
}

/// What metrics tell of clients.
fn client_sources(
    &Assembly { world, security, parts, .. }: &Assembly<'_>,
    ports: &Listeners,
) -> ClientSources {
    let gateway = parts.clients.as_ref().map(|clients| GatewaySources {
        gateway: Arc::downgrade(&clients.gateway),
        buffers: clients.buffers.clone(),
        port: ports.port(PortId::Client),
        expiry: security.expiry_at(PortId::Client, &world.clock),
    });
    ClientSources { gateway, streams: parts.streams.clone() }
}
