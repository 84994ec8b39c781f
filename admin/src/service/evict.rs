//! Stops renewing a node's session and waits for it to expire. Only the node itself may end its session early (R18).

use std::{sync::Arc, time::Duration};

use millet_core::model::SessionInfo;
use millet_directory::Liveness;
use millet_proto::admin::{EvictNodeRequest, WriteResult};
use tonic::{Request, Status};

use super::{Admin, ask_members::refused, write::WriteRequest};

/// The request is repeated because a change of leader loses it.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);
/// Added to the time to live, for an election and the Tick that ends the session.
const SLACK: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) async fn evict(
    admin: &Arc<Admin>,
    request: Request<EvictNodeRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("EvictNode", request, |r| r.options.take());
    if asking.options.dry_run {
        let node = admin.node_named(&message.node)?;
        Admin::unless_changed(&asking, node.id.0)?;
        let ttl_ms = admin.steer()?.evict(node.id, true).await.map_err(refused)?;
        return admin.planned(&asking, plan(admin, &node, ttl_ms)?);
    }
    let (acting, if_revision) = (admin.clone(), asking.options.if_revision);
    // Look the node up inside the write: by the time of a repeated request, the node is gone.
    let id = asking.options.operation_id.clone();
    let act = async move {
        let node = acting.node_named(&message.node);
        let meant = acting.operations.lock().subject(&id, node.as_ref().ok().map(|n| n.id.0));
        // The first attempt's session has ended. A retry must not evict a newer session of the node.
        if let Some(meant) = meant.filter(|meant| node.as_ref().map_or(true, |n| n.id.0 != *meant)) {
            return Ok(vec![format!("session {meant} of {} has ended", message.node)]);
        }
        let node = node?;
        Admin::unless_newer(if_revision, node.id.0)?;
        end(&acting, &node).await
    };
    admin.write(asking, act).await
}

/// Stops the session's renewal and waits for its end.
async fn end(admin: &Admin, node: &SessionInfo) -> Result<Vec<String>, Status> {
    let (steer, clock) = (admin.steer()?, &admin.world.clock);
    let ttl_ms = steer.evict(node.id, false).await.map_err(refused)?;
    let steps = plan(admin, node, ttl_ms)?;
    let until = clock.boottime().after(Duration::from_millis(ttl_ms) + SLACK);
    let mut asked = clock.boottime();
    loop {
        let (view, now) = (admin.directory()?.view(), clock.boottime());
        if matches!(view.session_state(node.id), Liveness::Ended) {
            return Ok(steps);
        }
        if now >= until {
            return Err(Status::deadline_exceeded(
                "its session has not ended in time: does the metadata store have a leader? repeat",
            ));
        }
        if now.since(asked) >= RESEND_INTERVAL {
            asked = now;
            // Fails harmlessly if the session has just ended, or during an election.
            let _again = steer.evict(node.id, false).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn plan(admin: &Admin, node: &SessionInfo, ttl_ms: u64) -> Result<Vec<String>, Status> {
    let (view, name) = (admin.directory()?.view(), &node.node.name);
    let shards = view.shards_of(node.id).len();
    let mut steps = vec![
        format!(
            "session {} of {name} is renewed no more: within {} s it has ended",
            node.id.0,
            ttl_ms.div_ceil(1_000)
        ),
        format!("its {shards} shards and all its leases then go to others; what it has not saved is lost"),
        format!(
            "a process of {name} that still runs drops everything and opens a new session: stop it to keep it out"
        ),
    ];
    for decl in &node.node.types {
        if !view.eligible(&decl.ty).any(|s| s.node.id != node.node.id) {
            steps.push(format!("{} has no other node: its calls fail until one comes", decl.ty));
        }
    }
    Ok(steps)
}
