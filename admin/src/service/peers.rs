//! Asking other nodes, one or all at once.

use std::{collections::BTreeMap, future::Future, time::Duration};

use futures::{StreamExt, stream};
use millet_core::{NodeId, SessionId, error::beginning, model::SessionInfo};
use millet_proto::wire::inspect_client::InspectClient;
use tokio::sync::SemaphorePermit;
use tonic::{Status, transport::Channel};

use super::Admin;

/// A node that has not answered by then counts as missing, so that dead nodes do not block a report.
pub(super) const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Nodes asked concurrently.
pub(super) const AT_ONCE: usize = 64;
/// The most concurrent fan-outs. Each opens a connection to every node.
pub(super) const FAN_OUTS: usize = 8;
/// The most node names that an error lists.
const LISTED: usize = 16;

/// `Inspect` at another node, or at this one.
pub(super) type Inspect = InspectClient<Channel>;

impl Admin {
    /// The newest live session of each node, ordered by node id.
    pub(super) fn nodes(&self) -> Result<Vec<SessionInfo>, Status> {
        let view = self.directory()?.view();
        let newest: BTreeMap<NodeId, &SessionInfo> = view.sessions().map(|s| (s.node.id, s)).collect();
        Ok(newest.into_values().cloned().collect())
    }

    /// The node of this name or id.
    pub(super) fn node_named(&self, text: &str) -> Result<SessionInfo, Status> {
        let nodes = self.nodes()?;
        let fits = |s: &&SessionInfo| {
            s.node.name == text || s.node.id.to_string() == text || s.node.id.0.to_string() == text
        };
        let mut found = nodes.iter().filter(fits);
        match (found.next(), found.next()) {
            (Some(one), None) => Ok(one.clone()),
            (Some(_), Some(_)) => {
                Err(Status::failed_precondition(format!("two nodes are called {text:?}: give the id")))
            }
            (None, _) => {
                let known: Vec<_> = nodes.iter().take(LISTED).map(|s| s.node.name.as_str()).collect();
                Err(Status::not_found(format!(
                    "no living node is called {:?}; there are {}",
                    beginning(text, 64),
                    known.join(", ")
                )))
            }
        }
    }

    /// The id and name of a session's node; `None` if the session is not live.
    pub(super) fn name_of(&self, session: SessionId) -> Option<(NodeId, String)> {
        let view = self.directory().ok()?.view();
        view.sessions().find(|s| s.id == session).map(|s| (s.node.id, s.node.name.clone()))
    }

    pub(super) async fn ask<T, F>(
        &self,
        node: &SessionInfo,
        ask: impl FnOnce(Inspect) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        self.ask_within(NODE_TIMEOUT, node, ask).await
    }

    /// Asks one node, with a custom timeout.
    pub(super) async fn ask_within<T, F>(
        &self,
        limit: Duration,
        node: &SessionInfo,
        ask: impl FnOnce(Inspect) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let client = InspectClient::new(self.dial.channel(&node.node.peer_addr));
        let (name, addr) = (&node.node.name, &node.node.peer_addr);
        match tokio::time::timeout(limit, ask(client)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(millet_proto::status::cause::passed_on(
                &status,
                format!("{name} ({addr}): {}", status.message()),
            )),
            Err(_) => {
                Err(Status::deadline_exceeded(format!("{name} ({addr}) did not answer within {limit:?}")))
            }
        }
    }

    /// Takes one of the [`FAN_OUTS`] permits to ask all nodes.
    pub(super) fn fan_out(&self) -> Result<SemaphorePermit<'_>, Status> {
        self.fan_outs.try_acquire().map_err(|_| {
            Status::resource_exhausted(format!(
                "{FAN_OUTS} such requests are under way at this node: ask again"
            ))
        })
    }

    /// Asks every node; answers in the order of [`Admin::nodes`].
    pub(super) async fn ask_all<T, F>(
        &self,
        ask: impl Fn(Inspect) -> F,
    ) -> Result<Vec<(SessionInfo, Result<T, Status>)>, Status>
    where
        F: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let _turn = self.fan_out()?;
        let ask = &ask;
        let all = self.nodes()?.into_iter().map(|node| async move {
            let answer = self.ask(&node, ask).await;
            (node, answer)
        });
        Ok(stream::iter(all).buffered(AT_ONCE).collect().await)
    }
}
