//! `StoreService`: the database of each node, its adoption, and the move into it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream};
use millet_core::{
    GrainType,
    model::SessionInfo,
    store::{Database, DatabaseStatus, Finding, MovePhase, MoveProgress, Severity},
};
use millet_proto::{
    admin::{self, NodeStore, StorePhase, StoreVerdict, store_service_server::StoreService},
    wire::InspectStoreRequest,
};
use tonic::{Code, Request, Response, Status};

use super::{
    Admin, Answer,
    data::{at, named, refuse_revision, status},
    peers::AT_ONCE,
    write::WriteRequest,
};

/// A node may first wait for its database. `milletctl` waits ten seconds.
const STATUS_TIMEOUT: Duration = Duration::from_secs(8);

/// Serves `StoreService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl StoreService for Service {
    async fn get_store_status(
        &self,
        _: Request<admin::GetStoreStatusRequest>,
    ) -> Answer<admin::GetStoreStatusResponse> {
        let nodes = all(&self.0).await?;
        Ok(Response::new(admin::GetStoreStatusResponse { disagreements: disagreements(&nodes), nodes }))
    }

    async fn adopt_store(
        &self,
        request: Request<admin::AdoptStoreRequest>,
    ) -> Answer<admin::AdoptStoreResponse> {
        let (message, asking) = WriteRequest::new("AdoptStore", request, |r| r.options.take());
        refuse_revision(&asking)?;
        let act = adopt(database(&self.0)?, message.owner, asking.options.dry_run);
        Ok(Response::new(admin::AdoptStoreResponse {
            result: Some(self.0.write_or_plan(asking, act).await?),
        }))
    }

    async fn move_store(
        &self,
        request: Request<admin::MoveStoreRequest>,
    ) -> Answer<admin::MoveStoreResponse> {
        let (message, asking) = WriteRequest::new("MoveStore", request, |r| named(&mut r.operation_id));
        let act = Box::pin(move_some(&self.0, &message));
        if message.dry_run { act.await } else { self.0.step(asking, act).await }
    }
}

fn database(admin: &Admin) -> Result<Arc<dyn Database>, Status> {
    admin.database.get().cloned().flatten().ok_or_else(|| {
        Status::failed_precondition(
            "this node has no database: set node.state_store on every node, and restart them",
        )
    })
}

async fn adopt(database: Arc<dyn Database>, owner: String, dry_run: bool) -> Result<Vec<String>, Status> {
    let found = database.status().await;
    if !dry_run {
        database.adopt(&owner).await.map_err(status)?;
    } else if found.owner != owner {
        let (name, owner) = (found.name, found.owner);
        return Err(Status::invalid_argument(format!(
            "the owner of {name} is {owner:?}: see `milletctl store status`"
        )));
    }
    Ok(vec![
        format!("this cluster becomes the owner of {}", found.name),
        format!("{owner} can no longer use it"),
    ])
}

async fn move_some(admin: &Admin, request: &admin::MoveStoreRequest) -> Answer<admin::MoveStoreResponse> {
    let (database, view) = (database(admin)?, admin.directory()?.view());
    let names = view.type_names().into_iter().chain(request.types.iter().map(String::as_str));
    let types: Result<Vec<_>, _> = names.map(GrainType::new).collect();
    let types = types.map_err(|e| Status::invalid_argument(e.to_string()))?;
    let DatabaseStatus { name, mut progress, .. } = database.status().await;
    // The first step seals the built-in store for good.
    if request.dry_run || progress.phase == MovePhase::Waiting {
        may_move(&all(admin).await?)?;
    }
    if !request.dry_run {
        progress = database.move_some(&types).await.map_err(status)?;
    }
    Ok(Response::new(admin::MoveStoreResponse { database: name, progress: Some(shown(progress)) }))
}

/// This node's stores, without its name.
pub(super) async fn own(admin: &Admin) -> Result<NodeStore, Status> {
    let own_stores = millet_system_grains::data::stores(&admin.runtime()?.detached()).added();
    let mut node = NodeStore { own_stores, ..NodeStore::default() };
    if let Ok(database) = database(admin) {
        let DatabaseStatus { name, id, owner, progress, findings } = database.status().await;
        let findings = findings.into_iter().map(finding).collect();
        node.database =
            Some(admin::DatabaseState { name, id, owner, progress: Some(shown(progress)), findings });
    }
    Ok(node)
}

/// The stores of every living node, and of this one even if it has no session.
async fn all(admin: &Admin) -> Result<Vec<NodeStore>, Status> {
    let (_turn, sessions) = (admin.fan_out()?, admin.nodes()?);
    let asked: Vec<_> = sessions.iter().map(|session| one(admin, session)).collect();
    let mut nodes: Vec<_> = stream::iter(asked).buffered(AT_ONCE).collect().await;
    if sessions.iter().all(|session| session.node.id != admin.node) {
        nodes.push(NodeStore { node_name: admin.node.to_string(), ..own(admin).await? });
    }
    nodes.sort_by(|a, b| a.node_name.cmp(&b.node_name));
    Ok(nodes)
}

async fn one(admin: &Admin, session: &SessionInfo) -> NodeStore {
    let ask = async {
        if session.node.id == admin.node {
            return own(admin).await;
        }
        let request = InspectStoreRequest { cluster: admin.cluster()?.into() };
        admin.data_of(session).store(request).await.map(Response::into_inner)
    };
    let late = |_| Err(Status::deadline_exceeded(format!("no answer within {STATUS_TIMEOUT:?}")));
    let node = match tokio::time::timeout(STATUS_TIMEOUT, ask).await.unwrap_or_else(late) {
        Ok(node) => node,
        // A build without this method has no database.
        Err(status) if status.code() == Code::Unimplemented => NodeStore::default(),
        Err(status) => NodeStore { problem: at(session, &status).message().into(), ..NodeStore::default() },
    };
    NodeStore { node_name: session.node.name.clone(), ..node }
}

/// One line for each database that some nodes have, if they do not all have the same. URLs may differ; ids may not.
fn disagreements(nodes: &[NodeStore]) -> Vec<String> {
    let mut by_id = BTreeMap::<_, Vec<&str>>::new();
    for node in nodes.iter().filter(|node| node.problem.is_empty()) {
        by_id
            .entry(node.database.as_ref().map(|database| &database.id[..]))
            .or_default()
            .push(&node.node_name);
    }
    by_id.remove(&Some(""));
    let line = |(id, names): (&Option<&str>, &Vec<&str>)| match id {
        Some(id) => format!("database {id}: {}", names.join(", ")),
        None => format!("no database, or an older build: {}", names.join(", ")),
    };
    if by_id.len() > 1 { by_id.iter().map(line).collect() } else { Vec::new() }
}

/// Whether every node is known to have the same database.
fn may_move(nodes: &[NodeStore]) -> Result<(), Status> {
    let differences = disagreements(nodes).join("; ");
    if !differences.is_empty() {
        let why = format!("the nodes differ ({differences}): give every node the same node.state_store");
        return Err(Status::failed_precondition(why));
    }
    nodes.iter().try_for_each(|node| match &node.database {
        _ if !node.problem.is_empty() => Err(Status::unavailable(&node.problem)),
        Some(database) if database.id.is_empty() => Err(Status::unavailable(format!(
            "{} cannot use {}: see `milletctl store status`",
            node.node_name, database.name
        ))),
        Some(_) | None => Ok(()),
    })
}

fn shown(MoveProgress { phase, state_count, row_count, bytes }: MoveProgress) -> admin::StoreProgress {
    let phase = match phase {
        MovePhase::Waiting => StorePhase::Waiting,
        MovePhase::Moving => StorePhase::Moving,
        MovePhase::Done => StorePhase::Done,
    };
    admin::StoreProgress { phase: phase.into(), states: state_count, rows: row_count, bytes }
}

fn finding(Finding { subject, severity, text }: Finding) -> admin::StoreFinding {
    let verdict = match severity {
        Severity::Good => StoreVerdict::Good,
        Severity::Warning => StoreVerdict::Warning,
        Severity::Error => StoreVerdict::Error,
    };
    admin::StoreFinding { subject, verdict: verdict.into(), text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_begins_only_if_every_node_has_shown_the_same_database() {
        let with = |id: &str| NodeStore {
            database: Some(admin::DatabaseState { id: id.into(), ..Default::default() }),
            ..Default::default()
        };
        let silent = NodeStore { problem: "no answer".into(), ..Default::default() };
        for (other, refusal) in [
            (with("a"), None),
            (with("b"), Some(Code::FailedPrecondition)),
            (NodeStore::default(), Some(Code::FailedPrecondition)),
            (with(""), Some(Code::Unavailable)),
            (silent, Some(Code::Unavailable)),
        ] {
            assert_eq!(may_move(&[with("a"), other]).err().map(|status| status.code()), refusal);
        }
    }
}
