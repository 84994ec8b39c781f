//! A member's gRPC services. They check the receiver, forward to the leader, and convert between wire and domain types.
//!
//! | callers | services |
//! |---|---|
//! | nodes | `Meta`, `State`, `LinkTable` |
//! | members | `Raft`, `MemberSteps`, `Bootstrap` |
//! | administrators | `Members`, and `Steer` through nodes |
//!
//! A client may reach any member, and must know after a failure whether its request can have taken effect. So:
//!
//! - A request for another cluster is refused.
//! - A request is forwarded at most once, so members that disagree about the leader cause no loop.
//! - A failure is marked *not done* only if the request was certainly not applied. Without the mark it may have been.
//! - Look-ups wait for a read index, so they are linearizable. Any member serves watches, from its applied state.
//!
//! For example, a follower gets a batch of acquires. It forwards the batch, and adds the leader's address to the
//! answer. The client sends its next batch there directly.

mod admin;
mod archive;
mod backup;
mod bootstrap;
mod forward;
mod leaders;
mod leases;
mod links;
mod members;
mod plan;
mod raft;
mod state;
mod transfer;
mod watch;

use std::{sync::Arc, time::Duration};

#[cfg(test)]
pub(crate) use admin::admin_status;
use millet_core::{error::beginning, limits};
use millet_proto::{
    WireError,
    wire::{
        bootstrap_server::BootstrapServer,
        link_table_server::LinkTableServer,
        member_steps_server::MemberStepsServer,
        members_server::{Members, MembersServer},
        meta_server::MetaServer,
        raft_server::RaftServer,
        state_server::StateServer,
        steer_server::SteerServer,
    },
};
use tonic::{Status, metadata::MetadataValue, service::Routes};

use crate::{
    client::OwnMember,
    headers::{LEADER_HEADER, NOT_DONE_HEADER},
    member::{Member, Running, Shared},
    raft::{Group, MESSAGE_BYTES, ProposeError, wrong_receiver},
};

/// The tonic services of a member; all of them on one port.
#[derive(Clone)]
pub struct Services {
    pub(crate) shared: Arc<Shared>,
}

impl Member {
    /// The tonic services to serve.
    pub fn services(&self) -> Services {
        Services { shared: Arc::clone(&self.shared) }
    }

    /// The services for clients in this process.
    #[doc(hidden)]
    pub fn as_own(&self) -> OwnMember {
        OwnMember {
            addr: self.shared.addr().to_owned(),
            meta: Box::new(leases::Service(Arc::clone(&self.shared))),
            state: Box::new(state::Service(Arc::clone(&self.shared))),
        }
    }
}

impl Services {
    /// Adds every service to a server's routes.
    pub fn add_to(self, routes: Routes) -> Routes {
        let shared = || Arc::clone(&self.shared);
        let state = StateServer::new(state::Service(shared()));
        let raft = RaftServer::new(raft::Service(shared()));
        routes
            .add_service(MetaServer::new(leases::Service(shared())))
            .add_service(
                state.max_decoding_message_size(MESSAGE_BYTES).max_encoding_message_size(MESSAGE_BYTES),
            )
            .add_service(
                raft.max_decoding_message_size(MESSAGE_BYTES).max_encoding_message_size(MESSAGE_BYTES),
            )
            .add_service(LinkTableServer::new(links::Service(shared())))
            .add_service(BootstrapServer::new(bootstrap::Service(shared())))
            .add_service(MembersServer::new(members::Service(shared())))
            .add_service(MemberStepsServer::new(members::Steps(shared())))
            .add_service(SteerServer::new(admin::Service(shared())))
    }

    /// Serves them alone on connections that the caller accepts, until `incoming` ends.
    ///
    /// Cancel safety: dropping the future closes every connection.
    #[deprecated(note = "use `add_to`, with a server of your own")]
    pub async fn serve<S, IO, E>(self, incoming: S) -> Result<(), tonic::transport::Error>
    where
        S: futures::Stream<Item = Result<IO, E>>,
        IO: tokio::io::AsyncRead
            + tokio::io::AsyncWrite
            + tonic::transport::server::Connected
            + Unpin
            + Send
            + 'static,
        IO::ConnectInfo: Clone + Send + Sync + 'static,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let routes = self.add_to(Routes::default());
        tonic::transport::Server::builder().add_routes(routes).serve_with_incoming(incoming).await
    }

    /// The administrators' service, for a separate listener.
    pub fn administration(self) -> impl Members {
        members::Service(self.shared)
    }
}

/// A refusal that says that nothing was done.
pub(crate) fn not_done(why: impl Into<String>, leader: Option<&str>) -> Status {
    let mut status = Status::unavailable(why);
    status.metadata_mut().insert(NOT_DONE_HEADER, MetadataValue::from_static("1"));
    if let Some(leader) = leader.and_then(|l| l.parse().ok()) {
        status.metadata_mut().insert(LEADER_HEADER, leader);
    }
    status
}

/// A proposal's failure in wire form.
pub(crate) fn refused(e: ProposeError) -> Status {
    match e {
        ProposeError::NotLeader(leader) => {
            let addr = leader.as_ref().map(|(_, addr)| addr.as_str());
            not_done("this member does not lead, or has lost its quorum; ask the leader", addr)
        }
        ProposeError::Unknown(why) => Status::unavailable(format!("outcome unknown: {why}")),
    }
}

/// The running member, if the request means this cluster.
pub(crate) fn running(shared: &Shared, cluster: &str) -> Result<Arc<Running>, Status> {
    let running = shared
        .running()
        .ok_or_else(|| not_done("this member belongs to no cluster yet: run init once", None))?;
    if *running.cluster == *cluster {
        return Ok(running);
    }
    let text = format!(
        "this is member {} of cluster {}, the request is for cluster {:?}; check the address and the data directory",
        running.member,
        running.cluster,
        beginning(cluster, 64)
    );
    Err(wrong_receiver(text))
}

/// Refuses a request that cannot be read.
fn bad(e: WireError) -> Status {
    Status::invalid_argument(e.to_string())
}

/// Refuses a batch of too many operations.
fn check_batch(ops: usize) -> Result<(), Status> {
    if ops > limits::BATCH_OPS {
        let text = format!("{ops} operations in one batch, at most {} are taken", limits::BATCH_OPS);
        return Err(Status::invalid_argument(text));
    }
    Ok(())
}

/// Waits for the group's read index, and returns it. A read changes nothing: whatever went wrong, nothing was done.
async fn confirm_read(group: &Group, limit: Duration) -> Result<u64, Status> {
    match tokio::time::timeout(limit, group.read_index()).await {
        Ok(Ok(index)) => Ok(index),
        Ok(Err(ProposeError::Unknown(why))) => Err(not_done(why, None)),
        Ok(Err(e @ ProposeError::NotLeader(_))) => Err(refused(e)),
        Err(_) => Err(not_done("no quorum answered in time", None)),
    }
}
