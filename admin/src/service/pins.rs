//! Lists, sets and removes shard pins. The metadata store keeps the pins, and its leader moves shards to match.

use std::{collections::BTreeMap, sync::Arc};

use millet_core::{GrainType, NodeId, ShardId};
use millet_directory::View;
use millet_proto::{
    admin::{PinShardRequest, ShardInfo, UnpinShardRequest, WriteResult},
    wire::{InspectPinsRequest, InspectPinsResponse},
};
use tonic::{Request, Status};

use super::{
    Admin,
    ask_members::{no_member, refused, refused_by, type_of},
    moves::{ShardMove, handed_over},
    write::WriteRequest,
};

/// The pins and labels in the metadata store.
#[derive(Default)]
pub(super) struct Pins {
    /// The answer of the member with the highest revision.
    pub(super) told: InspectPinsResponse,
}

impl Pins {
    /// Sets `pinned_to` on each pinned shard.
    pub(super) fn note(&self, shards: &mut [ShardInfo]) {
        let pins: BTreeMap<_, _> =
            self.told.pins.iter().map(|pin| ((pin.r#type.as_str(), pin.shard), &pin.node)).collect();
        for shard in shards {
            if let Some(node) = pins.get(&(shard.r#type.as_str(), shard.shard)) {
                shard.pinned_to.clone_from(node);
            }
        }
    }

    /// The numbers of shards that a type had before they were changed.
    pub(super) fn former_counts(&self, ty: &str) -> Vec<u32> {
        self.told
            .former_counts
            .iter()
            .filter(|former| former.r#type == ty)
            .map(|former| former.shards)
            .collect()
    }

    /// The shards of a type that are pinned to nodes eligible in `view`.
    pub(super) fn held(&self, view: &View, ty: &GrainType) -> BTreeMap<ShardId, NodeId> {
        let its = self.told.pins.iter().filter(|pin| pin.r#type == ty.as_str());
        its.filter_map(|pin| {
            let named = view.eligible(ty).filter(|session| session.node.name == pin.node);
            Some((ShardId(pin.shard), named.max_by_key(|session| session.id)?.node.id))
        })
        .collect()
    }

    /// The node that a shard is pinned to, and the pin's revision. Without a pin: the revision of the latest unpin.
    fn of(&self, ty: &GrainType, shard: ShardId) -> (Option<&str>, u64) {
        let pin = self.told.pins.iter().find(|pin| pin.r#type == ty.as_str() && pin.shard == shard.0);
        pin.map_or((None, self.told.unpinned), |pin| (Some(pin.node.as_str()), pin.since))
    }
}

impl Admin {
    /// Asks every metadata member. A node that keeps its metadata in memory has no pins.
    pub(super) async fn pins(&self) -> Result<Pins, Status> {
        if self.members.is_empty() {
            return Ok(Pins::default());
        }
        let ask = InspectPinsRequest { cluster: self.cluster()?.into() };
        let answers = self.ask_each(|mut c, ask: InspectPinsRequest| async move { c.pins(ask).await }, &ask);
        let told = answers.await?.into_iter().max_by_key(|answer| answer.revision).ok_or_else(no_member)?;
        self.catch_up(told.revision).await?;
        Ok(Pins { told })
    }
}

pub(super) async fn pin(
    admin: &Arc<Admin>,
    request: Request<PinShardRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("PinShard", request, |r| r.options.take());
    let if_revision = asking.options.if_revision;
    if asking.options.dry_run {
        let (wish, steps) = pin_plan(admin, &message, if_revision).await?;
        admin.steer()?.pin(&wish.ty, wish.shard, Some(wish.to), true).await.map_err(refused)?;
        return admin.planned(&asking, steps);
    }
    let acting = admin.clone();
    let act = async move {
        let (wish, mut steps) = pin_plan(&acting, &message, if_revision).await?;
        let leader = acting.steer()?.if_revision(if_revision);
        leader.pin(&wish.ty, wish.shard, Some(wish.to), false).await.map_err(|e| refused_by(&leader, e))?;
        // The pin stays even if the first hand-over fails. The leader retries.
        if let Err(status) = handed_over(&acting, &wish).await {
            steps.push(format!("it is not there yet, and is asked for again: {}", status.message()));
        }
        Ok(steps)
    };
    admin.write(asking, act).await
}

async fn pin_plan(
    admin: &Admin,
    message: &PinShardRequest,
    if_revision: u64,
) -> Result<(ShardMove, Vec<String>), Status> {
    let pins = admin.pins().await?;
    let node = admin.node_named(&message.to)?;
    let wish = ShardMove::of(admin, &message.r#type, message.shard, &node)?;
    let (ty, shard, name) = (&wish.ty, wish.shard.0, &node.node.name);
    let (pinned, changed) = pins.of(ty, wish.shard);
    // A repeated request that changes nothing succeeds at any revision.
    if pinned != Some(name.as_str()) {
        Admin::unless_newer(if_revision, changed)?;
    }
    let mut steps = vec![match pinned {
        Some(before) if before != name.as_str() => {
            format!("{ty}/{shard} is pinned to {name}, no longer to {before}")
        }
        Some(_) | None => format!("{ty}/{shard} is pinned to {name}"),
    }];
    steps.extend(wish.steps.clone());
    steps.push(format!(
        "while {name} is away or drains, another node has it; it comes back with {name}, until it is unpinned"
    ));
    Ok((wish, steps))
}

pub(super) async fn unpin(
    admin: &Arc<Admin>,
    request: Request<UnpinShardRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("UnpinShard", request, |r| r.options.take());
    let (acting, options) = (admin.clone(), asking.options.clone());
    let act = async move {
        let (ty, shard, steps) = unpin_plan(&acting, &message, options.if_revision).await?;
        let leader = acting.steer()?.if_revision(options.if_revision);
        leader.pin(&ty, shard, None, options.dry_run).await.map_err(|e| refused_by(&leader, e))?;
        Ok(steps)
    };
    admin.write_or_plan(asking, act).await
}

async fn unpin_plan(
    admin: &Admin,
    message: &UnpinShardRequest,
    if_revision: u64,
) -> Result<(GrainType, ShardId, Vec<String>), Status> {
    let pins = admin.pins().await?;
    let (ty, shard) = (type_of(&admin.directory()?.view(), &message.r#type)?, ShardId(message.shard));
    let (pinned, changed) = pins.of(&ty, shard);
    let Some(node) = pinned else {
        return Ok((ty.clone(), shard, vec![format!("{ty}/{} is not pinned", shard.0)]));
    };
    Admin::unless_newer(if_revision, changed)?;
    let steps = vec![
        format!("{ty}/{} is no longer pinned to {node}", shard.0),
        "it stays where it is until the plan has a reason to move it".to_owned(),
    ];
    Ok((ty, shard, steps))
}
