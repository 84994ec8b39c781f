//! Prepares this node for a change of a type's number of shards (D6).

use std::time::Duration;

use millet_core::{
    BootTime, Epoch, GrainId, GrainType, Grant, ShardId, limits,
    store::{StoreError, Token},
};
use millet_proto::wire::{InspectActResponse, inspect_act_request::Pause};
use tonic::Status;

use crate::service::{Admin, ask_members::type_of};

/// A pause outlasts its request by this much, so that the shards are revoked before calls go on.
const UNTIL_REVOKED: Duration = Duration::from_secs(1);
/// A state that no grain has.
const PROBE_SLOT: &str = "millet.probe";

pub(super) async fn pause(admin: &Admin, act: &Pause, until: BootTime) -> Result<InspectActResponse, Status> {
    let ty = type_of(&admin.directory()?.view(), &act.r#type)?;
    if act.only_check {
        let shards = u64::from(check_stores(admin, &ty).await?);
        return Ok(InspectActResponse { done: true, shards, ..InspectActResponse::default() });
    }
    admin.directory()?.pause(&ty, act.generation, until.after(UNTIL_REVOKED));
    let activations = admin.runtime()?.empty_shards(&ty, until).await as u64;
    Ok(InspectActResponse { done: activations == 0, activations, ..InspectActResponse::default() })
}

/// A program's own store may keep only a floor for each shard. It would take an old owner's late write behind the new
/// owner. So an owner tries each store with the previous generation, in a shard that has no floor. False if this node
/// is no owner.
async fn check_stores(admin: &Admin, ty: &GrainType) -> Result<bool, Status> {
    let (view, own) = admin.directory().map(|directory| (directory.view(), directory.living_session()))?;
    let held = (0..view.shard_count(ty).unwrap_or(0)).map(ShardId).find_map(|shard| {
        Some((shard, view.shard(ty, shard).holder().filter(|(session, _)| Some(*session) == own)?))
    });
    let Some((shard, (session, grant))) = held else { return Ok(false) };
    let token = |grant| Token { epoch: Epoch { grant, activation: 0 }, session };
    let previous = token(Grant { generation: grant.generation.saturating_sub(1), ..grant });
    let grain = GrainId::new(ty.clone(), 0);
    let stores = millet_runtime::data::stores(&admin.runtime()?.detached());
    for (name, store) in stores {
        let is_fenced = |answer| match answer {
            Ok(()) => Ok(false),
            Err(StoreError::Fenced { .. } | StoreError::Moved(_)) => Ok(true),
            Err(error) => Err(Status::unavailable(format!("the store {name:?} cannot be checked: {error}"))),
        };
        // The owner may not have raised its floor yet. Some stores raise it only for a load.
        is_fenced(store.open_shard(ty, shard, grant, session).await)?;
        is_fenced(store.load(&grain, PROBE_SLOT, shard, token(grant)).await.map(drop))?;
        if !is_fenced(store.load(&grain, PROBE_SLOT, ShardId(limits::SHARDS - 1), previous).await.map(drop))?
        {
            return Err(Status::failed_precondition(format!(
                "the store {name:?} does not fence earlier generations of a type; see `StateStore::open_shard`"
            )));
        }
    }
    Ok(true)
}
