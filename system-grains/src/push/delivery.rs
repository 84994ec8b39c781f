//! One try to bring an event to one user or room.

use std::time::Duration;

use millet_core::{ErrorKind, PlatformError, Ran, limits};
use millet_runtime::Detached;

use crate::{
    outbox::{Confirmed, ConfirmedPush as _, is_full},
    players::{RoomHandle, UserHandle},
    push::{
        plan::Tried,
        request::{Content, Kind},
    },
};

/// Longer than a call's deadline, whose error says more.
const PATIENCE: Duration = limits::DEFAULT_DEADLINE.saturating_add(Duration::from_secs(2));

/// An outbox knows a repeat by `id`.
pub(crate) async fn try_once(out: Detached, content: &Content, id: &str, to: &str) -> Tried {
    match tokio::time::timeout(PATIENCE, push(out, content, id, to)).await {
        Ok(Ok(true)) => Tried::Sent,
        Ok(Ok(false)) => Tried::Away,
        Ok(Err(error)) if is_final(&error) => Tried::Refused(error.to_string()),
        Ok(Err(error)) if error.ran() != Ran::No => Tried::Unknown(error.to_string()),
        Ok(Err(error)) => Tried::Later(error.to_string()),
        Err(_) => Tried::Unknown(format!("no answer within {PATIENCE:?}")),
    }
}

async fn push(out: Detached, content: &Content, id: &str, to: &str) -> Result<bool, PlatformError> {
    let Content { kind, event, json } = content;
    match *kind {
        Kind::Plain => UserHandle::new(out, to).push_json(event, json).await,
        Kind::Room => RoomHandle::new(out, to).publish_json(event, json).await.map(|()| true),
        Kind::Confirmed { expires_after_s } => {
            let push = Confirmed::json(event, json)?.expires_after(Duration::from_secs(expires_after_s));
            UserHandle::new(out, to).push_confirmed_once(id, push).await.map(|()| true)
        }
    }
}

fn is_final(error: &PlatformError) -> bool {
    is_full(error)
        || matches!(
            error.kind(),
            ErrorKind::BadArgument { .. } | ErrorKind::BadKey { .. } | ErrorKind::TooLarge { .. }
        )
}
