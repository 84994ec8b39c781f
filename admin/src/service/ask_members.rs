//! Requests to the metadata members: lease holders, lease history, and commands for the leader.

use std::time::Duration;

use millet_core::{GrainId, GrainType, Key, error::beginning, lease::Holder};
use millet_directory::View;
use millet_proto::{
    admin::{GetLeaseHistoryResponse, GrainName},
    wire::{
        InspectHistoryRequest, InspectLeasesRequest, InspectLeasesResponse, LookupRequest,
        inspect_client::InspectClient, meta_client::MetaClient,
    },
};
use millet_raft_meta::client::{MetaError, SteerClient};
use tonic::Status;

use super::Admin;

/// A member that has not answered by then is skipped.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// Parses a grain's name, using the key kind of its type.
pub(super) fn grain_of(view: &View, name: Option<&GrainName>) -> Result<GrainId, Status> {
    let name = name.ok_or_else(|| Status::invalid_argument("the grain's name is missing"))?;
    let ty = type_of(view, &name.r#type)?;
    let kind = view.type_row(&ty).map(|row| row.keys).ok_or_else(|| unknown(view, &name.r#type))?;
    let key = Key::parse(kind, &name.key).map_err(|e| Status::invalid_argument(e.to_string()))?;
    Ok(GrainId::new(ty, key))
}

/// A type that the cluster knows.
pub(super) fn type_of(view: &View, name: &str) -> Result<GrainType, Status> {
    let ty = GrainType::new(name).ok().filter(|ty| view.type_row(ty).is_some());
    ty.ok_or_else(|| unknown(view, name))
}

fn unknown(view: &View, name: &str) -> Status {
    let known = view.type_names().join(", ");
    Status::not_found(format!("no node hosts a grain type {:?}; there are {known}", beginning(name, 64)))
}

impl Admin {
    /// The holder of a leased grain, confirmed by a quorum.
    pub(super) async fn holder(&self, grain: &GrainId) -> Result<Option<Holder>, Status> {
        let mut why = Status::unavailable("this node keeps its metadata in memory, or knows no member");
        for addr in &self.dial.members(&self.members) {
            let ask = LookupRequest {
                cluster: self.cluster()?.into(),
                grains: vec![grain.clone().into()],
                forwarded: false,
            };
            let mut client = MetaClient::new(self.dial.channel(addr));
            match tokio::time::timeout(MEMBER_TIMEOUT, client.lookup(ask)).await {
                Ok(Ok(answer)) => {
                    let held = answer.into_inner().results.pop().and_then(|result| result.held);
                    let held = held.map(Holder::try_from).transpose();
                    return held.map_err(|e| Status::internal(format!("an answer that cannot be read: {e}")));
                }
                Ok(Err(status)) => why = status,
                Err(_) => why = Status::unavailable(format!("the member at {addr} did not answer")),
            }
        }
        Err(Status::unavailable(format!("metadata store: {}", why.message())))
    }

    /// Lease counts and holders, from the member with the highest revision.
    pub(super) async fn leases(&self, names: &[GrainName]) -> Result<InspectLeasesResponse, Status> {
        let ask = InspectLeasesRequest { cluster: self.cluster()?.into(), names: names.to_vec() };
        let answers =
            self.ask_each(|mut c, ask: InspectLeasesRequest| async move { c.leases(ask).await }, &ask);
        answers.await?.into_iter().max_by_key(|answer| answer.revision).ok_or_else(no_member)
    }

    /// A lease's history, from the member whose history is most complete.
    pub(super) async fn lease_history(&self, name: &GrainName) -> Result<GetLeaseHistoryResponse, Status> {
        let ask = InspectHistoryRequest { cluster: self.cluster()?.into(), name: Some(name.clone()) };
        let answers =
            self.ask_each(|mut c, ask: InspectHistoryRequest| async move { c.history(ask).await }, &ask);
        let told = |answer: &GetLeaseHistoryResponse| {
            let timed = answer.events.iter().filter(|e| e.time_ms > 0).count();
            (std::cmp::Reverse(answer.known_from), answer.events.len(), timed)
        };
        answers.await?.into_iter().max_by_key(told).ok_or_else(no_member)
    }

    /// Asks every member and returns the successful answers. Fails if there are only refusals.
    pub(super) async fn ask_each<Q: Clone, T, F>(
        &self,
        ask: impl Fn(InspectClient<tonic::transport::Channel>, Q) -> F,
        message: &Q,
    ) -> Result<Vec<T>, Status>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let members = self.dial.members(&self.members);
        let asked = members.iter().map(|addr| {
            let answer = ask(InspectClient::new(self.dial.channel(addr)), message.clone());
            async move { tokio::time::timeout(MEMBER_TIMEOUT, answer).await.ok() }
        });
        let (mut good, mut refused) = (Vec::new(), None);
        for answer in futures::future::join_all(asked).await.into_iter().flatten() {
            match answer {
                Ok(answer) => good.push(answer.into_inner()),
                Err(status) => refused = Some(status),
            }
        }
        match refused {
            Some(status) if good.is_empty() => Err(status),
            _ => Ok(good),
        }
    }

    /// A client for commands to the metadata leader.
    pub(super) fn steer(&self) -> Result<SteerClient, Status> {
        if self.members.is_empty() {
            return Err(Status::failed_precondition(
                "this node keeps its metadata in memory: it steers nothing",
            ));
        }
        Ok(SteerClient::new(self.cluster()?, &self.members, self.dial.clone()))
    }
}

pub(super) fn no_member() -> Status {
    Status::unavailable("no metadata member answers (milletctl meta status)")
}

pub(super) fn refused(e: MetaError) -> Status {
    match e {
        MetaError::Unavailable(why) => Status::unavailable(why),
        e @ (MetaError::SessionNotAlive(_) | MetaError::Refused(_)) => {
            Status::failed_precondition(e.to_string())
        }
    }
}

/// As [`refused`], for a command with a revision.
pub(super) fn refused_by(leader: &SteerClient, e: MetaError) -> Status {
    match e {
        MetaError::Refused(why) if leader.is_outdated() => Status::aborted(why),
        e => refused(e),
    }
}
