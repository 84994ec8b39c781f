//! The gRPC admin services, and the requests between nodes that they need.
//!
//! Any node may be asked. It knows sessions, types and shards from its own view, and asks the others for
//! the rest with `Inspect`, a service on the peer listener.
//!
//! - `guard`: authorization.
//! - `peers`: asking one node, or all of them at once.
//! - `write`: runs a write. `operations`: deduplicates and records writes. `request_text`: a request in the audit.
//! - `cluster`, `node`, `grain`, `client`, `placement`, `members`, `reminder`, `inbox`, `task`, `index`, `history`, `job`, `data`,
//!   `store`: one service each.
//! - `console`: what only the console asks for.
//! - `check`, `events`, `evict`, `hashes`, `labels`, `pins`, `rebalance`, `reshard`, `ring`: single methods of those services.
//! - `moves`: shared code for moving, pinning and rebalancing shards.
//! - `manifest`: the manifests of all nodes.
//! - `unowned`: shards without an owner, for the status. `links`: who cannot reach whom.
//! - `ask_members`: asking the metadata members.
//! - `inspect`, `inspect_data`: answer the requests of other nodes.

mod ask_members;
mod check;
mod client;
mod cluster;
mod console;
mod data;
mod events;
mod evict;
mod grain;
mod guard;
mod hashes;
mod history;
mod inbox;
mod index;
mod inspect;
mod inspect_data;
mod job;
mod labels;
mod links;
mod manifest;
mod members;
mod moves;
mod node;
mod operations;
mod peers;
mod pins;
mod placement;
mod rebalance;
mod reminder;
mod request_text;
mod reshard;
mod ring;
mod store;
mod task;
mod unhosted;
mod unowned;
mod write;

use std::sync::{Arc, OnceLock, Weak};

#[doc(hidden)]
pub use console::GrainCalls;
pub(crate) use console::REQUEST_ID;
pub use guard::{Guard, Guarded, Level};
pub use inbox::ArgumentsToJson;
use millet_core::{BootTime, NodeId, store::Database};
use millet_directory::Directory;
use millet_ports::security::Expiry;
use millet_proto::{
    admin::{
        client_service_server::ClientServiceServer, cluster_service_server::ClusterServiceServer,
        console_service_server::ConsoleServiceServer, data_service_server::DataServiceServer,
        grain_service_server::GrainServiceServer, history_service_server::HistoryServiceServer,
        inbox_service_server::InboxServiceServer, index_service_server::IndexServiceServer,
        job_service_server::JobServiceServer, node_service_server::NodeServiceServer,
        placement_service_server::PlacementServiceServer, reminder_service_server::ReminderServiceServer,
        store_service_server::StoreServiceServer, task_service_server::TaskServiceServer,
    },
    status::cause::StatusCause,
    wire::{
        inspect_console_server::InspectConsoleServer, inspect_data_server::InspectDataServer,
        inspect_server::InspectServer, members_server::MembersServer,
    },
};
use millet_raft_meta::{Dial, Member, opaque::Opaque};
use millet_runtime::Runtime;
use millet_world::World;
use operations::Operations;
use parking_lot::Mutex;
pub(crate) use request_text::CONTRACTS;
use tokio::sync::Semaphore;
use tonic::{Status, service::Routes, transport::server::Router};

type Answer<T> = Result<tonic::Response<T>, Status>;

/// The state shared by a node's admin services.
pub struct Admin {
    world: World,
    dial: Dial,
    node: NodeId,
    /// Weak, so that a pending request does not keep the node alive: dropping a node must act as a crash.
    directory: Opaque<Weak<Directory>>,
    runtime: Opaque<Weak<Runtime>>,
    member: Opaque<Option<Arc<Member>>>,
    /// The metadata members' addresses, as the settings name them.
    members: Vec<String>,
    cluster: OnceLock<String>,
    started: BootTime,
    operations: Mutex<Operations>,
    fan_outs: Semaphore,
    /// Limits event streams. Each stream reads the member's history on every event.
    watchers: Arc<Semaphore>,
    /// Allows one hash of the replicated state at a time.
    hashes: Arc<Semaphore>,
    /// The expiry of this node's certificate, if it has one.
    expiry: Option<Expiry>,
    database: Opaque<OnceLock<Option<Arc<dyn Database>>>>,
    arguments_to_json: OnceLock<ArgumentsToJson>,
    calls: Opaque<OnceLock<GrainCalls>>,
    history: OnceLock<Mutex<console::History>>,
}

impl Admin {
    /// Creates the shared state during the node's assembly.
    pub fn new(
        world: &World,
        node: NodeId,
        directory: &Arc<Directory>,
        runtime: &Arc<Runtime>,
        member: Option<Arc<Member>>,
        members: Vec<String>,
        expiry: Option<Expiry>,
    ) -> Arc<Self> {
        Arc::new(Self {
            dial: millet_world::Dial::new(world.net.clone()).or_failing(),
            node,
            directory: Opaque::new(Arc::downgrade(directory)),
            runtime: Opaque::new(Arc::downgrade(runtime)),
            member: Opaque::new(member),
            members,
            cluster: OnceLock::new(),
            started: world.clock.boottime(),
            operations: Mutex::default(),
            fan_outs: Semaphore::new(peers::FAN_OUTS),
            watchers: Arc::new(Semaphore::new(events::WATCHERS)),
            hashes: Arc::new(Semaphore::new(1)),
            expiry,
            database: Opaque::new(OnceLock::new()),
            arguments_to_json: OnceLock::new(),
            calls: Opaque::new(OnceLock::new()),
            history: OnceLock::new(),
            world: world.clone(),
        })
    }

    /// Records the database that `node.state_store` names, during the node's assembly.
    pub fn set_database(&self, database: Option<Arc<dyn Database>>) {
        let _again = self.database.set(database);
    }

    /// Records how this node reads the arguments of messages, during its assembly.
    pub fn set_arguments_to_json(&self, to_json: ArgumentsToJson) {
        let _again = self.arguments_to_json.set(to_json);
    }

    /// Records how the console calls grains, during the node's assembly.
    #[doc(hidden)]
    pub fn set_calls(&self, calls: GrainCalls) {
        let _again = self.calls.set(calls);
    }

    /// Adds `ConsoleService`, and starts to record this node's activity. `level` is that of callers without a token.
    #[doc(hidden)]
    pub fn console_routes(self: &Arc<Self>, routes: Routes, level: Level) -> Routes {
        self.history();
        routes.add_service(ConsoleServiceServer::new(console::Service { admin: self.clone(), level }))
    }

    /// Records the cluster's id once the node has joined.
    pub fn joined(&self, cluster: String) {
        let _again = self.cluster.set(cluster);
    }

    /// Adds the `Inspect` service, for the peer listener.
    pub fn add_inspect<L>(self: &Arc<Self>, router: Router<L>) -> Router<L> {
        router.add_service(self.inspect()).add_service(InspectDataServer::new(inspect::Service(self.clone())))
    }

    /// Like [`Admin::add_inspect`], for `Routes`.
    #[doc(hidden)]
    pub fn inspect_routes(self: &Arc<Self>, routes: Routes) -> Routes {
        routes
            .add_service(self.inspect())
            .add_service(self.inspect_manifest())
            .add_service(InspectConsoleServer::new(inspect::Service(self.clone())))
            .add_service(InspectDataServer::new(inspect::Service(self.clone())))
    }

    fn inspect(self: &Arc<Self>) -> InspectServer<inspect::Service> {
        InspectServer::new(inspect::Service(self.clone())).max_decoding_message_size(grain::MESSAGE_BYTES)
    }

    /// Adds the admin services and reflection, for the admin listener.
    ///
    /// # Errors
    /// The built-in protobuf descriptors cannot be decoded.
    pub fn routes(self: &Arc<Self>, routes: Routes) -> Result<Routes, tonic_reflection::server::Error> {
        let routes = match &*self.member {
            None => routes,
            Some(member) => {
                let own = member.services().administration();
                routes.add_service(MembersServer::new(members::Service::new(self.clone(), own)))
            }
        };
        let grains = GrainServiceServer::new(grain::Service(self.clone()));
        let grains = grains.max_decoding_message_size(grain::MESSAGE_BYTES);
        let data = DataServiceServer::new(data::Service(self.clone()));
        let data = data.max_decoding_message_size(data::IMPORT_BYTES);
        let routes = routes
            .add_service(ClusterServiceServer::new(cluster::Service(self.clone())))
            .add_service(self.manifest_service())
            .add_service(NodeServiceServer::new(node::Service(self.clone())))
            .add_service(PlacementServiceServer::new(placement::Service(self.clone())))
            .add_service(ClientServiceServer::new(client::Service(self.clone())))
            .add_service(JobServiceServer::new(job::Service(self.clone())))
            .add_service(HistoryServiceServer::new(history::Service(self.clone())))
            .add_service(ReminderServiceServer::new(reminder::Service(self.clone())))
            .add_service(InboxServiceServer::new(inbox::Service(self.clone())))
            .add_service(StoreServiceServer::new(store::Service(self.clone())))
            .add_service(TaskServiceServer::new(task::Service(self.clone())))
            .add_service(IndexServiceServer::new(index::Service(self.clone())))
            .add_service(data)
            .add_service(grains);
        let sets = [millet_proto::DESCRIPTORS, tonic_health::pb::FILE_DESCRIPTOR_SET];
        Ok(millet_ports::grpc::add_reflection(routes, sets)?)
    }

    fn directory(&self) -> Result<Arc<Directory>, Status> {
        self.directory.upgrade().ok_or_else(stopping)
    }

    fn runtime(&self) -> Result<Arc<Runtime>, Status> {
        self.runtime.upgrade().ok_or_else(stopping)
    }

    /// Refuses to show a secret state or table. Only a host of the type knows, so any other node refuses too.
    fn refuse_secret(&self, grain: &millet_core::GrainId, state: &str) -> Result<(), Status> {
        match self.runtime()?.is_secret(grain, state).map_err(Status::failed_precondition)? {
            true => Err(StatusCause::SecretState.mark(Status::permission_denied(format!(
                "{state:?} is secret: only an export or a backup has it"
            )))),
            false => Ok(()),
        }
    }

    fn cluster(&self) -> Result<&str, Status> {
        let unknown =
            "this node belongs to no cluster yet: make one with `millet init`, or wait for its members";
        self.cluster.get().map(String::as_str).ok_or_else(|| Status::unavailable(unknown))
    }
}

fn stopping() -> Status {
    Status::unavailable("this node is stopping; ask another")
}
