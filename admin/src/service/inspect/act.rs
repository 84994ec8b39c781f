//! Actions that this node performs on request: drain, undrain, deactivate, migrate, release and pause.

use std::time::Duration;

use millet_core::{GrainId, SessionId};
use millet_directory::Holder;
use millet_proto::wire::{InspectActRequest, InspectActResponse, inspect_act_request::Act};
use millet_runtime::{Deactivated, HandedTo, Migrated};
use tonic::Status;

use crate::service::Admin;

/// Caps the requested timeout. A caller that needs longer asks again.
const MAX_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn act(
    admin: &Admin,
    request: InspectActRequest,
    since: u64,
) -> Result<InspectActResponse, Status> {
    let directory = admin.directory()?;
    let own = directory.session().map(|s| s.id());
    if own != Some(SessionId(request.session)) {
        let own = own.map_or_else(|| "none".into(), |s| s.to_string());
        return Err(Status::aborted(format!(
            "its session is {own} by now, not {}: look again",
            request.session
        )));
    }
    let limit = Duration::from_millis(request.timeout_ms).min(MAX_TIMEOUT);
    let until = admin.world.clock.boottime().after(limit);
    match request.act {
        None => Err(Status::invalid_argument("what is to be done is missing")),
        Some(Act::Drain(drain)) => {
            let left = match drain.resume {
                true => directory.drain_on(until).await.map_err(Status::aborted)?,
                false => directory.drain(until).await,
            };
            Ok(InspectActResponse {
                done: left.activations == 0 && left.shards == 0,
                text: String::new(),
                activations: left.activations as u64,
                shards: left.shards as u64,
            })
        }
        Some(Act::Undrain(_)) => {
            directory.undrain(until).await.map_err(Status::failed_precondition)?;
            Ok(InspectActResponse { done: true, ..InspectActResponse::default() })
        }
        Some(Act::Deactivate(act)) => {
            let grain = admin.grain_named(act.name)?;
            admin.unless_granted_after(&grain, since)?;
            deactivate(admin, &grain, limit, act.force).await
        }
        Some(Act::Migrate(act)) => {
            let grain = admin.grain_named(act.name)?;
            admin.unless_granted_after(&grain, since)?;
            migrate(admin, &grain, SessionId(act.to), limit).await
        }
        Some(Act::Pause(act)) => super::pause::pause(admin, &act, until).await,
        Some(Act::Release(act)) => {
            let grain = admin.grain_named(act.name)?;
            let done = admin.runtime()?.release(&grain);
            Ok(InspectActResponse { done, ..InspectActResponse::default() })
        }
    }
}

async fn deactivate(
    admin: &Admin,
    grain: &GrainId,
    limit: Duration,
    force: bool,
) -> Result<InspectActResponse, Status> {
    let runtime = admin.runtime()?;
    let ended = if force {
        runtime.force_deactivate(grain, limit).await
    } else {
        runtime.deactivate(grain, limit).await
    };
    let (done, text) = match ended {
        Deactivated::Ended => (true, "its activation has ended".to_owned()),
        Deactivated::NotActive => (true, "it was not active".to_owned()),
        Deactivated::Later => (false, busy(admin, grain, "ends").await?),
    };
    Ok(InspectActResponse { done, text, ..InspectActResponse::default() })
}

async fn migrate(
    admin: &Admin,
    grain: &GrainId,
    to: SessionId,
    limit: Duration,
) -> Result<InspectActResponse, Status> {
    let done = |done, text| Ok(InspectActResponse { done, text, ..InspectActResponse::default() });
    match admin.runtime()?.migrate(grain, to, limit).await {
        Migrated::Handed(HandedTo::Holder(Holder { session, grant, .. })) if session == to => {
            done(true, format!("its lease is with {to} under grant {grant}"))
        }
        Migrated::Handed(HandedTo::Holder(Holder { session, .. })) => {
            Err(Status::aborted(format!("{session} holds {grain} by now, not {to}: look again")))
        }
        Migrated::Handed(HandedTo::Nobody) => Err(Status::failed_precondition(format!(
            "{to} may not receive {grain} any more: nobody holds it, and its next call places it"
        ))),
        Migrated::Handed(HandedTo::Unknown(why)) => Err(Status::unavailable(format!(
            "it has ended, and it is not known who holds it: {why}; see `milletctl grain show {grain}`"
        ))),
        Migrated::NotActive => Err(Status::failed_precondition(format!(
            "{grain} is not active here, or is ending: a call activates it; then migrate it"
        ))),
        Migrated::Ended => Err(Status::aborted(format!(
            "{grain} ended for another reason before it could move, and its lease is free: look again"
        ))),
        Migrated::Sharded => Err(Status::failed_precondition(format!(
            "{grain} has no lease of its own: move the shard: milletctl stub move"
        ))),
        Migrated::Later => done(false, busy(admin, grain, "moves").await?),
    }
}

/// Explains why a deactivation or migration is still pending.
async fn busy(admin: &Admin, grain: &GrainId, then: &str) -> Result<String, Status> {
    let row = admin.runtime()?.report(grain, None).await.row;
    Ok(match row.and_then(|row| row.running) {
        Some(running) => format!("{} runs for {:?}; it {then} after that", running.what, running.lasts),
        None => format!("it {then} soon"),
    })
}
