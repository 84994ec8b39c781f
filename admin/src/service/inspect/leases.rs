//! Reads leases, pins and labels from this node's metadata member.

use millet_core::{GrainId, GrainType, ShardId};
use millet_proto::{
    admin::{GetLeaseHistoryResponse, GrainName, LeaseCount, LeaseEvent},
    wire::{
        InspectHistoryRequest, InspectLeasesRequest, InspectLeasesResponse, InspectPinsResponse,
        inspect_pins_response,
    },
};
use millet_raft_meta::{
    LeaseCounts, Member, history,
    machine::{NodeLabels, Pin},
};
use tonic::Status;

use crate::service::{Admin, ask_members::grain_of};

/// The most grain names in one request for holders: one page of a list.
pub(in crate::service) const NAMES: usize = 1_000;

fn member(admin: &Admin) -> Result<&Member, Status> {
    let none = || Status::unimplemented("this node has no metadata member: ask one that has");
    admin.member.as_deref().ok_or_else(none)
}

fn starting() -> Status {
    Status::unavailable("its metadata member belongs to no cluster yet; repeat")
}

pub(super) fn leases(admin: &Admin, request: &InspectLeasesRequest) -> Result<InspectLeasesResponse, Status> {
    let member = member(admin)?;
    if request.names.len() > NAMES {
        return Err(Status::invalid_argument(format!("at most {NAMES} names are taken at once")));
    }
    let view = admin.directory()?.view();
    let grains: Vec<GrainId> =
        request.names.iter().map(|name: &GrainName| grain_of(&view, Some(name))).collect::<Result<_, _>>()?;
    // Counting visits every session and type, and a request for holders does not need the counts.
    let counts = match grains.is_empty() {
        true => member.lease_counts().ok_or_else(starting)?,
        false => LeaseCounts::default(),
    };
    let holders = member.holders(&grains).ok_or_else(starting)?;
    let count = |c: millet_raft_meta::LeaseCount| LeaseCount {
        node: c.node.0,
        node_name: c.name,
        session: c.session.0,
        r#type: c.ty.to_string(),
        leases: c.leases,
    };
    Ok(InspectLeasesResponse {
        counts: counts.counts.into_iter().map(count).collect(),
        // The holders were read last, so their revision is the newer one.
        revision: holders.revision.0,
        dead_rows: counts.dead_rows,
        holders: holders.holders.iter().map(|held| held.map_or(0, |held| held.session.0)).collect(),
    })
}

pub(super) fn history(
    admin: &Admin,
    request: &InspectHistoryRequest,
) -> Result<GetLeaseHistoryResponse, Status> {
    let member = member(admin)?;
    let grain = grain_of(&admin.directory()?.view(), request.name.as_ref())?;
    let history = member.lease_history(&grain).ok_or_else(starting)?;
    let event = |e: history::LeaseEvent| LeaseEvent {
        revision: e.revision.0,
        time_ms: e.time_ms,
        what: e.change.text().into(),
        node: e.of.node.0,
        node_name: e.of.name.to_string(),
        session: e.session.0,
        grant: e.grant.index,
        why: e.why,
    };
    Ok(GetLeaseHistoryResponse {
        events: history.events.into_iter().map(event).collect(),
        known_from: history.known_from.0,
        member: member.membership().map_or(0, |place| place.member),
    })
}

pub(super) fn pins(admin: &Admin) -> Result<InspectPinsResponse, Status> {
    let told = member(admin)?.pins().ok_or_else(starting)?;
    let pin = |(ty, shard, pin): (GrainType, ShardId, Pin)| inspect_pins_response::Pin {
        r#type: ty.to_string(),
        shard: shard.0,
        node: pin.node,
        since: pin.since.0,
    };
    let labels = |(node, of): (String, NodeLabels)| inspect_pins_response::Labels {
        node,
        values: of.values.into_iter().collect(),
        since: of.since.0,
    };
    let former = |(ty, shards): (GrainType, u32)| inspect_pins_response::FormerCount {
        r#type: ty.to_string(),
        shards,
    };
    Ok(InspectPinsResponse {
        former_counts: member(admin)?.former_shard_counts().into_iter().map(former).collect(),
        pins: told.pins.into_iter().map(pin).collect(),
        revision: told.revision.0,
        unpinned: told.unpinned.0,
        labels: told.labels.nodes.into_iter().map(labels).collect(),
        cleared: told.labels.cleared.0,
    })
}
