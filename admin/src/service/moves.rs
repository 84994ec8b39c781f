//! A requested shard move and the wait for its end. Used for moving, pinning and rebalancing shards.

use std::time::Duration;

use millet_core::{
    GrainType, SessionId, ShardId, limits,
    model::{SessionInfo, ShardState},
};
use millet_proto::admin;
use millet_raft_meta::client::Moving;
use tonic::Status;

use super::{Admin, ask_members::type_of};

/// The owner answers within `REVOKE_BOUND`. The extra time covers the commits.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(limits::REVOKE_BOUND.as_secs() + 5);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct ShardMove {
    pub(super) ty: GrainType,
    pub(super) shard: ShardId,
    pub(super) to: SessionId,
    /// The shard's state when the move was planned.
    before: ShardState,
    /// Describes the move to the operator.
    pub(super) steps: Vec<String>,
}

impl ShardMove {
    pub(super) fn of(admin: &Admin, ty: &str, shard: u32, to: &SessionInfo) -> Result<Self, Status> {
        let view = admin.directory()?.view();
        let (ty, shard) = (type_of(&view, ty)?, ShardId(shard));
        let arrives = format!("{} gets it when its turns there have ended", to.node.name);
        let steps = match view.shard_holder(&ty, shard) {
            Some((owner, _)) if owner.id == to.id => {
                vec![format!("{ty}/{} is with {} already", shard.0, to.node.name)]
            }
            Some((owner, _)) => {
                vec![format!("{} is asked to give {ty}/{} up", owner.node.name, shard.0), arrives]
            }
            None => vec![format!("{ty}/{} is free", shard.0), format!("{} gets it", to.node.name)],
        };
        Ok(Self { before: view.shard(&ty, shard), ty, shard, to: to.id, steps })
    }

    /// Describes a hand-over that is already under way.
    pub(super) fn begun(admin: &Admin, moving: &Moving) -> Result<Self, Status> {
        let Moving { ty, shard, from: _, to } = moving.clone();
        let before = admin.directory()?.view().shard(&ty, shard);
        Ok(Self { ty, shard, to, before, steps: Vec::new() })
    }

    pub(super) fn of_move(
        admin: &Admin,
        message: &admin::MoveShardRequest,
        if_revision: u64,
    ) -> Result<Self, Status> {
        let mut wish = Self::of(admin, &message.r#type, message.shard, &admin.node_named(&message.to)?)?;
        Admin::unless_newer(if_revision, wish.before.holder().map_or(0, |(_, grant)| grant.index))?;
        wish.steps.push(
            "it stays there while this metadata leader leads, up to ten minutes, or until its node goes; to keep it there for good: milletctl stub pin".to_owned(),
        );
        Ok(wish)
    }
}

/// Waits until this node's view shows the shard with its new owner.
///
/// # Errors
/// The old owner kept the shard, or the hand-over timed out.
pub(super) async fn handed_over(admin: &Admin, wish: &ShardMove) -> Result<(), Status> {
    let (until, mut asked) = (admin.world.clock.boottime().after(HAND_OVER_TIMEOUT), false);
    loop {
        let view = admin.directory()?.view();
        match view.shard(&wish.ty, wish.shard) {
            ShardState::Assigned { session, .. } if session == wish.to => return Ok(()),
            ShardState::Revoking { .. } => asked = true,
            now @ ShardState::Assigned { .. } if asked && now.holder() == wish.before.holder() => {
                let text = "its owner has kept it: its turns did not end within the bound; see what runs there, then repeat";
                return Err(Status::aborted(text));
            }
            ShardState::Assigned { .. } | ShardState::Free => {}
        }
        if admin.world.clock.boottime() >= until {
            return Err(Status::deadline_exceeded("it was not handed over in time; look at the shard's row"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
