//! Collects a node's grains and settings, and starts it.

mod deploys;
mod program;
mod shards;

use std::{any::TypeId, path::Path, sync::Arc, time::SystemTime};

use millet_core::{Method, Refusal, Service, labels, store::StateStore};
use millet_edge::middleware::{Middleware, PushMiddleware};
use millet_runtime::{BuildError, Grain, Grains, Routed, RuntimeBuilder, hooks::TurnHook};
use millet_world::{
    RealDisk, Spare, Tasks, World,
    config::Config,
    network_pool, os,
    signals::{Ending, Endings},
};

use super::{
    ConsolePage, DataFile, Departure, Node, StartError, assemble, blocked, json_file,
    plan::{Plan, PortPools},
    stores::Memory,
};
use crate::adapters::launcher::Launcher;

/// Describes a node; see [`Node::builder`].
#[derive(Default)]
pub struct NodeBuilder {
    config: Config,
    /// Whether the program has given `config`.
    has_config: bool,
    /// Whether the program is to make the cluster; `None`: it has no way to say so.
    init: Option<bool>,
    plan: Plan,
    /// Each with the selector that switches it on.
    modules: Vec<(String, Module)>,
}

type Module = Box<dyn FnOnce(NodeBuilder) -> NodeBuilder + Send>;

impl NodeBuilder {
    /// Hosts grains of type `G`. A node with the role `gateway` and without `worker` only [offers](Self::offer) them.
    #[must_use]
    pub fn grain<G: Grain>(mut self) -> Self {
        self.plan.hosting.grains.push((TypeId::of::<G>(), RuntimeBuilder::grain::<G>));
        self.offer::<G::Service>()
    }

    /// As [`grain`](Self::grain), for a type that several parts of a program need. It is hosted once, however often it
    /// is named.
    #[must_use]
    pub fn ensure_grain<G: Grain>(mut self) -> Self {
        self.plan.hosting.ensured.push((TypeId::of::<G>(), RuntimeBuilder::grain::<G>));
        self.offer::<G::Service>()
    }

    /// Lets clients and the API's callers reach grains of the interface `S`, which other nodes host.
    #[must_use]
    pub fn offer<S: Service>(mut self) -> Self {
        self.plan.hosting.offer::<S>();
        self
    }

    /// As [`offer`](Self::offer), for an interface with [versions](millet_runtime::GrainOptions::versions): calls from
    /// this node go to hosts that serve this one.
    #[must_use]
    pub fn offer_version<S: Service>(mut self, version: u32) -> Self {
        self.plan.hosting.versions.push((S::NAME, version));
        self.offer::<S>()
    }

    /// Lets the API's callers leave out the key of the method `M`: [`Routed::key`] finds it in the arguments.
    #[must_use]
    pub fn route<M: Routed>(mut self) -> Self {
        self.plan.hosting.route::<M>();
        self.offer::<M::Service>()
    }

    /// Lets the tokens with these names, and those with the role `destroy`, call `M` on this node's `api`
    /// port. Further calls add names. The method learns its [`caller`](crate::callers::CallerCtx::caller).
    ///
    /// # Panics
    /// If `M` is marked `outside`, which opens it to every token.
    #[must_use]
    pub fn open_to<M: Method>(mut self, token_names: &[&str]) -> Self {
        let (service, method) = (<M::Service as Service>::NAME, M::INFO.name);
        let is_outside = <M::Service as Service>::OUTSIDE.contains(&method);
        assert!(!is_outside, "{service}.{method} is open to every token; remove its mark `outside`");
        let names = token_names.iter().map(ToString::to_string).collect();
        self.plan.hosting.opened.push((service, method, names));
        self.offer::<M::Service>()
    }

    /// Tells all methods of `S` the [`caller`](crate::callers::CallerCtx::caller) of calls that this node takes.
    #[must_use]
    pub fn identify_callers<S: Service>(mut self) -> Self {
        self.plan.hosting.identified.push(S::NAME);
        self.offer::<S>()
    }

    /// Adds a page to this node's console, for the roles `support` and `destroy`. The node must host or
    /// [offer](Self::offer) the page's grains. `destroy` can also call the page's methods on the port `api`.
    ///
    /// # Panics
    /// If another page has its name.
    #[must_use]
    pub fn console_page(mut self, page: ConsolePage) -> Self {
        let hosting = &mut self.plan.hosting;
        assert!(
            hosting.pages.iter().all(|other| other.name != page.name),
            "two pages have the name {}",
            page.name
        );
        hosting.opened.extend(page.methods.iter().map(|&(service, method)| (service, method, Vec::new())));
        hosting.pages.push(page);
        self
    }

    /// On this node's `api` port, an error of `S` that reads as an `E` gets the status code of its [`Refusal`], instead
    /// of `UNKNOWN` and HTTP 500. The error itself stays as it is. This neither hosts nor offers `S`.
    #[must_use]
    pub fn error_codes<S: Service, E: serde::de::DeserializeOwned + Into<Refusal>>(mut self) -> Self {
        let code_of: millet_ports::api::CodeOf =
            |json| serde_json::from_value(json).ok().map(E::into).map(|it: Refusal| it.code);
        self.plan.hosting.error_codes.push((S::NAME, code_of));
        self
    }

    /// Runs `check` with the node's wall clock before any port is opened. Its error is [`StartError::Check`].
    #[must_use]
    pub fn check_at_start(
        mut self,
        check: impl FnOnce(SystemTime) -> Result<(), String> + Send + 'static,
    ) -> Self {
        self.plan.hosting.checks.push(Box::new(check));
        self
    }

    /// Adds what `module` adds, such as grains and their resources, if `node.labels` has all that `selector` names:
    /// `role=chat`. Otherwise `module` is not run.
    #[must_use]
    pub fn module(mut self, selector: &str, module: impl FnOnce(Self) -> Self + Send + 'static) -> Self {
        self.modules.push((selector.to_owned(), Box::new(module)));
        self
    }

    /// Hosts users, rooms and reminders. A node does so by itself if one of its interfaces has a method for clients, or
    /// if it is both `worker` and `gateway`.
    #[must_use]
    pub fn clients(mut self) -> Self {
        self.plan.hosting.wants_clients = true;
        self
    }

    /// Gives grains a resource, found by its type: `c.resource::<T>()` in `create`.
    #[must_use]
    pub fn resource<T: Send + Sync + 'static>(self, resource: T) -> Self {
        self.step(|runtime| runtime.resource(resource))
    }

    /// Gives grains another state store, found by its name.
    #[must_use]
    pub fn store(self, name: &str, store: Arc<dyn StateStore>) -> Self {
        let name = name.to_owned();
        self.step(move |runtime| runtime.store(&name, store))
    }

    /// Runs `hook` around the turns of the program's grains on this node, inside the hooks that were given before.
    #[must_use]
    pub fn hook(self, hook: impl TurnHook) -> Self {
        self.step(|runtime| runtime.hook(hook))
    }

    /// The [turn limit](millet_runtime::GrainOptions::turn_limit()) of the program's types that set none. The setting
    /// `node.turn_limit_ms` replaces it.
    #[must_use]
    pub fn turn_limit(mut self, limit: std::time::Duration) -> Self {
        self.plan.hosting.turn_limit = limit;
        self
    }

    /// Runs `middleware` around clients' calls at this gateway, inside the middleware that was given before.
    #[must_use]
    pub fn client_middleware(self, middleware: impl Middleware) -> Self {
        self.client_middleware_with(move |_| middleware)
    }

    /// As [`client_middleware`](Self::client_middleware), for middleware whose checks call grains. A gateway runs `make`
    /// once, as it starts.
    #[must_use]
    pub fn client_middleware_with<M: Middleware>(
        mut self,
        make: impl FnOnce(Grains) -> M + Send + 'static,
    ) -> Self {
        self.plan
            .hosting
            .middleware
            .push(Box::new(move |routes, grains| routes.add_middleware(Arc::new(make(grains)))));
        self
    }

    /// Shows `middleware` the events that this gateway sends, after the middleware that was given before.
    #[must_use]
    pub fn push_middleware(mut self, middleware: impl PushMiddleware) -> Self {
        self.plan
            .hosting
            .middleware
            .push(Box::new(move |routes, _| routes.add_push_middleware(Arc::new(middleware))));
        self
    }

    /// Gives grains the resource [`DataFile<T>`]: a JSON file of up to 16 MiB that is read again when it changes. A bad
    /// file stops the start. A bad change is logged, and the old value stays. An object with a key twice is bad.
    /// An integer may be written as `1200.0` or `1.2e3`.
    #[must_use]
    pub fn data_file<T: serde::de::DeserializeOwned + Send + Sync + 'static>(
        self,
        path: impl AsRef<Path>,
    ) -> Self {
        self.data_file_with(path, json_file::parse::<T>)
    }

    /// As [`data_file`](Self::data_file), for another format or with checks of your own.
    #[must_use]
    pub fn data_file_with<T: Send + Sync + 'static>(
        mut self,
        path: impl AsRef<Path>,
        parse: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
    ) -> Self {
        let (file, polled) = DataFile::new(path.as_ref().into(), parse);
        self.plan.hosting.files.push(polled);
        self.resource(file)
    }

    /// Names this build of the program, by its version or its commit: up to 64 ASCII characters without spaces.
    /// `milletctl status`, the console and the metrics show it. Give each build that you deploy another name.
    ///
    /// It also lets the node's check and scans call `create` for grains that they never activate, to learn their states.
    #[must_use]
    pub fn build_name(mut self, name: impl Into<String>) -> Self {
        self.plan.hosting.build_name = name.into();
        self
    }

    /// Uses these settings.
    #[must_use]
    pub fn config(mut self, config: Config) -> Self {
        (self.config, self.has_config) = (config, true);
        self
    }

    /// Reads settings from a TOML file and the environment. The node reloads the file when it changes.
    pub fn config_file(self, path: impl AsRef<Path>) -> Result<Self, StartError> {
        Ok(self.config(Config::load(path.as_ref())?))
    }

    /// Keeps metadata and state in memory, opens no port and writes no file: for tests and samples. With the role
    /// `gateway` it opens the client port.
    #[must_use]
    pub fn in_memory(mut self) -> Self {
        self.plan.in_memory = true;
        self
    }

    /// As [`NodeBuilder::in_memory`], with the same memory as other nodes of this process and a port for
    /// them on loopback.
    #[must_use]
    pub fn sharing(mut self, memory: Memory) -> Self {
        self.plan.memory = Some(memory);
        self.in_memory()
    }

    /// Starts the node and waits until it has a session: calls are answered then. On a cluster without
    /// quorum that is when the quorum is there.
    ///
    /// # Errors
    /// The reason why the node cannot start. A signal gives [`StartError::Ended`] in a container's first process, which
    /// the kernel does not end by default; other processes just end.
    pub async fn start(self) -> Result<Node, StartError> {
        let mut endings = Endings::of_first_process();
        let ended = async {
            match &mut endings {
                Some(endings) => endings.next().await,
                None => std::future::pending().await,
            }
        };
        self.start_until(ended).await
    }

    /// If `now`, forms the cluster of `node.members` once this node listens, as `millet init` does. For programs with a
    /// flag `--init`.
    #[must_use]
    pub fn init(mut self, now: bool) -> Self {
        self.init = Some(now);
        self
    }

    /// Starts the node, serves until SIGTERM or SIGINT (Ctrl-C) and leaves gracefully: the whole life of a program that
    /// is a node. A signal that comes while the node still starts, or waits for its cluster, ends it as well.
    ///
    /// ```no_run
    /// # use millet_assembly as millet;
    /// # async fn run() -> Result<(), millet::StartError> {
    /// let config = millet::config::Config::from_env()?;
    /// let _logging = millet::logs::start(&config);
    /// millet::Node::builder().config(config).run().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`NodeBuilder::start`].
    pub async fn run(self) -> Result<Departure, StartError> {
        let mut endings = Endings::new().map_err(system("listening for signals"))?;
        match self.start_until(endings.next()).await {
            Ok(node) => Ok(node.until(&mut endings).await),
            Err(StartError::Ended(_)) => Ok(Departure { activations: 0, shards: 0, closed: true }),
            Err(e) => Err(e),
        }
    }

    async fn start_until(self, ended: impl Future<Output = Ending>) -> Result<Node, StartError> {
        let mut ended = std::pin::pin!(millet_world::supervisor::or_end_of_input(ended));
        let is_founder = self.init == Some(true) && !self.config.is_alone();
        let node = self.launch_until(ended.as_mut()).await?;
        let starting = async {
            if is_founder {
                node.form_cluster().await?;
            }
            node.started().await
        };
        tokio::select! {
            started = starting => match started {
                Err(refusal @ StartError::Incompatible(_)) => {
                    node.shutdown().await;
                    Err(refusal)
                }
                started => started.map(|()| node),
            },
            signal = ended => {
                tracing::info!("{signal}: leaving before the node was ready");
                node.shutdown().await;
                Err(StartError::Ended(signal))
            }
        }
    }

    /// Starts the node and returns as soon as it listens; see [`Node::ready`]. A fresh member of a cluster of
    /// several waits for [`Node::form_cluster`] or `millet init`, here or at another member.
    pub async fn launch(self) -> Result<Node, StartError> {
        self.launch_until(std::future::pending()).await
    }

    /// As [`NodeBuilder::launch`]; a signal gives it up.
    async fn launch_until(self, ended: impl Future<Output = Ending>) -> Result<Node, StartError> {
        let described = self.with_modules()?;
        if !described.plan.in_memory {
            Config::strays().iter().for_each(|stray| tracing::warn!("{stray}"));
        }
        if let Err(e) = os::raise_file_limit() {
            tracing::warn!(error = %e, "the limit of open files stays as it is; raise it with ulimit -n");
        }
        let workers = usize::try_from(described.config.node.worker_threads).unwrap_or(0);
        let (grains, spare) = Spare::with_pool(workers).map_err(system("the grains' threads"))?;
        let io = network_pool().map_err(system("the network's threads"))?;
        let api = pool("millet-api", io.metrics().num_workers()).map_err(system("the API's threads"))?;
        let admin = pool("millet-admin", 1).map_err(system("the admin port's thread"))?;
        // One thread each, so that unauthenticated clients can occupy one core at most.
        let handshakes = pool("millet-tls", 1).map_err(system("the thread for handshakes"))?;
        let caller_handshakes =
            pool("millet-tls-api", 1).map_err(system("the thread for callers' handshakes"))?;
        let tasks = |pool: &tokio::runtime::Runtime| Arc::new(Tasks::new(pool.handle().clone()));
        let mut world = World::real(grains.handle().clone(), io.handle().clone(), Arc::new(RealDisk));
        world.spawner = Arc::new(spare.tasks());
        world.handshakes = tasks(&handshakes);
        world.caller_handshakes = tasks(&caller_handshakes);
        let Self { config, mut plan, .. } = described;
        plan.launcher = Launcher::inherited();
        plan.pools = Some(PortPools { api: tasks(&api), admin: tasks(&admin) });
        let assembled = io.spawn(assemble(world, config, plan));
        let result = tokio::select! {
            assembled = assembled => {
                assembled.unwrap_or_else(|e| Err(system("the node")(std::io::Error::other(e))))
            }
            signal = ended => Err(StartError::Ended(signal)),
        };
        let threads = vec![grains, io, api, admin, handshakes, caller_handshakes];
        match result {
            Ok(mut node) => {
                blocked::start(&node.world, spare, &node.runtime, &node.directory);
                node.threads = threads;
                Ok(node)
            }
            Err(e) => {
                threads.into_iter().for_each(tokio::runtime::Runtime::shutdown_background);
                Err(e)
            }
        }
    }

    /// As [`NodeBuilder::launch`], in a world of the caller's, who keeps its runtimes: for simulators and
    /// fault injection. Runs on the runtime behind the world's `io`.
    pub async fn launch_in(self, world: World) -> Result<Node, StartError> {
        let Self { config, plan, .. } = self.with_modules()?;
        assemble(world, config, plan).await
    }

    /// Runs the modules that the node's labels switch on, and those that they add.
    pub(crate) fn with_modules(mut self) -> Result<Self, StartError> {
        // `assemble` refuses wrong labels.
        let own = labels::parse(&self.config.node.labels).unwrap_or_default();
        while !self.modules.is_empty() {
            let (selector, module) = self.modules.remove(0);
            self.plan.hosting.module_selectors.push(selector.clone());
            let wrong = |why| BuildError::BadModule { selector: selector.clone(), why };
            if labels::matches(&own, &selector).map_err(wrong)? {
                self = module(self);
            } else {
                self.plan.hosting.terms.is_partial = true;
            }
        }
        Ok(self)
    }

    /// Adds the role `gateway` if the node hosts users and rooms.
    pub(crate) fn gateway_for_its_clients(mut self) -> Self {
        if self.plan.hosting.has_clients() && !self.config.node.is_gateway() {
            self.config.node.roles.push("gateway".into());
        }
        self
    }

    pub(crate) fn only_gateway(mut self) -> Self {
        self.config.node.roles.retain(|role| role == "meta");
        self.config.node.roles.push("gateway".into());
        self
    }

    /// Hosts a crate of system grains, once however often it is asked for.
    pub(crate) fn install(
        mut self,
        name: &'static str,
        install: fn(RuntimeBuilder) -> RuntimeBuilder,
    ) -> Self {
        self.plan.hosting.system_grains.insert(name, install);
        self
    }

    fn step(mut self, step: impl FnOnce(RuntimeBuilder) -> RuntimeBuilder + Send + 'static) -> Self {
        self.plan.hosting.steps.push(Box::new(step));
        self
    }
}

fn system(what: &'static str) -> impl FnOnce(std::io::Error) -> StartError {
    move |source| StartError::System { what, source }
}

fn pool(name: &str, threads: usize) -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().enable_all().thread_name(name).worker_threads(threads).build()
}
