//! An operator's kick, and an operator's event to a user or a room.

use std::{sync::Arc, time::Duration};

use millet_core::Ran;
use millet_edge::{limits, login::Presence, stream::Message};
use millet_proto::admin::{KickClientRequest, PushEventRequest, WriteResult};
use serde::de::IgnoredAny;
use tonic::{Request, Status};

use super::refusal;
use crate::service::{Admin, write::WriteRequest};

/// Kept with an operation whose event may have been sent although the call failed.
const MAYBE_SENT: &[u8] = b"maybe sent";

pub(super) async fn kick(
    admin: &Arc<Admin>,
    request: Request<KickClientRequest>,
) -> Result<WriteResult, Status> {
    let (KickClientRequest { user, reason, .. }, asking) =
        WriteRequest::new("KickClient", request, |r| r.options.take());
    without_revision(&asking)?;
    if reason.len() > limits::KICK_BYTES {
        let (bytes, limit) = (reason.len(), limits::KICK_BYTES);
        return Err(Status::invalid_argument(format!(
            "a reason of {bytes} bytes is over the limit of {limit}"
        )));
    }
    let (handle, dry_run) = (admin.user(&user)?, asking.options.dry_run);
    let clock = admin.world.clock.clone();
    let act = async move {
        let has_session = match dry_run {
            true => handle.status().await.map(|status| status.presence == Presence::Here),
            false => handle.kick(&reason).await,
        };
        let session = match has_session.map_err(refusal)? {
            true => format!("the session of {user:?} ends, with the reason {reason:?}"),
            false => format!("{user:?} has no session"),
        };
        if !dry_run {
            // Issuers write whole seconds. A token that is issued after this answer must count as later than the kick.
            tokio::time::sleep(Duration::from_millis(1000 - clock.wall_ms() % 1000)).await;
        }
        Ok(vec![session, "the user's tokens that were issued until now are refused".into()])
    };
    admin.write_or_plan(asking, act).await
}

pub(super) async fn push(
    admin: &Arc<Admin>,
    request: Request<PushEventRequest>,
) -> Result<WriteResult, Status> {
    // Events are user data, so the audit log gets only their length.
    let without = |r: &mut PushEventRequest| {
        let length = format!("{} bytes", r.json.len());
        std::mem::replace(&mut r.json, length)
    };
    let (request, json, mut asking) =
        WriteRequest::private("PushEvent", request, |r| r.options.take(), without);
    without_revision(&asking)?;
    let PushEventRequest { to, room, event, .. } = request;
    Message::new(&event, &json).map_err(refusal)?;
    serde_json::from_str::<IgnoredAny>(&json)
        .map_err(|e| Status::invalid_argument(format!("the event's body is not JSON: {e}")))?;
    let whom = if room { "the members of" } else { "the user" };
    let steps = vec![format!("the event {event:?} ({} bytes) goes to {whom} {to:?}", json.len())];
    let nobody = |user: &str| Status::not_found(format!("the user {user:?} has no session"));
    if asking.options.dry_run {
        if room {
            admin.room(&to)?.status().await.map_err(refusal)?;
        } else if admin.user(&to)?.status().await.map_err(refusal)?.presence != Presence::Here {
            return Err(nobody(&to));
        }
        return admin.planned(&asking, steps);
    }
    let (id, mine) = (admin.name(&mut asking), admin.clone());
    let act = async move {
        // Repeating a failed write's id runs it again. That must not deliver the event twice.
        if mine.operations.lock().kept(&id).is_some_and(|kept| kept == MAYBE_SENT) {
            return Err(Status::failed_precondition(
                "the first attempt may have sent this event; to send it again, take another operation id",
            ));
        }
        let sent = match room {
            true => mine.room(&to)?.publish_json(&event, &json).await.map(|()| true),
            false => mine.user(&to)?.push_json(&event, &json).await,
        };
        if sent.as_ref().is_err_and(|e| e.ran() != Ran::No) {
            mine.operations.lock().keep(&id, MAYBE_SENT.into());
        }
        if sent.map_err(refusal)? { Ok(steps) } else { Err(nobody(&to)) }
    };
    admin.write(asking, act).await
}

fn without_revision(asking: &WriteRequest) -> Result<(), Status> {
    match asking.options.if_revision {
        0 => Ok(()),
        _ => {
            Err(Status::invalid_argument("users and rooms have no metadata revision: leave if_revision out"))
        }
    }
}
