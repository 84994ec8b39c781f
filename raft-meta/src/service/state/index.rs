//! Serves requests for indexes. The first one that changes anything moves the cluster to their feature level.

use millet_core::store::index::{IndexAnswer, IndexRequest};
use millet_proto::{state::result_to_wire, wire};
use tonic::{Response, Status};

use super::{Service, propose, read};
use crate::{
    client::state_client,
    machine::INDEX_LEVEL,
    member::Running,
    service::{
        forward::{Route, pass_on, route},
        not_done, running,
    },
    state::{StateCommand, indexes},
};

impl Service {
    pub(super) async fn serve_index(
        &self,
        message: wire::StateIndexRequest,
    ) -> Result<Response<wire::StateIndexResponse>, Status> {
        let running = running(&self.0, &message.cluster)?;
        // Only the leader of `meta` knows the level for certain, and can raise it.
        let is_below = self.0.feature_level(&running) < INDEX_LEVEL;
        let leadership =
            if is_below { running.leadership() } else { running.state.leadership().borrow().clone() };
        if let Route::There(addr) = route(&running, &leadership, message.forwarded)? {
            let message = wire::StateIndexRequest { forwarded: true, ..message };
            return pass_on(&running.forward, &addr, async move |to| state_client(to).index(message).await)
                .await;
        }
        let request = indexes::decode_request(&message.request)
            .ok_or_else(|| Status::invalid_argument("the request for an index is unreadable"))?;
        let answer = match request {
            IndexRequest::Update(_) if is_below => return Err(raise_level(&running).await),
            _ if is_below => return Err(Status::unimplemented("the cluster has no indexes yet")),
            IndexRequest::List(ty) => IndexAnswer::List(read(&running, move |rows| rows.indexes(&ty)).await?),
            IndexRequest::Read(range) => {
                IndexAnswer::Page(read(&running, move |rows| rows.entries(&range)).await?)
            }
            IndexRequest::Update(_) | IndexRequest::Purge(..) => {
                let command =
                    StateCommand::Index { request: message.request, quota_bytes: self.0.quota.bytes() };
                let mut results = propose(&running, command).await?;
                self.note_quota(&mut results);
                match results.pop() {
                    Some(Err(error)) => {
                        let refusal = result_to_wire(Err(error));
                        return Ok(Response::new(wire::StateIndexResponse { refusal, ..Default::default() }));
                    }
                    result => IndexAnswer::Done(result.is_some()),
                }
            }
        };
        Ok(Response::new(wire::StateIndexResponse { answer: indexes::encode_answer(&answer), refusal: None }))
    }
}

/// The client sends its request again once the level is raised.
async fn raise_level(running: &Running) -> Status {
    match running.raise_level_to(INDEX_LEVEL).await {
        true => not_done("the cluster is moving to the feature level of indexes", None),
        false => Status::unimplemented("not every member knows indexes yet"),
    }
}
