//! Tells the client of a connected user to fetch.
//!
//! The hint goes straight to the gateway. In the user's stream it would take an offset that older clients do not count.

use std::time::Duration;

use millet_core::{ErrorKind, GrainId, PlatformError, envelope::no_context};
use millet_edge::protocol::{Hint, Request as _};
use millet_edge_grains::UserHandle;
use millet_runtime::Detached;

/// How long a turn of the outbox waits for its hint.
const WAIT: Duration = Duration::from_millis(500);

/// True if the user's client will fetch: it gets the hint, or has to log in or resume first.
pub(crate) async fn give(out: Detached, user: &str) -> bool {
    let given = tokio::time::timeout(WAIT, tell_gateway(out, user)).await;
    let is_given = matches!(given, Ok(Ok(())));
    if !is_given {
        tracing::debug!(?user, ?given, "a hint has failed, and will be repeated");
    }
    is_given
}

async fn tell_gateway(out: Detached, user: &str) -> Result<(), PlatformError> {
    let Some(gateway) = UserHandle::new(out.clone(), user).status().await?.gateway else { return Ok(()) };
    let (to, hint) = ((GrainId::of_gateway(gateway), Hint::METHOD), Hint { user: user.into() });
    match Hint::reply(out.call(to, hint.encode(), no_context(), WAIT).await) {
        // A gateway of 0.1.0, whose clients cannot fetch.
        Err(error) if matches!(error.kind(), ErrorKind::NoSuchMethod { .. }) => Ok(()),
        Ok(false) => {
            tracing::warn!(
                ?user,
                ?gateway,
                "confirmed pushes wait; build the gateway with .confirmed_pushes()"
            );
            Ok(())
        }
        answer => answer.map(drop),
    }
}
