//! Compares the lease table with the nodes' activations. Both change during the scan, so mismatches are checked twice.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use millet_core::model::{Ownership, SessionInfo};
use millet_directory::View;
use millet_proto::{
    admin::{CheckLeasesResponse, GrainName, GrainState, LeaseFinding},
    wire::{InspectGrainRequest, InspectGrainsRequest},
};
use tonic::Status;

use super::{Admin, ask_members::type_of, inspect::NAMES};

/// Per node. Checking this many takes minutes, which is longer than an operator waits.
const MAX_GRAINS: usize = 1_000_000;
/// A single finding already shows that there is a fault.
const MAX_FINDINGS: usize = 100;
/// After this delay, the members have applied the grants that nodes had received.
const RECHECK_DELAY: Duration = Duration::from_secs(2);

/// An activation whose session did not hold the lease in the first pass.
struct Suspect {
    node: SessionInfo,
    grain: GrainState,
}

#[derive(Default)]
struct NodeScan {
    checked: u64,
    /// Activations whose session holds their lease.
    held: u64,
    suspects: Vec<Suspect>,
    /// Why the scan is incomplete, if it is.
    missing: Option<String>,
}

pub(super) async fn check(admin: &Arc<Admin>) -> Result<CheckLeasesResponse, Status> {
    let mut response = CheckLeasesResponse::default();
    let (mut held, mut suspects, mut sessions) = (0, Vec::new(), BTreeSet::new());
    // One node at a time, to avoid loading the whole cluster.
    for node in admin.nodes()? {
        let scan = scan_node(admin, &node).await?;
        response.checked += scan.checked;
        held += scan.held;
        suspects.extend(scan.suspects);
        match scan.missing {
            Some(why) => response.missing.push(why),
            None => _ = sessions.insert(node.id.0),
        }
    }
    if !suspects.is_empty() {
        tokio::time::sleep(RECHECK_DELAY).await;
    }
    for suspect in suspects {
        if response.strangers.len() == MAX_FINDINGS {
            response.missing.push(format!("more than {MAX_FINDINGS} differ: the others are not shown"));
            break;
        }
        response.strangers.extend(recheck(admin, suspect).await?);
    }
    let counts = admin.leases(&[]).await?.counts;
    let leases: u64 = counts.iter().filter(|c| sessions.contains(&c.session)).map(|c| c.leases).sum();
    response.unused = leases.saturating_sub(held);
    Ok(response)
}

/// Whether a grain of this kind and phase must have a lease.
fn needs_lease(view: &View, grain: &GrainState) -> bool {
    let Some(name) = &grain.name else { return false };
    let row = type_of(view, &name.r#type).ok().and_then(|ty| view.type_row(&ty).map(|row| row.ownership));
    let leased = matches!(row, Some(Ownership::Leased));
    leased && grain.session != 0 && !matches!(grain.phase.as_str(), "claiming" | "quarantined")
}

/// Compares one node's active grains with the table, page by page.
async fn scan_node(admin: &Admin, node: &SessionInfo) -> Result<NodeScan, Status> {
    let (mut scan, mut token) = (NodeScan::default(), String::new());
    loop {
        let ask = InspectGrainsRequest {
            cluster: admin.cluster()?.into(),
            limit: u32::try_from(NAMES).unwrap_or(u32::MAX),
            token: std::mem::take(&mut token),
            ..InspectGrainsRequest::default()
        };
        let page = match admin.ask(node, |mut c| async move { c.grains(ask).await }).await {
            Ok(page) => page,
            Err(status) => {
                scan.missing = Some(status.message().to_owned());
                return Ok(scan);
            }
        };
        let view = admin.directory()?.view();
        let grains: Vec<_> = page.grains.into_iter().filter(|g| needs_lease(&view, g)).collect();
        for grains in grains.chunks(NAMES) {
            let names: Vec<GrainName> = grains.iter().filter_map(|g| g.name.clone()).collect();
            let holders = admin.leases(&names).await?.holders;
            scan.checked += grains.len() as u64;
            for (grain, holder) in grains.iter().zip(holders) {
                match grain.session == holder {
                    true => scan.held += 1,
                    false => scan.suspects.push(Suspect { node: node.clone(), grain: grain.clone() }),
                }
            }
        }
        if page.next_token.is_empty() {
            return Ok(scan);
        }
        if scan.checked as usize >= MAX_GRAINS {
            scan.missing = Some(format!("{}: only {MAX_GRAINS} grains were looked at", node.node.name));
            return Ok(scan);
        }
        token = page.next_token;
    }
}

/// Whether a grain is still active without the lease that it needs.
async fn recheck(admin: &Admin, suspect: Suspect) -> Result<Option<LeaseFinding>, Status> {
    let Suspect { node, grain } = suspect;
    let Some(name) = grain.name else { return Ok(None) };
    let cluster = admin.cluster()?.to_owned();
    let ask = InspectGrainRequest { cluster, name: Some(name.clone()), state: false };
    // A mismatch cannot be confirmed on a node that no longer answers.
    let Ok(now) = admin.ask(&node, |mut c| async move { c.grain(ask).await }).await else { return Ok(None) };
    let view = admin.directory()?.view();
    let Some(active) = now.grain.filter(|g| g.session == grain.session && needs_lease(&view, g)) else {
        return Ok(None);
    };
    let holder = admin.leases(std::slice::from_ref(&name)).await?.holders.first().copied().unwrap_or(0);
    if holder == active.session {
        return Ok(None);
    }
    let what = match holder {
        0 => format!("active under session {}, and nobody holds its lease", active.session),
        other => format!("active under session {}, and session {other} holds its lease", active.session),
    };
    Ok(Some(LeaseFinding { name: Some(name), node_name: node.node.name, what }))
}
