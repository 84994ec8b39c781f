//! Reads, replaces and clears a grain's stored states. The grain's owner performs a write, or an eligible node if there
//! is no owner: see `millet_runtime::StateWrite`.

use std::{sync::Arc, time::Duration};

use millet_core::{GrainId, limits, model::SessionInfo};
use millet_proto::{
    admin::{ClearStateRequest, GetStateRequest, GetStateResponse, SetStateRequest, WriteResult},
    wire::{InspectStateRequest, InspectStateResponse, inspect_state_request::Write},
};
use millet_raft_meta::client::conditional;
use millet_system_grains::data::{StoredRefusal, forget_refusal};
use tonic::{Code, Request, Status};

use super::writes::TIMEOUT_MARGIN;
use crate::service::{
    Admin,
    data::{refuse_revision, require_host, status},
    inspect::name_of,
    write::WriteRequest,
};

/// The largest state plus the rest of its message.
pub(in crate::service) const MESSAGE_BYTES: usize = limits::STATE_BYTES + 64 * 1024;
/// Covers reading a grain's states one after another.
const READ_TIMEOUT: Duration = Duration::from_secs(8);
/// Covers the running turn and the store's write. Independent of the caller's timeout.
const WRITE_TIMEOUT_MS: u64 = 30_000;

pub(super) async fn get(admin: &Admin, request: GetStateRequest) -> Result<GetStateResponse, Status> {
    let grain = admin.grain_named(request.name)?;
    let mut why = no_host(&grain);
    for node in hosts(admin, &grain)? {
        match ask(admin, &node, READ_TIMEOUT, &grain, &request.state, None, 0).await {
            Ok(answer) => return Ok(GetStateResponse { states: answer.states }),
            Err(status) if matches!(status.code(), Code::NotFound | Code::PermissionDenied) => {
                return Err(status);
            }
            Err(status) => why = status,
        }
    }
    Err(why)
}

pub(super) async fn set(
    admin: &Arc<Admin>,
    request: Request<SetStateRequest>,
) -> Result<WriteResult, Status> {
    // States are user data, so the audit log gets only their length.
    let without = |r: &mut SetStateRequest| {
        let length = format!("{} bytes", r.value.len());
        std::mem::replace(&mut r.value, length.into())
    };
    let (message, value, asking) = WriteRequest::private("SetState", request, |r| r.options.take(), without);
    let grain = admin.grain_named(message.name)?;
    let if_version = replaced(&grain, message.if_version, message.any_version)?;
    let write = Write { value: Some(value), if_version, unread: message.unread, ..Write::default() };
    change(admin, asking, grain, message.state, write).await
}

pub(super) async fn clear(
    admin: &Arc<Admin>,
    request: Request<ClearStateRequest>,
) -> Result<WriteResult, Status> {
    let (message, (), asking) = WriteRequest::private("ClearState", request, |r| r.options.take(), |_| ());
    let grain = admin.grain_named(message.name)?;
    let if_version = replaced(&grain, message.if_version, message.any_version)?;
    if let Some(refusal) = StoredRefusal::named(&message.state, if_version) {
        return forget(admin, asking, grain, refusal).await;
    }
    let write = Write { if_version, ..Write::default() };
    change(admin, asking, grain, message.state, write).await
}

/// Clears one row of a grain's answered requests, if it is a refusal. Its expiry stands for its version.
async fn forget(
    admin: &Arc<Admin>,
    asking: WriteRequest,
    grain: GrainId,
    refusal: StoredRefusal,
) -> Result<WriteResult, Status> {
    refuse_revision(&asking)?;
    require_host(admin, &grain.ty)?;
    let (node, dry_run) = (admin.runtime()?.detached(), asking.options.dry_run);
    let act = async move {
        let ends = format!("the activation of {grain} ends in good order, if there is one");
        Ok(match forget_refusal(&node, grain, refusal, dry_run).await.map_err(status)? {
            true => vec![ends, "the refusal is forgotten: a retry of its request runs again".into()],
            false => vec!["nothing: no such answer is stored".into()],
        })
    };
    admin.write_or_plan(asking, act).await
}

/// The version that a write may replace; `None`: any. The caller must choose: a retry after a lost answer must not undo
/// later saves, and another node does not know the first attempt.
fn replaced(grain: &GrainId, if_version: Option<u64>, any_version: bool) -> Result<Option<u64>, Status> {
    if if_version.is_some() == any_version {
        return Err(Status::invalid_argument(format!(
            "name either the version that may be replaced (if_version; milletctl grain state get {grain} \
             shows it), or any_version"
        )));
    }
    Ok(if_version)
}

async fn change(
    admin: &Arc<Admin>,
    asking: WriteRequest,
    grain: GrainId,
    state: String,
    write: Write,
) -> Result<WriteResult, Status> {
    let unchanged_since = asking.options.if_revision;
    let (mine, dry_run) = (admin.clone(), asking.options.dry_run);
    let act = async move {
        let node = writing_node(&mine, &grain, unchanged_since).await?;
        let size = write.value.as_ref().map(|v| v.len());
        let write = Write { dry_run, timeout_ms: WRITE_TIMEOUT_MS, session: node.id.0, ..write };
        let limit = Duration::from_millis(WRITE_TIMEOUT_MS) + 2 * TIMEOUT_MARGIN;
        let answer = ask(&mine, &node, limit, &grain, &state, Some(write), unchanged_since).await?;
        let was = answer.states.first().map_or_else(String::new, |s| {
            let size = if s.stored { format!("{} bytes", s.bytes) } else { "nothing".into() };
            format!("; it was version {}, {size}", s.version)
        });
        let ends = format!("the activation of {grain} ends in good order, if there is one");
        let becomes = match size {
            Some(bytes) => format!("{bytes} bytes"),
            None => "nothing: the grain takes its default".into(),
        };
        let done =
            format!("{} writes state {state:?}, version {}: {becomes}{was}", node.node.name, answer.version);
        Ok(vec![ends, done])
    };
    admin.write_or_plan(asking, act).await
}

/// Nodes that host a grain's type; this one first.
fn hosts(admin: &Admin, grain: &GrainId) -> Result<Vec<SessionInfo>, Status> {
    let mut hosts = admin.nodes()?;
    hosts.retain(|s| s.node.types.iter().any(|d| d.ty == grain.ty));
    hosts.sort_by_key(|s| s.node.id != admin.node);
    Ok(hosts)
}

/// The node that performs a write: the grain's owner, or else an eligible node.
async fn writing_node(admin: &Admin, grain: &GrainId, unchanged_since: u64) -> Result<SessionInfo, Status> {
    if let Some((owner, node)) = admin.owner(grain).await? {
        Admin::unless_newer(unchanged_since, owner.grant.index)?;
        let gone = || Status::aborted(format!("{} holds {grain}: it has just come or gone", owner.session));
        return node.ok_or_else(gone);
    }
    let view = admin.directory()?.view();
    let host = hosts(admin, grain)?.into_iter().find(|s| view.is_eligible(s, &grain.ty));
    host.ok_or_else(|| no_host(grain))
}

fn no_host(grain: &GrainId) -> Status {
    Status::failed_precondition(format!(
        "no node that could be asked hosts grains of type {}: start one that does",
        grain.ty
    ))
}

async fn ask(
    admin: &Admin,
    node: &SessionInfo,
    limit: Duration,
    grain: &GrainId,
    state: &str,
    write: Option<Write>,
    unchanged_since: u64,
) -> Result<InspectStateResponse, Status> {
    let ask = InspectStateRequest {
        cluster: admin.cluster()?.into(),
        name: Some(name_of(grain)),
        state: state.to_owned(),
        write,
    };
    let ask = conditional(Request::new(ask), unchanged_since);
    let answer = admin.ask_within(limit, node, |client| async move {
        client.max_decoding_message_size(MESSAGE_BYTES).state(ask).await
    });
    answer.await.map_err(|status| match status.code() {
        Code::Unimplemented => Status::failed_precondition(format!(
            "{} runs an older build, which cannot do this: upgrade it first",
            node.node.name
        )),
        _ => status,
    })
}
