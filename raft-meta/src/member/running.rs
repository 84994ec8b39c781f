//! The part of a member that runs once it belongs to a cluster: log, groups, and the leader's driver.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, atomic::AtomicU64},
};

use millet_core::{Clock, Histogram, NodeId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Semaphore, mpsc, watch};

use super::{
    MemberOptions,
    drive::{self, AdminCommand, Driver, KeepaliveIn},
    forward::Forward,
    groups::{META, STATE, group_name},
    latency::Latencies,
    leading::Leading,
    presence_state::PresenceState,
    progress::{Progress, meta_group},
    storage::{Storage, open_log, release},
};
use crate::{
    Dial, Process, engine,
    history::Record,
    identity::{Identity, Membership, Start, Starts},
    leader::LinkTable,
    log::GroupId,
    machine::{Init, Machine},
    raft::{AdmittedStarts, Contact, Core, Executor, Group, GroupOptions, Inbound, Leadership, Roster},
    state::StateReader,
    status::{ClusterStatus, GroupStatus, MemberRow},
};

/// Entries of nodes' batches proposed and not yet applied: a Tick behind them waits at most 100 ms at
/// the slowest rate we measured (R21).
pub(crate) const IN_FLIGHT: usize = 64;
/// Batches of reads that wait for the state engine's disk.
const READS: usize = 8;
/// Members that may fetch a copy of the state at once: both others of three.
const FETCHES: usize = 2;
/// Keepalives on their way to the next Tick: a thousand nodes that all repeat theirs.
const KEEPALIVES: usize = 4096;
/// Administrators' commands queued for the leader, which drains the queue many times a second.
const ADMIN_COMMANDS: usize = 64;

/// The log and the Raft groups of a member that belongs to a cluster.
pub(crate) struct Running {
    pub(crate) cluster: Arc<str>,
    pub(crate) member: u64,
    /// The id of its data directory.
    pub(super) node: NodeId,
    /// Its advertised address.
    pub(super) name: String,
    pub(crate) dial: Dial,
    pub(crate) admitted: Arc<AdmittedStarts>,
    pub(crate) presence_state: PresenceState,
    pub(super) latencies: Latencies,
    pub(super) leading: Arc<Leading>,
    /// What the nodes report while this member leads `meta`.
    pub(crate) links: Arc<Mutex<LinkTable>>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) meta: Group,
    pub(crate) state: Group,
    pub(crate) machine: Arc<RwLock<Machine>>,
    pub(crate) progress: watch::Receiver<Progress>,
    pub(crate) record: Arc<Record>,
    pub(crate) keepalives: mpsc::Sender<KeepaliveIn>,
    pub(crate) admin_commands: mpsc::Sender<AdminCommand>,
    /// Held from the last check of a change of members until it is committed.
    pub(super) beginning: Semaphore,
    /// Bounds proposals of nodes' batches.
    pub(crate) in_flight: Semaphore,
    /// The same for the `state` group.
    pub(crate) state_in_flight: Semaphore,
    pub(crate) reader: StateReader,
    /// The highest index of `state` that a proposal or a read index of this member has seen applied.
    pub(crate) state_confirmed: AtomicU64,
    readers: Executor,
    reads: Semaphore,
    engine: Arc<dyn engine::Engine>,
    pub(crate) forward: Forward,
    leadership: watch::Receiver<Leadership>,
    inbounds: BTreeMap<u32, Arc<dyn Inbound>>,
    pub(super) rosters: BTreeMap<u32, Arc<dyn Roster>>,
    /// One backup at a time: each may take as much disk as a snapshot of both groups.
    pub(crate) backups: Arc<Semaphore>,
    pub(crate) fetches: Arc<Semaphore>,
    /// The condition that the membership change coordinated by this member waits for.
    pub(crate) stage: watch::Sender<String>,
    /// How long batches of the log take to become durable.
    pub(super) syncs: Arc<Histogram>,
    /// Whether another member has reported this one as removed.
    pub(super) left: watch::Receiver<bool>,
    /// Sets `left`.
    pub(super) leaves: Arc<watch::Sender<bool>>,
    pub(super) core: Core,
    stop: watch::Sender<bool>,
    pub(super) fail: watch::Sender<Option<String>>,
    failed: watch::Receiver<Option<String>>,
}

impl Running {
    /// Recovers log and groups and starts the leader's thread. It leads nothing before
    /// [`Running::take_part`].
    pub(super) async fn start(
        options: &MemberOptions,
        membership: &Membership,
        identity: &Identity,
    ) -> io::Result<Self> {
        let cluster: Arc<str> = membership.cluster.as_str().into();
        let starts = Starts::read(&*options.disk, &options.dir, &cluster)?;
        let admitted = Arc::new(admitted_starts(options, &starts));
        let (fail, failed) = watch::channel(None);
        let syncs = Arc::<Histogram>::default();
        let log = open_log(options, &fail, &syncs)?;
        let core = Core::start(&*options.threads).await?;
        let (meta, progress) = meta_group();
        let replayed = log.state(META).last.map_or(0, |entry| entry.index);
        let record = Arc::new(Record::new(Arc::clone(&options.clock), replayed));
        let meta = meta.recording(Arc::clone(&record));
        let machine = meta.machine();
        let (leaves, left) = watch::channel(false);
        let leaves = Arc::new(leaves);
        let (storage, state) = Storage::open(options, membership.cluster.clone(), identity.level).await?;
        let reader = state.reader();
        let peers = BTreeMap::from_iter(starts.others.iter().map(|(id, met)| (*id, met.name.clone())));
        let group = |group, snapshots, on_disk| GroupOptions {
            group,
            member: membership.member,
            admitted: Arc::clone(&admitted),
            cluster: Arc::clone(&cluster),
            log: Arc::clone(&log),
            snapshots,
            peers: if group == STATE { peers.clone() } else { BTreeMap::new() },
            threads: Arc::clone(&options.threads),
            dial: options.dial.clone(),
            left: Arc::clone(&leaves),
            core: core.clone(),
            snapshot_every: options.snapshot_every,
            timing: options.timing,
            on_disk,
        };
        let (meta, state) = storage.start_groups(meta, state, group).await?;
        let (keepalives, keepalives_rx) = mpsc::channel(KEEPALIVES);
        let (admin_commands, admin_rx) = mpsc::channel(ADMIN_COMMANDS);
        // A restored member has a log before its first start.
        let first = !identity.started && meta.log_end().last == 0 && state.log_end().last == 0;
        let founders = membership.founders.iter().map(|(_, addr)| addr.clone()).collect();
        let roster = |group: &Group| Arc::new(group.clone()) as Arc<dyn Roster>;
        let running = Self {
            cluster,
            member: membership.member,
            node: identity.node,
            name: options.addr.clone(),
            dial: options.dial.clone(),
            admitted,
            presence_state: PresenceState::new(starts, first, founders),
            latencies: Latencies::new(options.timing.heartbeat),
            leading: Arc::default(),
            links: Arc::default(),
            clock: Arc::clone(&options.clock),
            leadership: meta.leadership(),
            inbounds: BTreeMap::from([(META.0, meta.inbound()), (STATE.0, state.inbound())]),
            rosters: BTreeMap::from([(META.0, roster(&meta)), (STATE.0, roster(&state))]),
            meta,
            state,
            machine,
            progress,
            record,
            keepalives,
            admin_commands,
            beginning: Semaphore::new(1),
            in_flight: Semaphore::new(IN_FLIGHT),
            state_in_flight: Semaphore::new(IN_FLIGHT),
            reader,
            state_confirmed: AtomicU64::new(0),
            readers: storage.readers,
            reads: Semaphore::new(READS),
            engine: storage.engine,
            forward: Forward::new(options.dial.clone(), options.timing),
            backups: Arc::new(Semaphore::new(1)),
            fetches: Arc::new(Semaphore::new(FETCHES)),
            stage: watch::Sender::default(),
            syncs,
            left,
            leaves,
            core,
            stop: watch::Sender::new(false),
            fail,
            failed,
        };
        running.start_tasks(options, membership, keepalives_rx, admin_rx)?;
        Ok(running)
    }

    /// Starts the leader's thread, and the tasks that record leader changes.
    fn start_tasks(
        &self,
        options: &MemberOptions,
        membership: &Membership,
        keepalives: mpsc::Receiver<KeepaliveIn>,
        admin_commands: mpsc::Receiver<AdminCommand>,
    ) -> io::Result<()> {
        let cluster = membership.cluster.clone();
        let driver = Driver {
            meta: self.meta.clone(),
            state: self.state.clone(),
            machine: Arc::clone(&self.machine),
            clock: Arc::clone(&self.clock),
            tick: options.timing.tick,
            init: Init { cluster, secret: membership.secret, generation: options.generation },
            keepalives,
            admin_commands,
            leading: Arc::clone(&self.leading),
            links: Arc::clone(&self.links),
            progress: self.progress.clone(),
            fail: self.fail.clone(),
        };
        driver.start(&*options.threads, self.stop.subscribe())?;
        for (id, group) in [(META, &self.meta), (STATE, &self.state)] {
            self.core.spawn(record_leaders(Arc::clone(&self.record), id, group.leadership()));
        }
        Ok(())
    }

    /// Enables elections. Called once both groups have recovered, however long that took.
    pub(super) async fn take_part(&self) -> io::Result<()> {
        self.meta.take_part().await?;
        self.state.take_part().await
    }

    /// The current leadership of the `meta` group.
    pub(crate) fn leadership(&self) -> Leadership {
        self.leadership.borrow().clone()
    }

    /// Runs a read of the state engine on the reader thread. A read that fails or panics stops the member, because
    /// clients ask no other member while this one leads.
    pub(crate) async fn read_state<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<R> + Send + 'static,
    ) -> io::Result<R> {
        let _permit = self.reads.acquire().await.map_err(io::Error::other)?;
        let read = self.readers.run(work).await.and_then(|read| read);
        // The engine of a stopping member may be closed already.
        if let Err(e) = read.as_ref()
            && e.kind() != io::ErrorKind::ResourceBusy
            && !*self.stop.borrow()
        {
            drive::fail(&self.fail, format!("the state engine: {e}; the member stops"));
        }
        read
    }

    /// A group's handler of incoming Raft messages.
    pub(crate) fn inbound(&self, group: u32) -> Option<Arc<dyn Inbound>> {
        self.inbounds.get(&group).cloned()
    }

    /// Whether any group has a membership. Members vote as soon as one has.
    pub(crate) async fn is_initialized(&self) -> io::Result<bool> {
        Ok(self.meta.is_initialized().await? || self.state.is_initialized().await?)
    }

    pub(super) async fn initialize(&self, membership: &Membership) -> io::Result<()> {
        let members = membership.founders.iter().cloned().collect();
        self.meta.initialize(&members).await?;
        self.state.initialize(&members).await
    }

    /// Waits until both groups have leaders and the cluster is made.
    pub(super) async fn ready(&self) {
        for mut leadership in [self.meta.leadership(), self.state.leadership()] {
            if leadership.wait_for(|l| l.leader.is_some()).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
        let mut progress = self.progress.clone();
        while self.machine.read().cluster().is_none() {
            if progress.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    pub(super) async fn failed(&self) -> String {
        let mut failed = self.failed.clone();
        // Drop the guard before the next await: the future may move between threads.
        let why = failed.wait_for(Option::is_some).await.map(|why| why.clone().unwrap_or_default());
        match why {
            Ok(why) => why,
            Err(_) => std::future::pending().await,
        }
    }

    pub(crate) fn status(&self) -> ClusterStatus {
        let of = |group: GroupId, m: &crate::raft::GroupMetrics| GroupStatus {
            group: group.0,
            leader: m.leader,
            term: m.term,
            applied: m.applied,
            committed: m.committed,
            last_log: m.last_log,
        };
        let (meta, state) = (self.meta.metrics(), self.state.metrics());
        let groups = vec![of(META, &meta), of(STATE, &state)];
        let members =
            meta.members.into_iter().map(|(id, addr, voter)| MemberRow { id, addr, voter }).collect();
        ClusterStatus { cluster: self.cluster.to_string(), member: self.member, groups, members }
    }

    /// Waits until this member stops.
    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + use<> {
        let mut stop = self.stop.subscribe();
        async move { _ = stop.wait_for(|stop| *stop).await }
    }

    /// Whether the leader of the `meta` group reaches this member, and it has caught up.
    pub(crate) fn is_current(&self) -> bool {
        self.meta.contact() == Contact::Good
    }

    /// Hands over the groups that this member leads.
    pub(super) async fn step_down(&self) {
        self.meta.transfer(None).await;
        self.state.transfer(None).await;
    }

    /// Stops the member. Returns any failure from before or during the stop, in which the log writes its last batch.
    pub(super) async fn stop(&self, hand_over: bool) -> Result<(), String> {
        self.in_flight.close();
        self.state_in_flight.close();
        if hand_over {
            self.step_down().await;
        }
        self.stop.send_replace(true);
        for ended in [self.meta.shutdown().await, self.state.shutdown().await] {
            if let Err(why) = ended {
                drive::fail(&self.fail, why);
            }
        }
        // Only after the groups have stopped: the receivers then admit this member's next start.
        if hand_over {
            self.announce_stop().await;
        }
        self.reads.close();
        // A failure may have left a partial write in the engine, so it must not be sealed for reuse.
        if hand_over && self.failed.borrow().is_none() {
            let engine = Arc::clone(&self.engine);
            let closed = self.readers.run(move || engine.close()).await.and_then(|closed| closed);
            if let Err(e) = closed {
                tracing::warn!(error = %e, "the state engine did not close cleanly");
                drive::fail(&self.fail, format!("the state engine did not close: {e}"));
            }
        }
        release(&*self.engine);
        self.core.stop().await;
        self.failed.borrow().clone().map_or(Ok(()), Err)
    }
}

/// Generates this start, and restores the other members' saved starts and addresses.
fn admitted_starts(options: &MemberOptions, starts: &Starts) -> AdmittedStarts {
    let number = options.clock.wall_ms().max(starts.own.number.saturating_add(1));
    let admitted = AdmittedStarts::new(Start { number, mark: options.entropy.next_u64().max(1) });
    for (id, met) in &starts.others {
        admitted.admit(*id, met.start);
        options.dial.book().told(&met.name, Process::Member(*id, met.start.number), met.at.parse().ok());
    }
    admitted
}

/// Records a group's leader changes in the history. Ends with the group.
async fn record_leaders(record: Arc<Record>, group: GroupId, mut leadership: watch::Receiver<Leadership>) {
    let mut known = (None, 0);
    loop {
        let (leader, term) = {
            let l = leadership.borrow_and_update();
            (l.leader.clone(), l.term)
        };
        // Skip a new term that has no leader yet.
        if leader != known.0 || leader.is_some() && term != known.1 {
            record.leader(group_name(group), leader.clone(), term);
            known = (leader, term);
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}
