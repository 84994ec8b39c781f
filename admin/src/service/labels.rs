//! Reports and changes node labels. The metadata store keeps them by node name, next to the pins.

use std::{collections::BTreeMap, sync::Arc};

use millet_proto::{
    admin::{LabelChange, LabelNodeRequest, NodeState, WriteResult},
    wire::inspect_pins_response::Labels,
};
use tonic::{Request, Status};

use super::{Admin, ask_members::refused_by, pins::Pins, write::WriteRequest};

/// Adds the stored labels to `nodes`. Returns a note if the labels could not be read.
pub(super) fn note(nodes: &mut [NodeState], pins: Result<Pins, Status>) -> Vec<String> {
    let pins = match pins {
        Ok(pins) => pins,
        Err(status) => return vec![format!("labels are not shown: {}", status.message())],
    };
    let labels: BTreeMap<_, _> = pins.told.labels.into_iter().map(|of| (of.node, of.values)).collect();
    for node in nodes {
        // Labels from the node's settings win, because placement uses them.
        let own = std::mem::take(&mut node.labels);
        node.labels = labels.get(&node.name).cloned().into_iter().flatten().chain(own).collect();
    }
    Vec::new()
}

pub(super) async fn label(
    admin: &Arc<Admin>,
    request: Request<LabelNodeRequest>,
) -> Result<WriteResult, Status> {
    let (message, asking) = WriteRequest::new("LabelNode", request, |r| r.options.take());
    let (acting, options) = (admin.clone(), asking.options.clone());
    let act = async move {
        let (name, steps) = plan(&acting, &message, options.if_revision).await?;
        let leader = acting.steer()?.if_revision(options.if_revision);
        leader.label(name, message.changes, options.dry_run).await.map_err(|e| refused_by(&leader, e))?;
        Ok(steps)
    };
    admin.write_or_plan(asking, act).await
}

/// The node's name, and the planned steps.
async fn plan(
    admin: &Admin,
    message: &LabelNodeRequest,
    if_revision: u64,
) -> Result<(String, Vec<String>), Status> {
    let told = admin.pins().await?.told;
    let of = |name: &str| told.labels.iter().find(|of| of.node == name);
    // Labels can be removed even from a node that has left for good.
    let name = match of(&message.node) {
        Some(of) => of.node.clone(),
        None => admin.node_named(&message.node)?.node.name,
    };
    let before = of(&name);
    let is_new =
        |change: &LabelChange| before.and_then(|of| of.values.get(&change.key)) != change.value.as_ref();
    // A repeated request that changes nothing succeeds at any revision.
    if message.changes.iter().any(is_new) {
        Admin::unless_newer(if_revision, before.map_or(told.cleared, |of| of.since))?;
    }
    Ok((name.clone(), message.changes.iter().map(|change| step(&name, before, change)).collect()))
}

fn step(name: &str, before: Option<&Labels>, LabelChange { key, value }: &LabelChange) -> String {
    match (before.and_then(|of| of.values.get(key)), value) {
        (Some(old), Some(new)) if old != new => format!("{name} has {key}={new}, no longer {key}={old}"),
        (_, Some(new)) => format!("{name} has {key}={new}"),
        (Some(old), None) => format!("{name} has {key}={old} no longer"),
        (None, None) => format!("{name} has no label {key}"),
    }
}
