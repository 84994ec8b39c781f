//! Forwards a request to the leader, at most once, and tells the client the leader's address.

use std::future::Future;

use tonic::{Request, Response, Status, transport::Channel};

use super::{not_done, running};
use crate::{
    client::never_connected,
    headers::LEADER_HEADER,
    member::{Forward, Running, Shared},
    raft::{Leadership, is_wrong_receiver},
};

/// Where a request that only a leader can serve goes.
pub(super) enum Route {
    /// This member leads.
    Here,
    /// To the leader, at this address.
    There(String),
}

/// Serves a request that needs the leader of `meta`: with `here` if this member leads, else with `there`, which sends
/// it to the leader. `routing` gives the request's cluster, and its mark that it has been passed on.
pub(super) async fn at_leader<Q, A, F>(
    shared: &Shared,
    request: Request<Q>,
    routing: fn(&mut Q) -> (&str, &mut bool),
    here: impl AsyncFnOnce(&Running, Q) -> Result<A, Status>,
    there: impl FnOnce(Channel, Request<Q>) -> F,
) -> Result<Response<A>, Status>
where
    F: Future<Output = Result<Response<A>, Status>>,
{
    let mut message = request.into_inner();
    let (cluster, forwarded) = routing(&mut message);
    let running = running(shared, cluster)?;
    match route(&running, &running.leadership(), *forwarded)? {
        Route::Here => here(&running, message).await.map(Response::new),
        Route::There(addr) => {
            *forwarded = true;
            pass_on(&running.forward, &addr, |channel| there(channel, Request::new(message))).await
        }
    }
}

/// Routes a request by this member's view of the leadership.
pub(super) fn route(running: &Running, leadership: &Leadership, forwarded: bool) -> Result<Route, Status> {
    match &leadership.leader {
        _ if leadership.own => Ok(Route::Here),
        Some((id, addr)) if *id != running.member && !forwarded => Ok(Route::There(addr.clone())),
        Some((_, addr)) => Err(not_done("this member does not lead; ask the leader", Some(addr))),
        None => Err(not_done("no leader is known: an election is under way, or most members are down", None)),
    }
}

/// Forwards a request, and adds the leader hint so that the client's next request goes there directly. A request that
/// never reached the leader is marked as not done.
pub(super) async fn pass_on<A, F>(
    forward: &Forward,
    addr: &str,
    send: impl FnOnce(Channel) -> F,
) -> Result<Response<A>, Status>
where
    F: Future<Output = Result<Response<A>, Status>>,
{
    let answer = forward.ask(addr, send).await;
    let mut answer =
        answer.map_err(|status| match never_connected(&status) || is_wrong_receiver(&status) {
            true => not_done(format!("the leader at {addr} is not reached: {}", status.message()), None),
            false => status,
        })?;
    if let Ok(hint) = addr.parse() {
        answer.metadata_mut().insert(LEADER_HEADER, hint);
    }
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Dial, Timing, headers::NOT_DONE_HEADER};

    #[tokio::test]
    async fn only_a_request_that_never_reached_the_leader_is_marked_not_done() {
        let marked = async |failure: Status| {
            let dial = Dial::new(|_| tonic::transport::Endpoint::from_static("http://leader").connect_lazy());
            let forward = Forward::new(dial, Timing::default());
            let passed = pass_on::<(), _>(&forward, "leader:7400", |_| async { Err(failure) }).await;
            passed.expect_err("it failed").metadata().contains_key(NOT_DONE_HEADER)
        };
        assert!(marked(Status::from_error(Box::new(tonic::ConnectError("no such name".into())))).await);
        assert!(!marked(Status::unavailable("the connection broke")).await);
    }
}
