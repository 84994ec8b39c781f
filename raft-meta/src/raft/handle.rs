//! The handle of one Raft group: propose, read, watch the leadership, stop.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt as _;
use millet_core::world::Threads;
use openraft::{
    BasicNode, Config, Raft, ReadPolicy, ServerState, SnapshotPolicy,
    async_runtime::WatchReceiver as _,
    errors::{ClientWriteError, Fatal, ForwardToLeader, LinearizableReadError, RaftError},
    impls::ProgressResponder,
};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{oneshot, watch},
};

use super::{
    admitted::AdmittedStarts,
    codec::ours,
    compaction::{Compaction, GroupSize, Position},
    contact::{Contact, Contacts},
    heartbeat::{Grid, beat},
    inbound::{GroupInbound, Inbound},
    log::Log,
    machine::{Executor, Machine},
    network::{Factory, Left, Origin},
    recovery::Recovery,
    snapshots::Snapshots,
    types::{Blob, Cfg, LeaderId},
};
use crate::{
    AddressBook, Dial, Timing,
    group::GroupMachine,
    identity::LogEnd,
    log::{GroupId, LogStore},
    opaque::Opaque,
};

/// The thread on which every group's Raft core runs, apart from the one that runs grains.
#[derive(Clone)]
pub(crate) struct Core {
    handle: Handle,
    stop: watch::Sender<bool>,
    ended: watch::Receiver<bool>,
    /// For the timers on this thread.
    pub(crate) grid: Grid,
}

impl Core {
    pub(crate) async fn start(threads: &dyn Threads) -> io::Result<Self> {
        let (stop, mut stopped) = watch::channel(false);
        let (end, ended) = watch::channel(false);
        let (here, there) = oneshot::channel();
        let body = async move {
            drop(here.send(Handle::current()));
            // An error means that every handle is gone.
            let _ = stopped.wait_for(|stop| *stop).await;
        };
        threads.run("raft", Box::pin(body), Box::new(move || _ = end.send_replace(true)))?;
        let handle = there.await.map_err(|_| io::Error::other("raft: its thread has ended"))?;
        Ok(Self { handle, stop, ended, grid: Grid::from_now() })
    }

    /// Runs a future on the core's thread and waits for it.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> io::Result<T> {
        self.handle.spawn(work).await.map_err(|e| io::Error::other(format!("raft: {e}")))
    }

    /// Starts a task that ends with the core at the latest.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.handle.spawn(work);
    }

    /// Ends the thread and drops its remaining tasks.
    pub(crate) async fn stop(&self) {
        self.stop.send_replace(true);
        let mut ended = self.ended.clone();
        // An error means that the thread has ended.
        let _ = ended.wait_for(|ended| *ended).await;
    }
}

pub(crate) struct GroupOptions {
    pub(crate) group: GroupId,
    pub(crate) member: u64,
    pub(crate) admitted: Arc<AdmittedStarts>,
    pub(crate) cluster: Arc<str>,
    pub(crate) log: Arc<dyn LogStore>,
    /// Already opened, and thereby verified, before the start changes anything.
    pub(crate) snapshots: Arc<Snapshots>,
    /// The addresses of the members that can give a copy of a lost state.
    pub(crate) peers: BTreeMap<u64, String>,
    pub(crate) threads: Arc<dyn Threads>,
    pub(crate) dial: Dial,
    /// Set when another member says that this one has left.
    pub(crate) left: Left,
    pub(crate) core: Core,
    /// Entries between two snapshots of a small group.
    pub(crate) snapshot_every: u64,
    pub(crate) timing: Timing,
    /// Whether the machine waits for a disk and so gets a thread of its own.
    pub(crate) on_disk: bool,
}

/// A group's leadership, as this member sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    /// The leader's member id and address; `None` if none is known.
    pub(crate) leader: Option<(u64, String)>,
    /// This member leads.
    pub(crate) own: bool,
    /// This member leads, and the first entry of this leadership is applied (R21).
    pub(crate) established: bool,
}

/// Why a proposal or a read did not happen.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum ProposeError {
    /// Nothing was appended. Holds the leader's id and address, if known.
    #[error("this member does not lead")]
    NotLeader(Option<(u64, String)>),
    /// The command may have been applied, or may be applied later.
    #[error("outcome unknown: {0}")]
    Unknown(String),
}

/// A group's status. Indexes count from 1.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupMetrics {
    pub(crate) leader: u64,
    pub(crate) term: u64,
    pub(crate) applied: u64,
    pub(crate) committed: u64,
    pub(crate) last_log: u64,
    /// Each member's id, its address, and whether it votes.
    pub(crate) members: Vec<(u64, String, bool)>,
    /// Why it stopped, if it did.
    pub(crate) failed: Option<String>,
}

/// A running group.
#[derive(Clone)]
pub(crate) struct Group {
    pub(super) raft: Opaque<Raft<Cfg, Machine>>,
    pub(super) machine: Arc<Mutex<dyn GroupMachine>>,
    pub(super) member: u64,
    pub(super) core: Core,
    leadership: watch::Receiver<Leadership>,
    pub(super) inbound: Arc<GroupInbound>,
    /// The end of the log when it was opened.
    opened: LogEnd,
    pub(super) book: AddressBook,
    pub(super) compaction: Arc<Compaction>,
    /// See [`Group::abstain`]. Elections are switched under this lock.
    pub(super) abstains: Arc<Mutex<bool>>,
}

fn config(options: &GroupOptions) -> io::Result<Config> {
    let ms = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
    let timing = options.timing;
    let config = Config {
        cluster_name: format!("{}/{}", options.cluster, options.group.0),
        heartbeat_interval: ms(timing.heartbeat),
        election_timeout_min: ms(timing.election_min),
        election_timeout_max: ms(timing.election_max),
        enable_pre_vote: Some(true),
        quorum_loss_probe_interval: Some(ms(timing.quorum_probe)),
        // A former leader would campaign at its start, before the member can serve.
        enable_leader_restore: Some(false),
        // `Group::take_part` enables elections.
        enable_elect: false,
        // `heartbeat` sends them.
        enable_tick: false,
        allow_log_reversion: Some(false),
        max_payload_entries: 512,
        max_append_entries: Some(1_024),
        // `compaction` triggers them.
        snapshot_policy: SnapshotPolicy::Never,
        replication_lag_threshold: options.snapshot_every * 2,
        // `compaction` purges the log, because it knows what archives need.
        max_in_snapshot_log_to_keep: u64::MAX,
        api_channel_size: Some(4_096),
        notification_channel_size: Some(65_536),
        state_machine_channel_size: Some(1_024),
        api_batch_capacity: Some(512),
        // One value alone would double up to a second, and a member that returns would stay behind for two.
        backoff: Some("20ms 20ms 20ms".into()),
        ..Config::default()
    };
    config.validate().map_err(io::Error::other)
}

impl Group {
    /// Recovers the group from its log and snapshot. It votes and follows, but stands for no election before
    /// [`Group::take_part`].
    pub(crate) async fn start(options: GroupOptions, machine: impl GroupMachine) -> io::Result<Self> {
        let config = Arc::new(config(&options)?);
        let snapshots = options.snapshots;
        let machine: Arc<Mutex<dyn GroupMachine>> = Arc::new(Mutex::new(machine));
        let executor = match options.on_disk {
            true => Executor::thread(&*options.threads, &format!("apply-{}", options.group.0))?,
            false => Executor::Inline,
        };
        let mut log = Log::open(Arc::clone(&options.log), options.group)?;
        let opened = log.opened();
        let origin = Origin {
            cluster: Arc::clone(&options.cluster),
            member: options.member,
            group: options.group,
            admitted: options.admitted,
        };
        let (dial, peers) = (&options.dial, &options.peers);
        Recovery {
            origin: &origin,
            log: &options.log,
            snapshots: &snapshots,
            machine: &machine,
            dial,
            peers,
        }
        .run(&mut log)
        .await?;
        let adapter = Machine::new(Arc::clone(&machine), executor, Arc::clone(&snapshots));
        let compaction = Arc::new(Compaction {
            group: options.group,
            log: Arc::downgrade(&options.log),
            snapshots: Arc::clone(&snapshots),
            log_size: Arc::clone(&adapter.log_size),
            holds: Mutex::default(),
            clock: std::sync::OnceLock::new(),
        });
        compaction.resume(options.snapshot_every, snapshots.index()?, machine.lock().applied().index);
        let book = options.dial.book().clone();
        let factory =
            Factory { origin, dial: options.dial, left: options.left, snapshots: Arc::clone(&snapshots) };
        let (member, core) = (options.member, options.core.clone());
        let started = core.run(async move { Raft::new(member, config, factory, log, adapter).await }).await?;
        let raft = started
            .map_err(|e| io::Error::other(format!("group {} does not start: {e}", options.group.0)))?;
        let leadership = watch_leadership(&core, &raft, member, Arc::clone(&compaction), book.clone());
        let abstains = Arc::<Mutex<bool>>::default();
        // `Group::failed` reports why the group has stopped.
        core.spawn(beat(raft.clone(), options.timing, core.grid, Arc::clone(&abstains)).map(drop));
        core.spawn(Arc::clone(&compaction).cut_regularly(raft.clone()).map(drop));
        let (contacts, stops) = (Arc::new(Contacts::new(options.timing.heartbeat)), watch::Sender::default());
        let inbound = GroupInbound { raft: Opaque::new(raft.clone()), snapshots, contacts, stops };
        let inbound = Arc::new(inbound);
        let raft = Opaque::new(raft);
        Ok(Self { raft, machine, member, core, leadership, inbound, opened, book, compaction, abstains })
    }

    /// Enables elections, once the whole member can serve. A leader that still refuses requests would block the group.
    pub(crate) async fn take_part(&self) -> io::Result<()> {
        self.raft.runtime_config().elect(true);
        // The only voter need not wait for an election timeout.
        if matches!(&self.metrics().members[..], [(only, _, true)] if *only == self.member) {
            self.raft.trigger().elect(false).await.map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// Makes these members the group's first voters. Does nothing if it has members already.
    pub(crate) async fn initialize(&self, members: &BTreeMap<u64, String>) -> io::Result<()> {
        let (raft, nodes) = (self.raft.clone(), nodes(members));
        self.core
            .run(async move {
                if raft.is_initialized().await.map_err(io::Error::other)? {
                    return Ok(());
                }
                raft.initialize(nodes).await.map_err(io::Error::other)
            })
            .await?
    }

    /// Whether the group has members.
    pub(crate) async fn is_initialized(&self) -> io::Result<bool> {
        self.raft.is_initialized().await.map_err(io::Error::other)
    }

    /// Proposes a command and waits until it is applied here; its index and reply.
    ///
    /// Cancel safety: dropped, the outcome is unknown.
    pub(crate) async fn propose(&self, command: Bytes) -> Result<(u64, Bytes), ProposeError> {
        match self.raft.client_write(Blob(command)).await {
            Ok(done) => Ok((ours(done.log_id.index), done.data.0)),
            Err(RaftError::APIError(e)) => Err(refused(e)),
            Err(RaftError::Fatal(e)) => Err(ProposeError::Unknown(e.to_string())),
        }
    }

    /// As [`Group::propose`], but only while this member leads in `term`.
    pub(crate) async fn propose_in_term(
        &self,
        command: Bytes,
        term: u64,
    ) -> Result<(u64, Bytes), ProposeError> {
        let (responder, answer) = ProgressResponder::complete_only();
        let leader = LeaderId { term, node_id: self.member };
        let sent = self.raft.write(Blob(command)).with_leader(leader).responder(responder).await;
        sent.map_err(|e| ProposeError::Unknown(e.to_string()))?;
        match answer.await {
            Ok(Ok(done)) => Ok((ours(done.log_id.index), done.data.0)),
            Ok(Err(e)) => Err(refused(e)),
            Err(_) => Err(ProposeError::Unknown("Raft has stopped".into())),
        }
    }

    /// Confirms with a quorum that this member leads and waits until everything committed before the
    /// call is applied here (read index; never a lease read, R24). Returns that index.
    pub(crate) async fn read_index(&self) -> Result<u64, ProposeError> {
        match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(read) => Ok(ours(read.index())),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(f))) => {
                Err(ProposeError::NotLeader(leader_of(f)))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(e))) => {
                Err(ProposeError::Unknown(e.to_string()))
            }
            Err(RaftError::Fatal(e)) => Err(ProposeError::Unknown(e.to_string())),
        }
    }

    /// The end of the log. Other members compare it with the log of this member's next start.
    pub(crate) fn log_end(&self) -> LogEnd {
        let (flushed, committed) =
            (self.raft.watch_log_progress().get(), self.raft.watch_commit_progress().get());
        let term = flushed.as_ref().map_or(0, |at| at.vote.leader_id.term).max(self.opened.term);
        let last = self.raft.metrics().borrow_watched().last_log_index.map_or(0, ours);
        // Uncommitted entries may still be truncated.
        let kept = flushed.and_then(|at| at.last_log_id).min(committed).map_or(0, |id| ours(id.index));
        LogEnd { term, last: last.max(self.opened.last), kept }
    }

    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.compaction.snapshots.files.bytes()
    }

    /// See [`Snapshots::allow_checkpoints`].
    pub(crate) fn allow_checkpoints(&self) {
        self.compaction.snapshots.allow_checkpoints();
    }

    pub(crate) fn size(&self) -> GroupSize {
        self.compaction.size()
    }

    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// The handler of other members' Raft messages.
    pub(crate) fn inbound(&self) -> Arc<dyn Inbound> {
        Arc::clone(&self.inbound) as Arc<dyn Inbound>
    }

    /// The group's leader, term, log positions and members, as this member sees them.
    pub(crate) fn metrics(&self) -> GroupMetrics {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        let index = |id: &Option<super::types::LogId>| id.map_or(0, |id| ours(id.index));
        let voters: std::collections::BTreeSet<u64> = m.membership_config.voter_ids().collect();
        GroupMetrics {
            leader: m.current_leader.unwrap_or(0),
            term: m.current_term,
            applied: index(&m.last_applied),
            committed: index(&m.local_committed),
            last_log: m.last_log_index.map_or(0, ours),
            members: m
                .membership_config
                .nodes()
                .map(|(id, node)| (*id, now(&self.book, *id, &node.addr), voters.contains(id)))
                .collect(),
            failed: m.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    /// Why it has stopped, if it has; also when Raft's core panicked and could not say so.
    pub(crate) fn failed(&self) -> Option<String> {
        let said = self.metrics().failed;
        said.or_else(|| self.leadership.has_changed().is_err().then(|| "Raft's core has ended".into()))
    }

    /// Stops the group; the log is kept. Returns an error if the group failed before or during the stop. Its state
    /// machine may then hold a partial write.
    pub(crate) async fn shutdown(&self) -> Result<(), String> {
        let before = self.broken();
        self.inbound.stops.send_replace(true);
        if let Err(e) = self.raft.shutdown().await {
            tracing::warn!(error = %e, "raft did not stop cleanly");
        }
        before.or_else(|| self.broken()).map_or(Ok(()), Err)
    }

    /// As [`Group::failed`], but not because it was told to stop.
    fn broken(&self) -> Option<String> {
        let state = self.raft.metrics().borrow_watched().running_state.clone();
        if matches!(state, Err(Fatal::Stopped)) { None } else { self.failed() }
    }

    pub(super) fn contact(&self) -> Contact {
        let leadership = self.leadership().borrow().clone();
        let applied = self.raft.metrics().borrow_watched().last_applied.map_or(0, |id| ours(id.index));
        match (leadership.leader, self.inbound.contacts.goal()) {
            _ if leadership.established => Contact::Good,
            _ if leadership.own => Contact::Beginning,
            (None, _) => Contact::Leaderless,
            (Some((id, addr)), None) => Contact::Silent(id, addr),
            (Some(_), Some(goal)) if applied < goal => Contact::Behind(applied, goal),
            (Some(_), Some(_)) => Contact::Good,
        }
    }
}

/// A member's current address, or else `known`, the address in the group's membership.
pub(super) fn now(book: &AddressBook, id: u64, known: &str) -> String {
    book.member(id).unwrap_or_else(|| known.to_owned())
}

fn nodes(members: &BTreeMap<u64, String>) -> BTreeMap<u64, BasicNode> {
    members.iter().map(|(id, addr)| (*id, BasicNode { addr: addr.clone() })).collect()
}

fn leader_of(f: ForwardToLeader<Cfg>) -> Option<(u64, String)> {
    f.leader_id.zip(f.leader_node.map(|n| n.addr))
}

pub(super) fn refused(e: ClientWriteError<Cfg>) -> ProposeError {
    match e {
        ClientWriteError::ForwardToLeader(f) => ProposeError::NotLeader(leader_of(f)),
        // Discarded here, it may still be committed by another leader.
        e @ (ClientWriteError::LogEntryDiscarded(_)
        | ClientWriteError::ChangeMembershipError(_)
        | ClientWriteError::PreconditionFailed(_)) => ProposeError::Unknown(e.to_string()),
    }
}

/// Publishes the leadership and compacts the log from openraft's metrics, on the core's thread, until the group stops.
fn watch_leadership(
    core: &Core,
    raft: &Raft<Cfg, Machine>,
    member: u64,
    compaction: Arc<Compaction>,
    book: AddressBook,
) -> watch::Receiver<Leadership> {
    let (mut metrics, raft, mut seen) = (raft.metrics(), raft.clone(), Position::default());
    let (tx, rx) = watch::channel(Leadership::default());
    core.handle.spawn(async move {
        loop {
            let now = {
                let m = metrics.borrow_watched();
                let own = m.state == ServerState::Leader && m.current_leader == Some(member);
                let address =
                    |id: u64| m.membership_config.get_node(&id).map(|n| (id, now(&book, id, &n.addr)));
                let applied_in = m.last_applied.map(|id| id.leader_id);
                let established =
                    own && applied_in == Some(LeaderId { term: m.current_term, node_id: member });
                Leadership {
                    term: m.current_term,
                    leader: m.current_leader.and_then(address),
                    own,
                    established,
                }
            };
            tx.send_if_modified(|was| {
                *was != now && {
                    *was = now.clone();
                    true
                }
            });
            let stopped = compaction.check(&raft, &mut seen).await.is_err();
            if stopped || metrics.changed().await.is_err() {
                tx.send_replace(Leadership::default());
                return;
            }
        }
    });
    rx
}
