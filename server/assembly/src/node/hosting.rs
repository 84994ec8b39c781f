//! Which grains a node hosts, Millet's own among them, and which interfaces it offers to callers and clients.

use std::{
    any::TypeId,
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use millet_core::{
    AppError, ClientMark, ErrorKind, GrainType, MethodId, Service, ServiceInfo, limits,
    marks::{Audience, Marks},
    service::Aliases,
    world::{Spawner, Threads},
};
use millet_directory::Known;
use millet_edge::{
    budget::Budget,
    routes::{Codec, Routes},
};
use millet_ports::api::{InterfaceError, Interfaces, JsonMethod, KeyOf};
use millet_runtime::{Grains, Limits, Routed, RuntimeBuilder, Site};
use millet_world::{config::NodeSettings, file_status::FileStatuses};

use super::{StartError, console_page::ConsolePage, files::Polled, shard_hooks::UnboundHook};
use crate::deploys::build::Terms;

/// The longest name of a build. Each entry of a grain's history stores it.
const BUILD_NAME_BYTES: usize = 64;

pub(super) type Step = Box<dyn FnOnce(RuntimeBuilder) -> RuntimeBuilder + Send>;
pub(super) type AddMiddleware = Box<dyn FnOnce(&mut Routes, Grains) + Send>;
type Check = Box<dyn FnOnce(SystemTime) -> Result<(), String> + Send>;
/// A Rust type of grain, and the function that hosts it.
type Registration = (TypeId, fn(RuntimeBuilder) -> RuntimeBuilder);

/// What the program has told the builder.
#[derive(Default)]
pub(super) struct Hosting {
    pub(super) build_name: String,
    /// Of the types that set none. Zero is no limit.
    pub(super) turn_limit: Duration,
    /// Resources and stores.
    pub(super) steps: Vec<Step>,
    pub(super) grains: Vec<Registration>,
    /// Those that may be named more than once.
    pub(super) ensured: Vec<Registration>,
    pub(super) checks: Vec<Check>,
    /// By the name of their grain type.
    pub(super) shard_hooks: BTreeMap<&'static str, UnboundHook>,
    /// Interface, method, and the names of the tokens that may call it.
    pub(super) opened: Vec<(&'static str, &'static str, Vec<String>)>,
    /// The interfaces whose methods learn who calls.
    pub(super) identified: Vec<&'static str>,
    /// Interface, and the function that gives its errors their status codes.
    pub(super) error_codes: Vec<(&'static str, millet_ports::api::CodeOf)>,
    /// The versions that this node's calls need of interfaces whose grains it was not given.
    pub(super) versions: Vec<(&'static str, u32)>,
    /// Interface, method, and the function that finds the key in a call's arguments.
    routed: Vec<(&'static str, &'static str, KeyOf)>,
    /// The further names of arguments in each offered interface.
    aliases: BTreeMap<&'static str, Aliases>,
    /// The stream methods of each offered interface.
    streams: BTreeMap<&'static str, &'static [&'static str]>,
    /// The `#[once]` and `#[transaction]` methods of each offered interface.
    marks: BTreeMap<&'static str, &'static [(MethodId, Marks)]>,
    /// The views of all offered interfaces.
    views: Vec<(ServiceInfo, (&'static str, Audience))>,
    pub(super) middleware: Vec<AddMiddleware>,
    pub(super) pages: Vec<ConsolePage>,
    pub(super) files: Vec<Polled>,
    pub(super) file_statuses: FileStatuses,
    /// The selectors of all modules, also of those that the labels have left out.
    pub(super) module_selectors: Vec<String>,
    pub(super) terms: Terms,
    pub(super) wants_clients: bool,
    /// The `install` of each crate of system grains that the program has asked for.
    pub(super) system_grains: BTreeMap<&'static str, fn(RuntimeBuilder) -> RuntimeBuilder>,
    /// The program's interfaces, hosted or not. System grains are not offered to outside callers.
    offered: Vec<(ServiceInfo, &'static [(&'static str, ClientMark)])>,
}

impl Hosting {
    pub(super) fn offer<S: Service>(&mut self) {
        self.offer_any(ServiceInfo::of::<S>(), S::CLIENT, S::MARKS, S::ALIASES, S::STREAMS, S::VIEWS);
    }

    fn offer_any(
        &mut self,
        service: ServiceInfo,
        client: &'static [(&'static str, ClientMark)],
        marks: &'static [(MethodId, Marks)],
        aliases: Aliases,
        streams: &'static [&'static str],
        views: &[(&'static str, Audience)],
    ) {
        if self.offered.iter().all(|(offered, _)| offered.name != service.name) {
            self.marks.insert(service.name, marks);
            self.aliases.insert(service.name, aliases);
            self.streams.insert(service.name, streams);
            self.views.extend(views.iter().map(|view| (service, *view)));
            self.offered.push((service, client));
        }
    }

    pub(super) fn route<M: Routed>(&mut self) {
        let key_of: KeyOf = |args| {
            let panicked =
                |_| ErrorKind::BadKey { why: format!("finding the key of {} panicked", M::INFO.name) };
            std::panic::catch_unwind(AssertUnwindSafe(|| M::key(&M::decode_args(args)?))).map_err(panicked)?
        };
        self.routed.push((<M::Service as Service>::NAME, M::INFO.name, key_of));
    }

    pub(super) fn run_checks(&mut self, wall_ms: u64) -> Result<(), StartError> {
        let name = &self.build_name;
        if name.len() > BUILD_NAME_BYTES || !name.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(StartError::Check(format!(
                "build name {name:?}: use up to {BUILD_NAME_BYTES} ASCII characters without spaces, such as a version or a commit"
            )));
        }
        for ConsolePage { title, methods, .. } in &self.pages {
            let is_offered = |name: &str| self.offered.iter().any(|(service, _)| service.name == name);
            if let Some((service, _)) = methods.iter().find(|(service, _)| !is_offered(service)) {
                return Err(StartError::Check(format!(
                    "the page {title:?} calls {service}; host or offer that type"
                )));
            }
        }
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(wall_ms);
        self.checks.drain(..).try_for_each(|check| check(now)).map_err(StartError::Check)
    }

    pub(super) fn terms(&self) -> Terms {
        let opened = self.opened.iter().map(|(service, method, _)| (*service, *method)).collect();
        let may_create = self.terms.is_strict || !self.build_name.is_empty();
        Terms { name: self.build_name.clone(), opened, may_create, ..self.terms.clone() }
    }

    /// What the directory is to know of the interfaces in `versions`.
    pub(super) fn known(&self) -> Vec<(GrainType, Known)> {
        let known = |&(name, version)| {
            Some((GrainType::of_service(name).ok()?, Known { placement: None, version: Some(version) }))
        };
        self.versions.iter().filter_map(known).collect()
    }

    /// Whether the program has asked for clients, or has a method for them.
    pub(super) fn has_clients(&self) -> bool {
        self.wants_clients
            || !self.views.is_empty()
            || self.offered.iter().any(|(_, marks)| !marks.is_empty())
    }

    /// The interfaces that the port `api` serves.
    pub(super) fn interfaces(&self) -> Result<Interfaces, InterfaceError> {
        let mut interfaces = Interfaces::new(self.offered.iter().map(|(service, _)| *service))?;
        self.routed.iter().for_each(|&(service, method, key_of)| interfaces.route(service, method, key_of));
        self.aliases.iter().for_each(|(service, aliases)| interfaces.set_aliases(service, aliases));
        self.streams.iter().for_each(|(service, names)| interfaces.mark_streams(service, names));
        self.marks.iter().for_each(|(service, marks)| interfaces.mark(service, marks));
        self.opened.iter().for_each(|(service, method, names)| interfaces.open_to(service, method, names));
        self.identified.iter().for_each(|service| interfaces.identify_callers(service));
        self.error_codes.iter().for_each(|&(service, code_of)| interfaces.set_error_codes(service, code_of));
        Ok(interfaces)
    }

    /// What clients may call (E28).
    pub(super) fn routes(&self, interfaces: &Interfaces) -> Result<Routes, StartError> {
        let mut routes = Routes::default();
        if self.system_grains.contains_key("bans") {
            routes.follow_address_bans();
        }
        for (service, marks) in &self.offered {
            for &(method, mark) in *marks {
                JsonMethod::new(interfaces, service.name, method)
                    .and_then(|form| {
                        routes.add_with(
                            service,
                            (method, mark),
                            self.marks[service.name],
                            Box::new(Json(form)),
                        )
                    })
                    .map_err(|e| InterfaceError { name: service.name.into(), why: e.to_string() })?;
            }
        }
        for (service, view) in &self.views {
            let added = routes.add_view(service, *view, millet_system_grains::views::call_of);
            added.map_err(|e| InterfaceError { name: service.name.into(), why: e.to_string() })?;
        }
        Ok(routes)
    }

    /// What clients may watch, for the nodes of its grains.
    pub(super) fn views(
        &self,
        interfaces: &Interfaces,
    ) -> Result<Vec<millet_system_grains::views::Declared>, InterfaceError> {
        let declared = self.views.iter().map(|&(ServiceInfo { name, .. }, (method, audience))| {
            let form = JsonMethod::new(interfaces, name, method)
                .map_err(|e| InterfaceError { name: name.into(), why: e.to_string() })?;
            Ok(millet_system_grains::views::Declared {
                service: name,
                method,
                audience,
                codec: Box::new(Json(form)),
            })
        });
        declared.collect()
    }

    /// Registers all that a node with these settings hosts.
    pub(super) fn install(
        mut self,
        builder: RuntimeBuilder,
        node: &NodeSettings,
        threads: &Arc<dyn Threads>,
        spawner: Arc<dyn Spawner>,
        streams: &Arc<Budget>,
    ) -> RuntimeBuilder {
        let has_clients = self.has_clients() || node.is_gateway();
        let builder = self
            .steps
            .into_iter()
            .fold(millet_system_grains::data::install(builder), |builder, step| step(builder));
        let only_calls = node.is_gateway() && !node.has_role("worker");
        let Limits { max_activations, max_memory, mailbox_bytes, slow_turn, turn_limit } =
            runtime_limits(node, threads, self.turn_limit);
        let builder = builder.build_name(&self.build_name).resource(self.file_statuses);
        let builder = builder.slow_turn(slow_turn).turn_limit(turn_limit).mailbox_bytes(mailbox_bytes);
        let builder =
            builder.site(Site { labels: node.all_labels(), only_calls, max_activations, max_memory });
        for (ty, grain) in self.ensured {
            if self.grains.iter().all(|(other, _)| *other != ty) {
                self.grains.push((ty, grain));
            }
        }
        let mut builder = self.grains.into_iter().fold(builder, |builder, (_, grain)| grain(builder));
        if only_calls {
            return builder;
        }
        if has_clients {
            let grace = Duration::from_millis(node.client_grace_ms);
            builder = millet_system_grains::players::Shared::with_spawner(grace, streams.clone(), spawner)
                .install(builder);
            self.system_grains.insert("reminders", millet_system_grains::reminders::install);
        }
        self.system_grains.values().fold(builder, |builder, install| install(builder))
    }
}

/// The runtime's limits. `turn_limit` is the program's, which the setting replaces.
pub(super) fn runtime_limits(
    node: &NodeSettings,
    threads: &Arc<dyn Threads>,
    turn_limit: Duration,
) -> Limits {
    Limits {
        max_activations: (node.max_activations > 0).then_some(node.max_activations),
        max_memory: (node.max_memory_bytes > 0).then(|| (node.max_memory_bytes, threads.clone())),
        mailbox_bytes: match usize::try_from(node.max_mailbox_bytes).unwrap_or(usize::MAX) {
            0 => limits::share(limits::MAILBOX_BYTES, threads.memory(), 8),
            bytes => bytes,
        },
        slow_turn: Duration::from_millis(node.slow_turn_ms),
        turn_limit: match node.turn_limit_ms {
            0 => turn_limit,
            ms => Duration::from_millis(ms),
        },
    }
}

/// Clients speak the same JSON as the API's callers.
struct Json(JsonMethod);

impl Codec for Json {
    fn arguments(&self, json: &str) -> Result<Bytes, ErrorKind> {
        self.0.arguments(json)
    }

    fn respell(&self, json: &str) -> Result<Option<String>, ErrorKind> {
        self.0.respell(json)
    }

    fn binary_to_json(&self, arguments: &[u8]) -> Result<String, ErrorKind> {
        self.0.arguments_to_json(arguments)
    }

    fn result(&self, result: &[u8]) -> Result<String, ErrorKind> {
        self.0.result(result)
    }

    fn error(&self, error: &AppError) -> serde_json::Value {
        self.0.error(error)
    }
}
