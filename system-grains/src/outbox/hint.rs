//! Tells the clients of a connected user to fetch.
//!
//! The hint goes straight to the gateway. In the user's stream it would take an offset that older clients do not count.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use millet_core::{ErrorKind, GrainId, PlatformError, SessionId, envelope::no_context};
use millet_edge::protocol::{Hint, Request as _};
use millet_runtime::Detached;

use crate::players::UserHandle;

/// How long a turn of the outbox waits for its hint.
const WAIT: Duration = Duration::from_millis(500);

/// True if each client of the user will fetch: it gets the hint, or has to log in or resume first.
pub(crate) async fn give(out: Detached, user: &str) -> bool {
    let given = tokio::time::timeout(WAIT, tell_gateways(out, user)).await;
    let is_given = matches!(given, Ok(Ok(())));
    if !is_given {
        tracing::debug!(?user, ?given, "a hint has failed, and will be repeated");
    }
    is_given
}

async fn tell_gateways(out: Detached, user: &str) -> Result<(), PlatformError> {
    let status = UserHandle::new(out.clone(), user).status().await?;
    // A worker of 0.1.0 lists no sessions.
    let gateways: BTreeSet<_> =
        status.sessions.iter().filter_map(|it| it.gateway).chain(status.gateway).collect();
    join_all(gateways.into_iter().map(|gateway| tell_gateway(&out, gateway, user)))
        .await
        .into_iter()
        .collect()
}

async fn tell_gateway(out: &Detached, gateway: SessionId, user: &str) -> Result<(), PlatformError> {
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
