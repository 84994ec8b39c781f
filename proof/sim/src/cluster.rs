//! The machines of a run: how they start, crash and start again, and what can be seen of their nodes.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use millet_core::SessionId;
use millet_directory::View;
use millet_oracle::history::Observed;
use millet_raft_meta::MemberSummary;
use millet_testkit::Cut;
use millet_workload::{Leases, Outside, Recorder, TrueTime};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{
    aim::Aim,
    callers::{self, Replacement},
    canary::Demand,
    params::{Params, WALL_SPREAD_MS},
    process::{self, Order, Outcome, Probe},
    world::{Gated, Machine},
};

/// Where a run stands, as its callers see it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Stage {
    /// Faults come and go.
    Faults,
    /// No more faults: everything must answer.
    Converge,
    /// The load ends.
    Stop,
    /// All clients have stopped: everything is read back.
    ReadBack,
    /// All is read: the members come to stand at the same entry.
    Settle,
    /// The members stand at the same entry: the run is over.
    Over,
}

/// What all machines of a run know of it.
pub struct Shared {
    pub params: Arc<Params>,
    pub recorder: Arc<Recorder>,
    pub leases: Arc<Leases>,
    pub stage: watch::Sender<Stage>,
    /// Empty until the cluster is made.
    pub cluster_id: watch::Sender<String>,
    /// The latest one that the operator was asked for.
    pub replacement: watch::Sender<Option<Replacement>>,
    pub done: Mutex<Done>,
    pub demand: Arc<Mutex<Demand>>,
    pub outside: Outside,
}

/// What was seen of a node at the last look.
#[derive(Default)]
struct Seen {
    view: Option<Arc<View>>,
    /// Sessions that its process knew as ended.
    gone: BTreeSet<SessionId>,
}

/// A node's machine.
pub struct NodeHost {
    pub machine: Arc<Machine>,
    pub ip: IpAddr,
    pub member: bool,
    pub worker: bool,
    pub up: bool,
    probe: Arc<Mutex<Probe>>,
    seen: Seen,
}

/// All machines of a simulated run.
pub struct Cluster {
    pub nodes: Vec<NodeHost>,
    /// The callers' machine.
    pub callers: Arc<Machine>,
    pub callers_ip: IpAddr,
    pub shared: Arc<Shared>,
}

/// How far the callers are.
#[derive(Clone, Copy, Default, Debug)]
pub struct Done {
    /// Grains that did not answer after the faults, once all were asked.
    pub converged: Option<usize>,
    /// Clients that have stopped; all players count as one, and so does the bank.
    pub stopped: usize,
    /// Grains that could not be read back, once all were asked.
    pub read: Option<usize>,
}

impl Shared {
    /// The history's own time.
    pub fn true_time(&self) -> TrueTime {
        let recorder = self.recorder.clone();
        TrueTime(Arc::new(move || recorder.now()))
    }
}

impl NodeHost {
    /// The session it has now.
    pub fn session(&self) -> Option<u64> {
        let directory = self.probe.lock().directory.upgrade()?;
        directory.session().map(|s| s.id().0)
    }

    /// Its id as a member, once it has one.
    pub fn member_id(&self) -> Option<u64> {
        Some(self.probe.lock().member.upgrade()?.membership()?.member)
    }

    /// Notes that its session is valid. What its view has once known as ended may not live again (R17).
    fn observe(&mut self, leases: &Leases, broken: &mut Vec<String>) {
        let Some(directory) = self.probe.lock().directory.upgrade() else { return };
        if let Some(session) = directory.valid_session() {
            leases.session_is_valid(session.id().0);
        }
        let view = directory.view();
        let before = self.seen.view.replace(view.clone());
        let Some(before) = before.filter(|before| !Arc::ptr_eq(before, &view)) else { return };
        let has = |view: &View, id| view.sessions().any(|s| s.id == id);
        let gone = before.sessions().map(|s| s.id).filter(|id| !has(&view, *id));
        self.seen.gone.extend(gone);
        let back = view.sessions().find(|s| self.seen.gone.remove(&s.id));
        if let Some(back) = back {
            let at = self.machine.name.as_str();
            broken.push(format!("R17: {at} knew {:?} as ended, and now takes it to be alive", back.id));
        }
    }

    /// Whether it may run turns now.
    pub fn is_valid(&self) -> bool {
        let directory = self.probe.lock().directory.upgrade();
        directory.is_some_and(|d| d.valid_session().is_some())
    }

    /// Whether a load balancer would send it calls.
    fn serves(&self) -> bool {
        let directory = self.probe.lock().directory.upgrade();
        directory.is_some_and(|d| d.valid_session().is_some() && !d.is_set_aside())
    }

    /// Whether it leads the metadata group.
    pub fn leads(&self) -> bool {
        let member = self.probe.lock().member.upgrade();
        member.and_then(|m| m.leases()).is_some_and(|(_, leads)| leads)
    }

    /// Gives its process an order, if it takes one.
    pub fn order(&self, order: Order) -> Option<Outcome> {
        let outcome = Outcome::default();
        self.probe.lock().orders.as_ref()?.try_send((order, outcome.clone())).ok().map(|()| outcome)
    }

    /// Whether its process has got as far as a session.
    pub fn is_ready(&self) -> bool {
        self.up && self.probe.lock().orders.is_some()
    }
}

impl Cluster {
    /// Makes every machine of `params` and starts its software in `sim`.
    pub fn start(params: &Arc<Params>, recorder: &Arc<Recorder>, sim: &mut turmoil::Sim<'_>) -> Self {
        let shared = Arc::new(Shared {
            params: params.clone(),
            recorder: recorder.clone(),
            leases: Leases::new(recorder.clone()),
            stage: watch::Sender::new(Stage::Faults),
            cluster_id: watch::Sender::default(),
            replacement: watch::Sender::default(),
            done: Mutex::default(),
            demand: Arc::default(),
            outside: Outside::new(recorder.clone()),
        });
        let (mut nodes, dice) = (Vec::new(), params.dice(1));
        for (number, (name, member, worker)) in params.nodes().into_iter().enumerate() {
            let machine = Machine::new(&name, number, params.seed_of(100 + number as u64));
            let wrong_ms = dice.below(WALL_SPREAD_MS).cast_signed() - WALL_SPREAD_MS.cast_signed() / 2;
            machine.clock.set(Duration::from_millis(dice.below(1_000_000_000)), wrong_ms);
            machine.clock.set_rate_ppm(params.rate(&dice));
            let probe = Arc::new(Mutex::new(Probe::default()));
            let (on, shared, seen) = (machine.clone(), shared.clone(), probe.clone());
            sim.host(name.as_str(), move || {
                let body = process::run(on.clone(), shared.clone(), (member, worker), seen.clone());
                let gated = Gated::new(on.clone(), "node", Box::pin(body));
                async move {
                    gated.await;
                    std::future::pending::<()>().await;
                    Ok(())
                }
            });
            let ip = sim.lookup(name.as_str());
            nodes.push(NodeHost { machine, ip, member, worker, up: true, probe, seen: Seen::default() });
        }
        let callers = Machine::new("callers", nodes.len(), params.seed_of(99));
        let (on, theirs) = (callers.clone(), shared.clone());
        sim.host("callers", move || {
            let body = callers::run(on.clone(), theirs.clone());
            async move {
                body.await;
                std::future::pending::<()>().await;
                Ok(())
            }
        });
        let callers_ip = sim.lookup("callers");
        Self { nodes, callers, callers_ip, shared }
    }

    /// Tells the callers where the run stands.
    pub fn enter(&self, stage: Stage) {
        self.shared.stage.send_replace(stage);
    }

    /// Ends a node's process at once; its disk keeps what `cut` leaves.
    pub fn crash(&mut self, sim: &mut turmoil::Sim<'_>, node: usize, cut: Cut) {
        let host = &mut self.nodes[node];
        if std::mem::replace(&mut host.up, false) {
            host.machine.note(b"crash");
            *host.probe.lock() = Probe::default();
            host.seen = Seen::default();
            // First the disk: nothing that ends writes to it any more.
            host.machine.disk.power_cut(cut);
            sim.crash(host.machine.name.as_str());
            host.machine.process_gone();
            host.machine.set_down(true);
        }
    }

    /// All others hear at once that a process has gone, as they do where its machine lives on.
    pub fn reset_all(&self, node: usize) {
        let ip = self.nodes[node].ip;
        let others = self.nodes.iter().enumerate().filter(|(n, _)| *n != node);
        others.for_each(|(_, host)| _ = host.machine.conns.reset(ip));
        self.callers.conns.reset(ip);
    }

    /// Looks at what every node thinks of sessions.
    pub fn observe(&mut self, broken: &mut Vec<String>) {
        self.nodes.iter_mut().for_each(|host| host.observe(&self.shared.leases, broken));
        if self.shared.params.aim == Some(Aim::Lasting) {
            let workers = self.nodes.iter().filter(|host| host.worker);
            self.shared.demand.lock().ready = workers.map(NodeHost::serves).collect();
        }
    }

    /// Whether all members stand at the same entry under one leader, with nothing left of ended sessions; if
    /// so, it is written down what they hold.
    pub fn settled(&self, recorder: &Recorder) -> bool {
        let members = || self.nodes.iter().filter(|n| n.member);
        let summary = |n: &NodeHost| n.probe.lock().member.upgrade()?.standing();
        let Some(summaries) = members().map(summary).collect::<Option<Vec<_>>>() else { return false };
        let leaders = summaries.iter().filter(|s| s.leads).count();
        let dead_rows = summaries.iter().map(|s| s.dead_rows).max().unwrap_or(0);
        let together = summaries.windows(2).all(|pair| pair[0].revision == pair[1].revision);
        if !together || leaders != 1 || dead_rows > 0 {
            return false;
        }
        let rows = |n: &NodeHost| n.probe.lock().member.upgrade()?.state_rows();
        let Some(rows) = members().map(rows).collect::<Option<Vec<_>>>() else { return false };
        if rows.windows(2).any(|pair| pair[0].0 != pair[1].0) {
            return false;
        }
        let hash =
            |(of, (_, rows)): (&MemberSummary, &(u64, u64))| format!("{:016x} {rows:016x}", of.state_hash);
        recorder.observe(Observed::Settled {
            leaders: u32::try_from(leaders).unwrap_or(u32::MAX),
            state_hashes: summaries.iter().zip(&rows).map(hash).collect(),
            orphan_leases: dead_rows,
        });
        true
    }

    /// Starts a node's process again.
    pub fn restart(&mut self, sim: &mut turmoil::Sim<'_>, node: usize) {
        let host = &mut self.nodes[node];
        if !std::mem::replace(&mut host.up, true) {
            host.machine.note(b"restart");
            host.machine.set_down(false);
            sim.bounce(host.machine.name.as_str());
        }
    }
}
