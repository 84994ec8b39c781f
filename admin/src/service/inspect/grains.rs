//! Reports on this node's grains.

use std::time::Duration;

use millet_core::{GrainId, GrainType};
use millet_proto::{
    admin::{self, GrainCount, GrainName, GrainState},
    wire::{InspectGrainRequest, InspectGrainResponse, InspectGrainsRequest, InspectGrainsResponse},
};
use millet_runtime::{GrainFilter, GrainOrder, GrainReport, GrainRow};
use prost::Message;
use tonic::Status;

use super::millis;
use crate::service::Admin;

/// This many rows fit into one message even with the longest keys.
const PAGE_ROWS: usize = 1000;
/// A sorted list has no second page.
const SORTED_ROWS: usize = 10_000;
/// A sorted list with long keys ends early, so that it fits into one message.
const SORTED_BYTES: usize = 3 * 1024 * 1024;
/// How long to wait for a busy grain to report its states.
const STATE_TIMEOUT: Duration = Duration::from_secs(1);

/// `text` narrows an unsorted list to the keys that contain it.
pub(in crate::service) async fn grains(
    admin: &Admin,
    request: InspectGrainsRequest,
    text: &str,
) -> Result<InspectGrainsResponse, Status> {
    let runtime = admin.runtime()?;
    let order = order(request.order)?;
    let filter = filter(&request.filter.unwrap_or_default())?;
    let mut answer = InspectGrainsResponse::default();
    let limit = request.limit as usize;
    if request.count_only {
        let counts = runtime.count(&filter).await.into_iter();
        answer.counts = counts
            .map(|(ty, count)| GrainCount { r#type: ty.to_string(), count, ..GrainCount::default() })
            .collect();
    } else if let Some(order) = order {
        let mut left = SORTED_BYTES;
        let rows = runtime.top(&filter, order, limit.min(SORTED_ROWS)).await;
        let fits = |row: &GrainState| {
            let bytes = row.encoded_len() + 8;
            let fits = bytes <= left;
            left = left.saturating_sub(bytes);
            fits
        };
        answer.grains = rows.iter().map(state).take_while(fits_all(fits)).collect();
    } else {
        let token = &request.token;
        let after = match token.is_empty() {
            true => None,
            false => Some(token.parse().map_err(|e| Status::invalid_argument(format!("{e}")))?),
        };
        let page = runtime.search(&filter, text, after.as_ref(), limit.clamp(1, PAGE_ROWS)).await;
        answer.grains = page.rows.iter().map(state).collect();
        answer.next_token = page.next.map_or_else(String::new, |next| next.to_string());
    }
    Ok(answer)
}

/// Wraps `fits` so that it stays false after the first item that does not fit.
fn fits_all<T>(mut fits: impl FnMut(&T) -> bool) -> impl FnMut(&T) -> bool {
    let mut full = false;
    move |item| {
        full = full || !fits(item);
        !full
    }
}

pub(super) async fn grain(
    admin: &Admin,
    request: InspectGrainRequest,
) -> Result<InspectGrainResponse, Status> {
    let grain = admin.grain_named(request.name)?;
    let GrainReport { row, states, failures, notes } =
        admin.runtime()?.report(&grain, request.state.then_some(STATE_TIMEOUT)).await;
    let failures = failures.into_iter().map(|f| admin::GrainFailure {
        ago_ms: millis(f.ago),
        method: f.method.into(),
        what: f.what,
    });
    Ok(InspectGrainResponse {
        grain: row.as_ref().map(state),
        states: states.into_iter().collect(),
        failures: failures.collect(),
        notes,
    })
}

fn order(order: i32) -> Result<Option<GrainOrder>, Status> {
    match admin::GrainOrder::try_from(order) {
        Ok(admin::GrainOrder::Unspecified) => Ok(None),
        Ok(admin::GrainOrder::Mailbox) => Ok(Some(GrainOrder::Mailbox)),
        Ok(admin::GrainOrder::Running) => Ok(Some(GrainOrder::Running)),
        Ok(admin::GrainOrder::Idle) => Ok(Some(GrainOrder::Idle)),
        Err(_) => Err(Status::invalid_argument(format!("{order} is no order of grains"))),
    }
}

/// Ignores the filter's `node`, which the requesting node has already applied.
fn filter(asked: &admin::GrainFilter) -> Result<GrainFilter, Status> {
    let ty = match asked.r#type.as_str() {
        "" => None,
        name => Some(GrainType::new(name).map_err(|e| Status::invalid_argument(e.to_string()))?),
    };
    Ok(GrainFilter {
        ty,
        idle: Duration::from_millis(asked.idle_ms),
        mailbox: asked.mailbox as usize,
        running: Duration::from_millis(asked.running_ms),
        quarantined: asked.quarantined,
    })
}

/// Converts a row to its wire form. The requesting node fills in the node's id and name.
fn state(row: &GrainRow) -> GrainState {
    let (running, running_ms) =
        row.running.as_ref().map_or_else(Default::default, |r| (r.what.to_owned(), millis(r.lasts)));
    GrainState {
        name: Some(name_of(&row.grain)),
        phase: row.phase.as_str().into(),
        mailbox: u32::try_from(row.mailbox).unwrap_or(u32::MAX),
        running,
        running_ms,
        idle_ms: millis(row.idle),
        session: row.session.map_or(0, |s| s.0),
        grant: row.grant.map_or(0, |g| g.index),
        generation: row.grant.map_or(0, |g| g.generation),
        activation: row.activation.unwrap_or_default(),
        shard: row.shard.map(|s| s.0),
        quarantined_ms: row.quarantined.map_or(0, millis),
        ..GrainState::default()
    }
}

pub(in crate::service) fn name_of(grain: &GrainId) -> GrainName {
    GrainName { r#type: grain.ty.to_string(), key: grain.key.to_string() }
}
