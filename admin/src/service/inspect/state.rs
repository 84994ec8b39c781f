//! Stored states of one grain, as this node reads and writes them for another node's admin service.

use std::{sync::Arc, time::Duration};

use millet_core::{
    GrainId, SessionId,
    store::{StateStore, StoreError, Version},
};
use millet_proto::{
    admin,
    wire::{InspectStateRequest, InspectStateResponse, inspect_state_request::Write},
};
use millet_runtime::{
    Detached, NotWritten, StateWrite, StateWritten, StoredState,
    commit::fields::{retry::catch_store_panic, slots::Slot},
    data,
};
use tonic::Status;

use crate::service::Admin;

/// Caps the requested timeout. A caller that needs longer asks again.
const MAX_TIMEOUT: Duration = Duration::from_secs(60);
/// Its value is not shown, because the build that declared it may have made it secret.
const UNDECLARED: &str = "this build does not declare it; if it was renamed, use `formerly`; milletctl data export shows its value";

pub(super) async fn state(
    admin: &Admin,
    mut request: InspectStateRequest,
    since: u64,
) -> Result<InspectStateResponse, Status> {
    let grain = admin.grain_named(request.name)?;
    let runtime = admin.runtime()?;
    let node = runtime.detached();
    let slots = runtime.declared_slots(&grain).and_then(Result::ok).unwrap_or_default();
    if let Some(slot) = slots.iter().find(|slot| slot.declared_name() == request.state) {
        request.state = slot.name.into();
    }
    let write = match request.write {
        Some(write) if !write.dry_run => {
            admin.unless_granted_after(&grain, since)?;
            return written(admin, &grain, request.state, write).await;
        }
        write => write,
    };
    let mut stored = runtime.stored_states(&grain).await.map_err(Status::unavailable)?;
    let is_declared = stored.iter().any(|s| s.name == request.state);
    let others = if is_declared { Vec::new() } else { undeclared(&node, &grain, &slots).await };
    if let Some(other) = others.iter().find(|other| other.name == request.state) {
        return Err(Status::failed_precondition(format!(
            "state {:?} is stored: {}",
            other.name, other.problem
        )));
    }
    if !request.state.is_empty() {
        let known: Vec<_> = stored.iter().map(|s| s.name).collect();
        let none = || NotWritten::NoSuchState { state: request.state.clone(), known: known.join(", ") };
        let at = stored.iter().position(|s| s.name == request.state).ok_or_else(|| refused(none()))?;
        stored = vec![stored.swap_remove(at)];
    }
    let Some(write) = write else {
        let whole = !request.state.is_empty();
        if whole {
            admin.refuse_secret(&grain, &request.state)?;
        }
        let states = stored.into_iter().map(|s| shown(s, whole)).chain(others).collect();
        return Ok(InspectStateResponse { states, version: 0 });
    };
    let version = stored.first().map_or(Version(0), |s| s.version);
    let states = stored.into_iter().map(|s| shown(s, false)).collect();
    let write = state_write(request.state, write);
    if let Some(wanted) = write.if_version.filter(|wanted| *wanted != version) {
        return Err(refused(NotWritten::Version { stored: version, wanted }));
    }
    runtime.check_state(&grain, &write).map_err(refused)?;
    Ok(InspectStateResponse { states, version: version.0 + 1 })
}

/// What the node's stores have of a grain beside its declared `slots`. A store that fails gets a row, too.
async fn undeclared(node: &Detached, grain: &GrainId, slots: &[Arc<Slot>]) -> Vec<admin::StoredState> {
    let (mut stores, mut found) = (data::stores(node), Vec::new());
    stores.sort_by(|a, b| a.0.cmp(&b.0));
    for (at, (name, store)) in stores.iter().enumerate() {
        if stores[..at].iter().any(|(_, earlier)| Arc::ptr_eq(earlier, store)) {
            continue;
        }
        match catch_store_panic(undeclared_in(store, grain, slots)).await {
            Ok(states) => found.extend(states),
            Err(StoreError::Unsupported(_)) => {}
            Err(error) => found.push(admin::StoredState {
                name: format!("{name}:*"),
                problem: format!("this store was not searched for undeclared states: {error}"),
                ..Default::default()
            }),
        }
    }
    found
}

async fn undeclared_in(
    store: &Arc<dyn StateStore>,
    grain: &GrainId,
    slots: &[Arc<Slot>],
) -> Result<Vec<admin::StoredState>, StoreError> {
    let mut found = Vec::new();
    for name in store.slots(&grain.ty).await? {
        if name.starts_with("millet.") || slots.iter().any(|s| s.name == name && Arc::ptr_eq(&s.store, store))
        {
            continue;
        }
        let stored = store.look(grain, &name).await?;
        if let Some(value) = stored.value {
            let (version, bytes, problem) = (stored.version.0, value.len() as u64, UNDECLARED.into());
            found.push(admin::StoredState { name, version, stored: true, bytes, value: None, problem });
        }
    }
    Ok(found)
}

async fn written(
    admin: &Admin,
    grain: &GrainId,
    state: String,
    write: Write,
) -> Result<InspectStateResponse, Status> {
    if admin.directory()?.session().map(|s| s.id()) != Some(SessionId(write.session)) {
        return Err(Status::aborted("its session is another one by now: look again"));
    }
    let limit = Duration::from_millis(write.timeout_ms).min(MAX_TIMEOUT);
    let (runtime, write) = (admin.runtime()?, state_write(state.clone(), write));
    // Validate first, so that an invalid write does not end the activation.
    runtime.check_state(grain, &write).map_err(refused)?;
    let StateWritten { was, was_bytes, version } =
        runtime.write_state(grain, write, limit).await.map_err(refused)?;
    let before = admin::StoredState {
        name: state,
        version: was.0,
        stored: was_bytes.is_some(),
        bytes: was_bytes.map_or(0, |bytes| bytes as u64),
        ..admin::StoredState::default()
    };
    Ok(InspectStateResponse { states: vec![before], version: version.0 })
}

fn state_write(state: String, write: Write) -> StateWrite {
    StateWrite { state, value: write.value, if_version: write.if_version.map(Version), unread: write.unread }
}

fn shown(stored: StoredState, whole: bool) -> admin::StoredState {
    let StoredState { name, version, value, problem } = stored;
    admin::StoredState {
        name: name.into(),
        version: version.0,
        stored: value.is_some(),
        bytes: value.as_ref().map_or(0, |v| v.len() as u64),
        value: value.filter(|_| whole),
        problem: problem.unwrap_or_default(),
    }
}

/// The status code tells the caller whether the write may have happened.
fn refused(why: NotWritten) -> Status {
    let text = why.to_string();
    match why {
        NotWritten::NoSuchState { .. } => Status::not_found(text),
        NotWritten::Version { .. } => Status::aborted(text),
        NotWritten::Unfit(_) => Status::invalid_argument(text),
        NotWritten::Refused(_) | NotWritten::Late(_) => Status::failed_precondition(text),
        NotWritten::Unknown(_) => Status::unknown(text),
    }
}
