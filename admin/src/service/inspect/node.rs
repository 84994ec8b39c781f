//! Reports this node's state and statistics.

use std::collections::HashMap;

use millet_core::model::Ownership;
use millet_ports::security::Expiry;
use millet_proto::{
    admin::{DataFileState, NodeState, StateHash, TypeCount},
    wire::{InspectNodeRequest, InspectNodeResponse},
};
use millet_raft_meta::MemberSummary;
use millet_runtime::RuntimeStats;
use millet_world::{
    file_status::{FileStatus, FileStatuses},
    os,
};
use tonic::Status;

use super::millis;
use crate::service::Admin;

pub(super) async fn node(admin: &Admin, request: &InspectNodeRequest) -> Result<InspectNodeResponse, Status> {
    // The summary reads every lease, so it is computed only on request.
    let summary = if request.figures { summary(admin).await } else { None };
    let (directory, runtime) = (admin.directory()?, admin.runtime()?);
    let (now, view, stats) = (admin.world.clock.boottime(), directory.view(), runtime.stats());
    let session = directory.session();
    let valid = session.as_ref().filter(|s| s.valid_at(now)).map(|s| s.valid_until().since(now));
    let waits = admin.member.as_ref().and_then(|member| member.waits_for()).or_else(|| directory.waits_for());
    let member = admin.member.as_ref().and_then(|m| m.membership()).map(|m| m.member);
    let types = runtime.activations_by_type().into_iter().map(|(ty, active)| {
        let (ownership, shards) = view.type_row(&ty).map_or(("", 0), |row| ownership(row.ownership));
        TypeCount { r#type: ty.to_string(), ownership: ownership.into(), shards, active }
    });
    let files = runtime.resource::<FileStatuses>().into_iter().flat_map(|files| files.all());
    let files = files.map(|FileStatus { path, sha256, problem }| DataFileState { path, sha256, problem });
    Ok(InspectNodeResponse {
        node: Some(NodeState {
            id: admin.node.0,
            answers: true,
            version: env!("CARGO_PKG_VERSION").into(),
            session: session.as_ref().map_or(0, |s| s.id().0),
            session_age_ms: directory.session_figures().age.map_or(0, millis),
            uptime_ms: millis(now.since(admin.started)),
            activations: stats.activations,
            turns: stats.turns,
            ready: waits.is_none(),
            waits_for: waits.unwrap_or_default(),
            valid_for_ms: valid.map_or(0, millis),
            memory_bytes: os::process().map_or(0, |p| p.resident_bytes),
            member: member.unwrap_or_default(),
            quarantined: stats.quarantined,
            labels: runtime.labels().clone().into_iter().collect(),
            certificate_ends_in_ms: admin.expiry.as_ref().and_then(Expiry::ending).map(millis),
            build: runtime.build_name().into(),
            files: files.collect(),
            is_set_aside: directory.is_set_aside(),
            ..NodeState::default()
        }),
        types: types.collect(),
        revision: view.revision().0,
        figures: if request.figures { figures(&stats) } else { HashMap::new() },
        hash: summary.map(|s| StateHash {
            member: member.unwrap_or_default(),
            answers: true,
            revision: s.revision.0,
            hash: s.state_hash,
            ..StateHash::default()
        }),
    })
}

/// Hashes the member's state on a blocking thread, one request at a time. A million leases take 0.1 s, and the network
/// threads must keep answering votes and keepalives.
async fn summary(admin: &Admin) -> Option<MemberSummary> {
    let member = (*admin.member).clone()?;
    let turn = admin.hashes.clone().acquire_owned().await.ok()?;
    let (tell, told) = tokio::sync::oneshot::channel();
    let hash = move || {
        // Hold the permit until hashing ends, even if the caller is gone.
        let _gone = tell.send(member.standing());
        drop(turn);
    };
    admin.world.io.spawn_blocking("state hash", Box::new(hash));
    told.await.ok()?
}

pub(in crate::service) fn ownership(ownership: Ownership) -> (&'static str, u32) {
    match ownership {
        Ownership::Leased => ("leased", 0),
        Ownership::Sharded { shards } => ("sharded", shards),
    }
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
fn figures(stats: &RuntimeStats) -> HashMap<String, f64> {
    let all = [
        ("activations", stats.activations),
        ("quarantined", stats.quarantined),
        ("turns", stats.turns),
        ("fenced_outputs", stats.fenced_outputs),
        ("expired", stats.expired),
        ("overloaded", stats.overloaded),
        ("panics", stats.panics),
        ("activated", stats.activated),
        ("activations_failed", stats.activations_failed),
        ("saves", stats.saves),
        ("saves_failed", stats.saves_failed),
        ("dirty_dropped", stats.dirty_dropped),
        ("tells_lost", stats.tells_lost),
        ("spawns_refused", stats.spawns_refused),
    ];
    all.into_iter().map(|(name, n)| (name.to_owned(), n as f64)).collect()
}
