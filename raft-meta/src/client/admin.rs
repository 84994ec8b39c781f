//! Sends administrators' commands from a node to the metadata leader.

use std::sync::atomic::{AtomicBool, Ordering};

use millet_core::{GrainType, SessionId, ShardId};
use millet_proto::{
    admin::LabelChange,
    wire::{self, steer_client::SteerClient as Wire},
};
use tonic::{Request, Response, Status, transport::Channel};

use super::{
    MetaError,
    channels::{Channels, Failure, attempt_timeout, backoff},
    condition::{conditional, is_outdated},
};
use crate::Dial;

/// Enough attempts to outlast an election.
const ATTEMPTS: u32 = 8;

/// A shard move.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Moving {
    /// The grain type that the shard belongs to.
    pub ty: GrainType,
    /// The shard that moves.
    pub shard: ShardId,
    /// The session that releases the shard.
    pub from: SessionId,
    /// The session that gets the shard.
    pub to: SessionId,
}

/// Sends administrators' commands to any member, which forwards them to the leader.
pub struct SteerClient {
    channels: Channels,
    if_revision: u64,
    is_outdated: AtomicBool,
}

impl SteerClient {
    /// Connects when first used. `members`: addresses of metadata members, at least one.
    pub fn new(cluster: &str, members: &[String], dial: Dial) -> Self {
        Self {
            channels: Channels::new(cluster, members, dial),
            if_revision: 0,
            is_outdated: AtomicBool::new(false),
        }
    }

    /// Has the leader refuse a move, a pin, a label or a reshard whose target has changed after `revision`. 0 is no condition.
    #[must_use]
    pub fn if_revision(self, revision: u64) -> Self {
        Self { if_revision: revision, ..self }
    }

    /// Whether the leader has refused a command because of [`SteerClient::if_revision`].
    pub fn is_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Relaxed)
    }

    /// Stops the renewal of a session (a dry run with `only_check`), and returns its time to live in milliseconds. A
    /// new leader does not know of the eviction, so repeat it until the session has ended.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown; repeating is safe.
    pub async fn evict(&self, session: SessionId, only_check: bool) -> Result<u64, MetaError> {
        let cluster = self.channels.cluster.to_string();
        let message = wire::EvictSessionRequest { cluster, forwarded: false, session: session.0, only_check };
        let send = |channel, m| async move { Wire::new(channel).evict(m).await };
        Ok(self.ask(message, send, true).await?.ttl_ms)
    }

    /// Begins to give a shard to a session, or only asks whether it could.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown; repeating is safe.
    pub async fn move_shard(
        &self,
        ty: &GrainType,
        shard: ShardId,
        to: SessionId,
        only_check: bool,
    ) -> Result<(), MetaError> {
        let message = wire::SteerShardRequest {
            cluster: self.channels.cluster.to_string(),
            forwarded: false,
            r#type: ty.to_string(),
            shard: shard.0,
            to: to.0,
            only_check,
        };
        let send = |channel, m| async move { Wire::new(channel).shard(m).await };
        self.ask(message, send, true).await.map(|_| ())
    }

    /// Pins a shard to the node of a session (`None`: takes its pin off), or only asks whether it could be. Every
    /// member's build must know pins, or it stops.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown; repeating is safe.
    pub async fn pin(
        &self,
        ty: &GrainType,
        shard: ShardId,
        to: Option<SessionId>,
        only_check: bool,
    ) -> Result<(), MetaError> {
        let message = wire::SteerPinRequest {
            cluster: self.channels.cluster.to_string(),
            forwarded: false,
            r#type: ty.to_string(),
            shard: shard.0,
            to: to.map_or(0, |session| session.0),
            only_check,
        };
        let send = |channel, m| async move { Wire::new(channel).pin(m).await };
        self.ask(message, send, true).await.map(|_| ())
    }

    /// Changes the labels of a node, by its name, or only asks whether they could be changed so.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown; repeating is safe.
    pub async fn label(
        &self,
        node: String,
        changes: Vec<LabelChange>,
        only_check: bool,
    ) -> Result<(), MetaError> {
        let cluster = self.channels.cluster.to_string();
        let message = wire::SteerLabelRequest { cluster, forwarded: false, node, changes, only_check };
        let send = |channel, m| async move { Wire::new(channel).label(m).await };
        self.ask(message, send, true).await.map(|_| ())
    }

    /// Starts up to `max_moves` shard moves, within the limit of concurrent moves (a dry run with `only_check`).
    /// Returns no moves if the shards are balanced, or if the remaining ones cannot move now.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown; a retry balances the rest.
    pub async fn rebalance(&self, max_moves: u32, only_check: bool) -> Result<Vec<Moving>, MetaError> {
        let cluster = self.channels.cluster.to_string();
        let message = wire::SteerRebalanceRequest { cluster, forwarded: false, max_moves, only_check };
        let send = |channel, m| async move { Wire::new(channel).rebalance(m).await };
        let moving = |m: wire::steered_rebalance::Move| {
            let ty = GrainType::new(&m.r#type).map_err(|e| MetaError::Unavailable(e.to_string()))?;
            Ok(Moving { ty, shard: ShardId(m.shard), from: SessionId(m.from), to: SessionId(m.to) })
        };
        self.ask(message, send, false).await?.moves.into_iter().map(moving).collect()
    }

    /// Begins to replace this generation of a type with one of `shards` shards, or only asks whether it could. Returns
    /// whether the change is under way or done.
    ///
    /// Cancel safety: a dropped future leaves the outcome unknown; repeating is safe.
    pub async fn reshard(
        &self,
        ty: &GrainType,
        generation: u32,
        shards: u32,
        only_check: bool,
    ) -> Result<bool, MetaError> {
        let (cluster, r#type) = (self.channels.cluster.to_string(), ty.to_string());
        let message =
            wire::SteerReshardRequest { cluster, forwarded: false, r#type, generation, shards, only_check };
        let send = |channel, m| async move { Wire::new(channel).reshard(m).await };
        Ok(self.ask(message, send, true).await?.has_begun)
    }

    /// Sends a request with retries. `may_repeat`: retry even after an unknown outcome.
    async fn ask<Q: Clone, T, F>(
        &self,
        message: Q,
        send: impl Fn(Channel, Request<Q>) -> F,
        may_repeat: bool,
    ) -> Result<T, MetaError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut last = Failure::late();
        for n in 1..=ATTEMPTS {
            let request = conditional(Request::new(message.clone()), self.if_revision);
            last = match self.channels.attempt(attempt_timeout(n), |way| send(way.channel, request)).await? {
                Ok(answer) => return Ok(answer),
                Err(Some(status)) if is_outdated(&status) => {
                    self.is_outdated.store(true, Ordering::Relaxed);
                    return Err(MetaError::Refused(status.message().to_owned()));
                }
                Err(status) => status.as_ref().map_or_else(Failure::late, Failure::of),
            };
            if matches!(last, Failure::Refused(_)) || !may_repeat && matches!(last, Failure::Maybe(_)) {
                break;
            }
            tokio::time::sleep(backoff(n)).await;
        }
        Err(last.into())
    }
}
