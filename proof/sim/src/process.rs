//! One node's process: it starts, does what an operator orders, and leaves when it is told to.

use std::{
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use millet::{Directory, Node, world::Dial};
use millet_core::{Clock as _, GrainId, GrainType, SessionId};
use millet_directory::HandedTo;
use millet_raft_meta::{Member, client::SteerClient};
use millet_runtime::Migrated;
use millet_workload::{Bank, Errands, Host, Players, install};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::{
    aim::Aim,
    canary::{Leased, Sharded},
    cluster::{Shared, Stage},
    world::Machine,
};

/// Starts of processes so far: the workload wants a number of its own for each.
static STARTS: AtomicU32 = AtomicU32::new(1);
/// How long an operator waits for a drain or a move.
const PATIENCE: Duration = Duration::from_secs(5);
/// Between two tries of an operator.
pub const AGAIN: Duration = Duration::from_millis(200);

/// Set when an order has been carried out: whether it did what it is for.
pub type Outcome = Arc<OnceLock<bool>>;

/// What an operator asks of a node.
pub enum Order {
    /// Leave, as upon SIGTERM.
    Leave,
    /// Hand everything over, then take part again.
    Drain,
    /// Move these grains to that session.
    Move(Vec<GrainId>, SessionId),
    /// Give this type the first of these numbers of shards that it does not have.
    Reshard(&'static str, [u32; 2]),
}

/// What a node's process lets one look at, as long as it lives.
#[derive(Clone, Default)]
pub struct Probe {
    pub directory: Weak<Directory>,
    pub member: Weak<Member>,
    /// From when it is ready until it leaves.
    pub orders: Option<mpsc::Sender<(Order, Outcome)>>,
}

/// Runs a node that is a member, a worker, both, or only a gateway.
pub async fn run(machine: Arc<Machine>, shared: Arc<Shared>, roles: (bool, bool), probe: Arc<Mutex<Probe>>) {
    let config = shared.params.config(&machine.name, roles.0, roles.1);
    let (linger, stage) = (Duration::from_millis(shared.params.linger_ms), shared.stage.subscribe());
    let lingers = move || if *stage.borrow() == Stage::Faults { linger } else { Duration::ZERO };
    let host = Host::simulated(STARTS.fetch_add(1, Ordering::Relaxed), Some(shared.leases.clone()), lingers);
    let (mut builder, is_lasting) = (Node::builder().config(config), shared.params.aim == Some(Aim::Lasting));
    // A node hosts the grains that it is given, whatever its role. G14 counts hosts, so there only workers get any.
    if roles.1 || !is_lasting {
        builder = install(builder, &host);
    }
    if shared.params.has_reminders() {
        builder = builder.reminders();
    }
    if shared.params.bank {
        builder = Bank::install(builder, shared.true_time());
    }
    if shared.params.has_tasks() {
        builder = Errands::install(builder, shared.outside.clone());
    }
    if roles.1 && is_lasting {
        builder = builder.grain::<Leased>().grain::<Sharded>();
    }
    if shared.params.is_rush() {
        builder = Bank::prepare_rush(builder, &machine.world(), shared.params.members());
    }
    if shared.params.is_gateway(roles.0, roles.1) {
        builder = Players::install(builder);
    }
    let node = match builder.launch_in(machine.world()).await {
        Ok(node) => node,
        Err(e) => return (machine.world().fatal)(format!("does not start: {e}")),
    };
    host.started(&node);
    *probe.lock() = Probe {
        directory: Arc::downgrade(node.directory()),
        member: node.member().map(Arc::downgrade).unwrap_or_default(),
        orders: None,
    };
    let place = || node.member().and_then(|member| member.membership());
    // At every start, as a node with `--init` does; but not on the empty disk of a member that is to be replaced.
    if machine.name == "m1" && (place().is_some() || shared.cluster_id.borrow().is_empty()) {
        if let Err(e) = node.form_cluster().await {
            return (machine.world().fatal)(format!("makes no cluster: {e}"));
        }
        shared.cluster_id.send_replace(place().expect("it has made the cluster").cluster);
    }
    node.ready().await;
    machine.note(b"ready");
    let (to_it, mut orders) = mpsc::channel(1);
    probe.lock().orders = Some(to_it);
    while let Some((order, outcome)) = orders.recv().await {
        match order {
            Order::Drain => _ = outcome.set(drain(&node, &machine).await),
            Order::Move(grains, to) => _ = outcome.set(move_grains(&node, &grains, to).await),
            Order::Reshard(ty, counts) => {
                let dial = Dial::new(machine.world().net).or_failing();
                let leader = SteerClient::new(&shared.cluster_id.borrow(), &shared.params.members(), dial);
                let changed = tokio::time::timeout(PATIENCE, reshard(&node, &leader, ty, counts)).await;
                let _ = outcome.set(changed == Ok(Some(())));
            }
            Order::Leave => {
                probe.lock().orders = None;
                node.shutdown().await;
                machine.note(b"left");
                let _ = outcome.set(true);
                return;
            }
        }
    }
}

/// Whether it had grains, and got rid of them all.
async fn drain(node: &Node, machine: &Machine) -> bool {
    let until = || machine.clock.boottime().after(PATIENCE);
    let had = node.stats().now().activations;
    let left = node.directory().drain(until()).await;
    while node.directory().undrain(until()).await.is_err() {
        tokio::time::sleep(AGAIN).await;
    }
    had > 0 && left.activations + left.shards == 0
}

/// Whether one of them arrived.
async fn move_grains(node: &Node, grains: &[GrainId], to: SessionId) -> bool {
    let moves = grains.iter().map(|grain| node.runtime().migrate(grain, to, PATIENCE));
    let arrived = |moved: &Migrated| matches!(moved, Migrated::Handed(HandedTo::Holder(holder)) if holder.session == to);
    futures::future::join_all(moves).await.iter().any(arrived)
}

/// `None` if no change began. It asks the leader without pausing the type, so the change meets running turns.
async fn reshard(node: &Node, leader: &SteerClient, ty: &str, counts: [u32; 2]) -> Option<()> {
    let ty = GrainType::new(ty).expect("a name of the workload");
    let view = node.directory().view();
    let shards = counts.into_iter().find(|count| view.shard_count(&ty) != Some(*count))?;
    leader.reshard(&ty, view.type_row(&ty)?.generation, shards, false).await.ok()?;
    while node.directory().view().shard_count(&ty) != Some(shards) {
        tokio::time::sleep(AGAIN).await;
    }
    Some(())
}
