//! A running node: what is inside, how it starts, how it leaves.
//!
//! - `builder`, `plan`: what users say.
//! - `assemble`: how the `parts` are put together, on any World.
//! - `hosting`: which grains it hosts and offers. `listeners`: its ports. `proxied`: the PROXY protocol.
//! - `clients`: the role `gateway`. `reminders`: keeps their table active. `rebalance`: evens out grains.
//! - `stores`: where its metadata and state live. `database`: PostgreSQL. `named_stores`: all stores, as grains see them.
//! - `trim`: gives freed memory back. `files`: polls data files, rules and settings.
//! - `reload`: puts changed settings in force. `offers`: tells placement of a new weight and new labels.
//! - `console_page`: a program's page in the console. `shard_hooks`: its hooks for shards.
//! - `outside`: the ports `api` and `admin`. `absent` stands in for it in a build without the feature `cluster`.
//! - `opening`: probes while the stores open. `health`: when the node says that it is ready.
//!   `blocked`: logs the turns that block its threads.
//! - `network`: probes its links, and steps aside when they fail.
//! - `leave`: the graceful way out.

#[cfg(not(feature = "cluster"))]
mod absent;
mod assemble;
mod blocked;
mod builder;
mod clients;
mod console_page;
pub(crate) mod database;
mod error;
mod files;
mod health;
mod hosting;
mod json_file;
mod leave;
mod listeners;
mod named_stores;
#[cfg(feature = "cluster")]
mod network;
mod offers;
#[cfg(feature = "cluster")]
mod opening;
#[cfg(feature = "cluster")]
mod outside;
mod parts;
mod plan;
mod proxied;
mod rebalance;
mod reload;
mod reminders;
#[cfg(feature = "cluster")]
mod restart;
mod shard_hooks;
mod stats;
mod stores;
mod trim;
mod webtransport;

use std::{fmt::Display, net::SocketAddr, sync::Arc, time::Duration};

#[cfg(not(feature = "cluster"))]
use absent::Outside;
pub use assemble::assemble;
pub use builder::NodeBuilder;
pub use console_page::ConsolePage;
pub use database::DatabaseFigures;
#[cfg(feature = "postgres")]
pub use database::{drop_schema, read_database};
pub use error::StartError;
pub use files::DataFile;
pub use health::waits_for;
pub use leave::Departure;
use millet_core::{
    CallError, Caller, NodeId,
    callee::{Addressable, IntoKey},
    store::Database,
};
use millet_directory::Directory;
pub use millet_ports::listen::{Addresses, Signs};
use millet_ports::peer::Transport;
use millet_runtime::{Grains, Hosted, Many, Routed, Runtime, To};
use millet_system_grains::players::{RoomHandle, UserHandle};
use millet_world::{World, config::Config};
#[cfg(feature = "cluster")]
use outside::Outside;
pub use plan::Plan;
pub use shard_hooks::ShardHook;
pub use stats::{Figures, Stats};
pub use stores::Memory;
use stores::{Member, Stores};
#[cfg(feature = "cluster")]
pub use stores::{ensure_cluster, init_cluster};
use tokio_util::sync::CancellationToken;

use crate::adapters::{json::JsonCaller, launcher::Launcher};

/// The interval of checks in [`Node::ready`].
const READY_LOOK: Duration = Duration::from_millis(2);
/// How often waiting is logged.
const READY_SAY: Duration = Duration::from_secs(5);

/// A node that runs in this process.
///
/// Dropping it is a crash: nothing is saved, and its session expires. Leave with [`Node::shutdown`].
pub struct Node {
    config: Config,
    /// The settings in force, which follow the node's settings files.
    settings: tokio::sync::watch::Receiver<Config>,
    world: World,
    addresses: Addresses,
    directory: Arc<Directory>,
    runtime: Arc<Runtime>,
    transport: Arc<Transport>,
    stores: Stores,
    caller: Arc<dyn Caller>,
    json: JsonCaller,
    api: parts::ApiListener,
    clients: Option<clients::Clients>,
    client_address: Option<SocketAddr>,
    webtransport_address: Option<SocketAddr>,
    verdict: crate::deploys::start::Verdict,
    /// Listeners stop taking connections.
    stop: CancellationToken,
    leaving: CancellationToken,
    /// The launcher, which closes the session after a crash.
    launcher: Option<Arc<Launcher>>,
    /// The runtimes that the node brought: the grains', the network's, and those for handshakes.
    threads: Vec<tokio::runtime::Runtime>,
}

impl Node {
    /// Describes a node.
    pub fn builder() -> NodeBuilder {
        NodeBuilder::default()
    }

    /// A typed reference to a grain, wherever it lives.
    pub fn get<S: Addressable<Interface: Hosted>>(
        &self,
        key: impl IntoKey<S>,
    ) -> <S::Interface as Hosted>::Ref {
        self.runtime.get::<S>(key)
    }

    /// As [`Node::get`], for an address.
    pub fn at<S: crate::Addressee>(&self, address: &crate::Address<S>) -> S::Ref {
        self.runtime.at(address)
    }

    /// Makes references as [`Node::get`] does, and is cheap to clone: the state to give a web framework's handlers.
    pub fn grains(&self) -> Grains {
        self.runtime.grains()
    }

    /// Many grains of a type, for one call to each: as `ctx.many` in a grain.
    pub fn many<S: Hosted>(&self, to: To) -> Many<S> {
        self.runtime.many::<S>(to)
    }

    /// Calls the grain that [`Routed::key`] names for these arguments: as `ctx.route` in a grain.
    ///
    /// Cancel safety: dropping the future abandons the reply; a turn that has started runs to its end.
    pub async fn route<M: Routed>(&self, args: M::Args) -> Result<M::Res, CallError<M::Error>> {
        self.runtime.route::<M>(args).await
    }

    /// A user of the client edge, wherever he is connected: as `ctx.user(id)` in a grain.
    pub fn user(&self, id: impl Display) -> UserHandle {
        UserHandle::new(self.runtime.detached(), id)
    }

    /// A room of the client edge: as `ctx.room(name)` in a grain.
    pub fn room(&self, name: impl Display) -> RoomHandle {
        RoomHandle::new(self.runtime.detached(), name)
    }

    /// Calls by name, for gateways and tools.
    pub fn caller(&self) -> Arc<dyn Caller> {
        self.caller.clone()
    }

    /// Calls by name with JSON.
    pub fn json(&self) -> &JsonCaller {
        &self.json
    }

    /// Makes a cluster of the members that the settings name, once; every other member must be running,
    /// and is waited for. Harmless when the cluster is made already.
    ///
    /// # Errors
    /// This node is no metadata member, or the members are not fresh.
    ///
    /// Cancel safety: safe to repeat.
    pub async fn form_cluster(&self) -> Result<(), StartError> {
        self.stores.replicated().ok_or(StartError::NoMember)?.form().await
    }

    /// The node's figures.
    pub fn stats(&self) -> Stats {
        Stats {
            runtime: self.runtime.clone(),
            member: self.stores.member().cloned(),
            database: self.stores.database.clone(),
        }
    }

    /// The database of `node.state_store`, as `milletctl store` sees it.
    pub fn database(&self) -> Option<Arc<dyn Database>> {
        self.stores.database.as_ref().map(database::Postgres::database)
    }

    /// This node's id, kept in its data directory.
    pub fn id(&self) -> NodeId {
        self.stores.node
    }

    /// The settings with which the node has started.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The settings in force: those of the start, with the changes that the node has reloaded since.
    pub fn current_config(&self) -> Config {
        self.settings.borrow().clone()
    }

    /// Where it listens.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Where clients connect, if the node has the role `gateway`.
    pub fn client_address(&self) -> Option<SocketAddr> {
        self.client_address
    }

    /// Where clients connect over WebTransport, if this gateway has `node.client_webtransport_listen`.
    pub fn webtransport_address(&self) -> Option<SocketAddr> {
        self.webtransport_address
    }

    /// Finds and follows owners; for tools and tests.
    pub fn directory(&self) -> &Arc<Directory> {
        &self.directory
    }

    /// Hosts the grains; for tools and tests.
    pub fn runtime(&self) -> &Arc<Runtime> {
        &self.runtime
    }

    /// This node's metadata member, if it is one.
    pub fn member(&self) -> Option<&Arc<Member>> {
        self.stores.member()
    }

    /// Whether the node answers calls: its session is valid, and is in its view. A metadata member must also be reached
    /// by the leaders and have caught up, so that the next member can be restarted. A node with a database
    /// must have tried to connect to it.
    pub fn is_ready(&self) -> bool {
        self.waits_for().is_none()
    }

    /// Why the node is not ready, in words for people; `None` if it is ready.
    pub fn waits_for(&self) -> Option<String> {
        let waits = waits_for(&self.directory, self.member().map(|member| &**member));
        self.verdict.waits_for(waits.or_else(|| self.stores.database.as_ref()?.waits_for()))
    }

    /// Waits until [`Node::is_ready`]; says every few seconds in the log what it waits for.
    ///
    /// # Panics
    /// If the node refuses to start, and so will never be ready. [`started`](Self::started) returns that as an error.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn ready(&self) {
        if let Err(refusal) = self.started().await {
            panic!("{refusal}");
        }
    }

    /// As [`ready`](Self::ready), with an error if the node refuses to start.
    ///
    /// # Errors
    /// [`StartError::Incompatible`]. The node has given up its session; shut it down.
    ///
    /// Cancel safety: may be dropped at any time.
    pub async fn started(&self) -> Result<(), StartError> {
        let mut waited = Duration::ZERO;
        while let Some(waits) = self.waits_for() {
            if let Some(why) = self.verdict.refusal() {
                return Err(StartError::Incompatible(why));
            }
            tokio::time::sleep(READY_LOOK).await;
            waited += READY_LOOK;
            if waited.as_millis().is_multiple_of(READY_SAY.as_millis()) {
                tracing::warn!(node = %self.id(), ?waited, waits, "the node is not ready yet");
            }
        }
        Ok(())
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop.cancel();
        self.directory.stop();
        self.transport.close();
        drop(self.clients.take());
        if let Some(replicated) = self.stores.replicated() {
            replicated.abandon(&self.world);
        }
        // May be dropped within an async context: never block here.
        self.threads.drain(..).for_each(tokio::runtime::Runtime::shutdown_background);
    }
}
