//! Forecasts which shards and leases would move if nodes joined or left.

use std::collections::{BTreeMap, BTreeSet};

use millet_core::{
    GrainType, NodeId, ShardId,
    model::{Ownership, SessionInfo},
};
use millet_directory::View;
use millet_placement::{Forecast, Hosted, forecast_weighted};
use millet_proto::admin::{LeaseCount, PlanRingRequest, PlanRingResponse, RingPlan};
use tonic::Status;

use super::{Admin, pins::Pins};

/// More nodes than an operator starts at once.
const MAX_ADDED: u32 = 1_024;
/// Each removed node costs a search by name.
const MAX_REMOVED: usize = 256;

pub(super) async fn plan(admin: &Admin, request: &PlanRingRequest) -> Result<PlanRingResponse, Status> {
    if request.add > MAX_ADDED {
        return Err(Status::invalid_argument(format!("a plan adds at most {MAX_ADDED} nodes")));
    }
    if request.remove.len() > MAX_REMOVED {
        return Err(Status::invalid_argument(format!("a plan removes at most {MAX_REMOVED} nodes")));
    }
    let leaving: Vec<SessionInfo> =
        request.remove.iter().map(|name| admin.node_named(name)).collect::<Result<_, _>>()?;
    let remove: BTreeSet<NodeId> = leaving.iter().map(|s| s.node.id).collect();
    let view = admin.directory()?.view();
    let mut notes = Vec::new();
    let counts = match admin.leases(&[]).await {
        Ok(told) => told.counts,
        Err(status) => {
            notes.push(format!("leases are not counted: {}", status.message()));
            Vec::new()
        }
    };
    let pins = admin.pins().await.unwrap_or_else(|status| {
        notes.push(format!("pins are not counted: {}", status.message()));
        Pins::default()
    });
    let mut types: Vec<(GrainType, Ownership, Hosted)> = view
        .type_names()
        .into_iter()
        .filter_map(|name| {
            let ty = GrainType::new(name).ok()?;
            let ownership = view.type_row(&ty)?.ownership;
            let hosted = hosted(&view, &ty, ownership, &counts, &pins);
            Some((ty, ownership, hosted))
        })
        .collect();
    // Use the same order as the leader's planner.
    types.sort_by_key(|(ty, ..)| ty.id());
    let add = newcomers(&view, request.add);
    let hosted: Vec<_> = types.iter().map(|(_, _, hosted)| hosted.clone()).collect();
    let told = forecast_weighted(&hosted, &|node| view.ring().weight(node), &remove, &add);
    for ((ty, ownership, hosted), told) in types.iter().zip(&told) {
        notes.extend(remarks(ty, *ownership, hosted, told, &remove, !add.is_empty()));
    }
    notes.extend(member_notes(admin, &leaving).await);
    let named = types.iter().zip(told);
    let mut plans: Vec<_> =
        named.map(|((ty, ownership, _), told)| ring_plan(ty, *ownership, &told)).collect();
    plans.sort_by(|a, b| a.r#type.cmp(&b.r#type));
    Ok(PlanRingResponse { plans, notes })
}

/// A type's placement in this node's view. Eligibility is the same as in the leader's planner.
fn hosted(view: &View, ty: &GrainType, ownership: Ownership, counts: &[LeaseCount], pins: &Pins) -> Hosted {
    let shards = match ownership {
        Ownership::Leased => 0,
        Ownership::Sharded { shards } => shards,
    };
    let owner = |n| view.shard_holder(ty, ShardId(n)).map(|(held, _)| held.node.id);
    let mut leases: BTreeMap<NodeId, u64> = BTreeMap::new();
    for count in counts.iter().filter(|count| count.r#type == ty.as_str()) {
        *leases.entry(NodeId(count.node)).or_default() += count.leases;
    }
    Hosted {
        type_id: ty.id(),
        owners: (0..shards).map(owner).collect(),
        hosts: view.eligible(ty).map(|s| s.node.id).collect(),
        leases,
        // The member and the view may be at different revisions, so a pin may name a shard that the view lacks.
        pins: pins.held(view, ty).into_iter().filter(|(shard, _)| shard.0 < shards).collect(),
    }
}

/// Unused ids for the added nodes. The ids affect which shards move, but not how many.
fn newcomers(view: &View, add: u32) -> Vec<NodeId> {
    let known: BTreeSet<NodeId> = view.sessions().map(|s| s.node.id).collect();
    (1..=u64::MAX).map(NodeId).filter(|id| !known.contains(id)).take(add as usize).collect()
}

fn ring_plan(ty: &GrainType, ownership: Ownership, told: &Forecast) -> RingPlan {
    let number = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    RingPlan {
        r#type: ty.to_string(),
        shards: match ownership {
            Ownership::Leased => 0,
            Ownership::Sharded { shards } => shards,
        },
        moves: number(told.moves),
        least: number(told.least),
        skew_before: told.skew_before,
        skew_after: told.skew_after,
        leases: told.leases,
    }
}

/// Notes for the operator on one type's forecast.
fn remarks(
    ty: &GrainType,
    ownership: Ownership,
    hosted: &Hosted,
    told: &Forecast,
    remove: &BTreeSet<NodeId>,
    comes: bool,
) -> Vec<String> {
    let mut said = Vec::new();
    if hosted.hosts.iter().all(|node| remove.contains(node)) && !comes {
        said.push(format!("no node is left to host {ty}: its calls would fail; start another node first"));
    }
    if ownership == Ownership::Leased && told.leases > 0 {
        said.push(format!("{ty}: {} leases are granted anew, each at its grain's next call", told.leases));
    }
    if told.evened > 0 {
        said.push(format!("{ty}: {} more shards are evened out after that, a few at a time", told.evened));
    }
    said
}

/// Warnings about metadata members on the leaving nodes.
async fn member_notes(admin: &Admin, leaving: &[SessionInfo]) -> Vec<String> {
    let members = admin.members().await;
    let voters = members.iter().filter(|m| m.voter).count();
    let goes = |m: &&millet_proto::admin::MemberState| leaving.iter().any(|s| s.node.peer_addr == m.addr);
    let gone: Vec<_> = members.iter().filter(goes).collect();
    let mut said: Vec<_> = gone
        .iter()
        .map(|m| {
            format!(
                "member {} is at {}: replace it before its node goes (milletctl meta replace {} HOST:PORT)",
                m.id, m.addr, m.id
            )
        })
        .collect();
    let left = members.iter().filter(|m| m.voter && m.answers).count()
        - gone.iter().filter(|m| m.voter && m.answers).count();
    if !gone.is_empty() && left < voters / 2 + 1 {
        said.push(format!(
            "{left} of {voters} metadata members would answer, {} are needed: no lease would be granted",
            voters / 2 + 1
        ));
    }
    said
}
