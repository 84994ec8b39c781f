//! The leader's driver: renews sessions, advances cluster time, plans shards and sweeps dead leases. It runs on its own
//! thread (R21) and carries out the decisions of `leader`. `admin` handles administrators' commands.

mod admin;

use std::{future::Future, io, pin::Pin, sync::Arc, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use millet_core::{
    Clock, SessionId,
    control::{Point, reached},
    model::{Keepalive, KeepaliveAnswer},
    world::Threads,
};
use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::MissedTickBehavior,
};

pub(crate) use admin::{AdminCommand, AdminError};
use admin::{Gate, PendingAdmin};

use super::{leading::Leading, progress::Progress};
use crate::{
    leader::{
        LeaderClock, LinkTable, MassExpiry, Offered, Planner, Proposal, Reason, Renewals, SessionFacts, Turn,
    },
    machine::{Command, Init, Machine, Reply},
    raft::{Group, ProposeError},
    state::StateCommand,
};

/// The timeout of a proposal. The renewals of a timed-out Tick go into the next one.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The planner runs after this many Ticks even if nothing has changed.
const PLAN: u32 = 10;
/// Ticks between two looks at the sessions and their links.
const LINKS: u32 = 2;
/// Ticks between two sweeps, while dead sessions have left something.
const SWEEP: u32 = 10;
/// How often the `state` group's leader looks for a newer oldest session.
const RELAY: Duration = Duration::from_millis(500);

/// A keepalive that waits for its Tick. Dropped unanswered when leadership ends.
pub(crate) struct KeepaliveIn {
    pub(crate) keepalive: Keepalive,
    pub(crate) to: oneshot::Sender<KeepaliveAnswer>,
}

/// Does the work of the `meta` leader while this member leads.
pub(super) struct Driver {
    pub(super) meta: Group,
    pub(super) state: Group,
    pub(super) machine: Arc<RwLock<Machine>>,
    pub(super) clock: Arc<dyn Clock>,
    /// Between two Ticks (docs/config.md, `cluster.tick_ms`).
    pub(super) tick: Duration,
    pub(super) init: Init,
    pub(super) keepalives: mpsc::Receiver<KeepaliveIn>,
    pub(super) admin_commands: mpsc::Receiver<AdminCommand>,
    pub(super) leading: Arc<Leading>,
    pub(super) links: Arc<Mutex<LinkTable>>,
    pub(super) progress: watch::Receiver<Progress>,
    pub(super) fail: watch::Sender<Option<String>>,
}

type Answer = oneshot::Sender<KeepaliveAnswer>;
type Applied = Result<Reply, ProposeError>;

/// The result of a proposal.
enum Outcome {
    Ticked(Box<Proposal<Answer>>, Applied),
    Initialized(Applied),
    Decided(Applied),
    PendingAdmin(PendingAdmin, Applied),
    /// An empty entry behind an administrator's proposal that has timed out.
    Settled(Applied),
    Swept(Applied),
}

type Proposed = Pin<Box<dyn Future<Output = Outcome> + Send>>;
type InFlight = FuturesUnordered<Proposed>;

/// The driver's state during one term as leader.
struct Term {
    number: u64,
    clock: LeaderClock,
    renewals: Renewals<Answer>,
    planner: Planner,
    mass_expiry: MassExpiry,
    /// Watch events at the last plan.
    planned: u64,
    /// The Tick at which to plan again even without new events.
    plan_at: u32,
    ticks: u32,
    ticking: bool,
    initializing: bool,
    deciding: bool,
    sweeping: bool,
    gate: Gate,
}

impl Driver {
    /// Runs on a thread of its own until `stop`.
    pub(super) fn start(self, threads: &dyn Threads, stop: watch::Receiver<bool>) -> io::Result<()> {
        let end = End(self.fail.clone());
        let body = async move {
            let _end = end;
            self.run(stop).await;
        };
        threads.run("meta-leader", Box::pin(body), Box::new(|| ()))
    }

    async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let (state, machine, fail, meta) =
            (self.state.clone(), Arc::clone(&self.machine), self.fail.clone(), self.meta.clone());
        let stopping = stop.clone();
        let lead = async {
            self.lead_again_and_again().await;
            // Raft has ended: `look_for_failure` still has to say why.
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => {}
            () = lead => {}
            () = relay_oldest(&state, &machine) => {}
            () = look_for_failure(&meta, &state, &fail, &stopping) => {}
        }
    }

    /// Leads in every term that this member wins, until Raft has ended.
    async fn lead_again_and_again(&mut self) {
        let mut leadership = self.meta.leadership();
        loop {
            tokio::select! {
                // Drop the guard at once: this future may move between threads.
                term = async { leadership.wait_for(|l| l.established).await.map(|l| l.term) } => {
                    let Ok(term) = term else { return };
                    tracing::info!(term, "leads the metadata store");
                    let goes_on = self.lead(term).await;
                    tracing::info!(term, "leads the metadata store no more");
                    if !goes_on {
                        return;
                    }
                }
                // A follower drops the request, which tells the sender to ask the leader.
                keepalive = self.keepalives.recv() => if keepalive.is_none() { return },
                steer = self.admin_commands.recv() => if steer.is_none() { return },
            }
        }
    }

    /// Leads for one term. Returns false when Raft itself has ended.
    async fn lead(&mut self, number: u64) -> bool {
        let mut leadership = self.meta.leadership();
        let mut term = Term::new(number, self.tick);
        *self.links.lock() = LinkTable::default();
        // This term's first entry is applied. Read the applied cluster time first, then the clock (R21).
        let applied_ms = self.machine.read().time_ms();
        term.clock.start(applied_ms, self.clock.boottime());
        let mut in_flight = InFlight::new();
        let mut timer = tokio::time::interval(self.tick);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                over = leadership.wait_for(|l| !l.own || l.term != number) => return over.is_ok(),
                Some(outcome) = in_flight.next() => self.finished(&mut term, outcome),
                _ = timer.tick() => self.tick(&mut term, &in_flight),
                keepalive = self.keepalives.recv() => match keepalive {
                    Some(keepalive) => self.offer(&mut term, keepalive),
                    None => return false,
                },
                steer = self.admin_commands.recv(), if term.gate == Gate::Open => match steer {
                    Some(steer) => self.steer(&mut term, steer, &in_flight),
                    None => return false,
                },
            }
            self.plan(&mut term, &in_flight);
        }
    }

    fn offer(&self, term: &mut Term, KeepaliveIn { keepalive, to }: KeepaliveIn) {
        match term.renewals.offer(&self.machine.read(), &keepalive, to) {
            Offered::Queued { dropped } => drop(dropped),
            Offered::Answer(to, answer) => drop(to.send(answer)),
        }
    }

    /// Collects keepalives, then reads the clock, then proposes one Tick (R6), unless it would change nothing.
    fn tick(&mut self, term: &mut Term, in_flight: &InFlight) {
        term.ticks = term.ticks.saturating_add(1);
        while let Ok(keepalive) = self.keepalives.try_recv() {
            self.offer(term, keepalive);
        }
        if term.gate == Gate::Unsure {
            term.gate = Gate::Proposing;
            in_flight.push(self.propose(term.number, Command::ShardDecisions(Vec::new()), Outcome::Settled));
        }
        let (made, sessions, sweep) = {
            let machine = self.machine.read();
            let is_due = term.ticks.is_multiple_of(SWEEP) && !term.sweeping;
            let sweep = if is_due { crate::leader::sweep(&machine) } else { None };
            (machine.cluster().is_some(), machine.sessions().next().is_some(), sweep)
        };
        if !made {
            if !std::mem::replace(&mut term.initializing, true) {
                let command = Command::Init(self.init.clone());
                in_flight.push(self.propose(term.number, command, Outcome::Initialized));
            }
            return;
        }
        if let Some(sweep) = sweep {
            term.sweeping = true;
            in_flight.push(self.propose(term.number, sweep, Outcome::Swept));
        }
        if term.ticks.is_multiple_of(LINKS) {
            self.mend_links(term);
        }
        // Called even while a Tick is in flight: a slow commit must not count as a stall of this thread.
        let turn = term.clock.turn(self.clock.boottime());
        if turn != Turn::Propose || term.ticking || (!sessions && term.renewals.is_empty()) {
            return;
        }
        let (clock, closed) = (Arc::clone(&self.clock), term.renewals.close());
        reached(Point::KeepalivesClosed);
        match closed.stamp(&mut term.clock, || clock.boottime(), clock.wall_ms()) {
            Err(closed) => term.renewals.reopen(closed),
            Ok(proposal) if proposal.is_needless(&self.machine.read()) => {}
            Ok(proposal) => {
                reached(Point::TickStamped);
                term.ticking = true;
                let command = proposal.command().clone();
                in_flight.push(self.propose(term.number, command, move |applied| {
                    Outcome::Ticked(Box::new(proposal), applied)
                }));
            }
        }
    }

    /// Acts on links that stay broken (G14).
    fn mend_links(&self, term: &mut Term) {
        let machine = self.machine.read();
        if term.mass_expiry.check(&machine) {
            self.leading.hand_over([&self.meta, &self.state], None, Reason::Expiring);
        }
        let mut links = self.links.lock();
        if links.is_calm(|session| machine.session(session).is_some()) {
            return;
        }
        let sessions = SessionFacts::all(&machine);
        drop(machine);
        let overdue = links.decide(self.clock.boottime(), &sessions);
        drop(links);
        for session in overdue {
            if !term.renewals.is_evicted(session) && term.renewals.evict(&self.machine.read(), session) {
                tracing::warn!(%session, "it is set aside but keeps its grains, so it is renewed no more");
            }
        }
    }

    fn plan(&self, term: &mut Term, in_flight: &InFlight) {
        let events = self.progress.borrow().events;
        let due = events != term.planned || term.ticks >= term.plan_at;
        if term.deciding || !due || self.machine.read().is_quiet() {
            return;
        }
        term.planned = events;
        term.plan_at = term.ticks + PLAN;
        let decisions = term.planner.plan(&self.machine.read(), self.clock.boottime());
        if !decisions.is_empty() {
            term.deciding = true;
            in_flight.push(self.propose(term.number, Command::ShardDecisions(decisions), Outcome::Decided));
        }
    }

    /// Proposes a command, only while this member leads in `term`.
    fn propose(
        &self,
        term: u64,
        command: Command,
        outcome: impl FnOnce(Applied) -> Outcome + Send + 'static,
    ) -> Proposed {
        let (meta, bytes) = (self.meta.clone(), command.encode().into());
        Box::pin(async move {
            let applied = match tokio::time::timeout(COMMIT_TIMEOUT, meta.propose_in_term(bytes, term)).await
            {
                Err(_) => Err(ProposeError::Unknown("not committed in time".into())),
                Ok(Err(e)) => Err(e),
                Ok(Ok((_, reply))) => Reply::decode(&reply).map_err(|e| ProposeError::Unknown(e.to_string())),
            };
            outcome(applied)
        })
    }

    fn finished(&self, term: &mut Term, outcome: Outcome) {
        match outcome {
            Outcome::Ticked(proposal, Ok(Reply::Ticked(ticked))) => {
                term.ticking = false;
                term.clock.applied(ticked.time_ms, self.clock.boottime());
                for (to, answer) in proposal.applied(&self.machine.read(), &ticked) {
                    drop(to.send(answer));
                }
            }
            Outcome::Ticked(proposal, applied) => {
                term.ticking = false;
                tracing::debug!(?applied, "a tick was not applied");
                proposal.failed(&mut term.renewals);
            }
            Outcome::Initialized(applied) => {
                term.initializing = false;
                tracing::info!(?applied, "made the cluster");
            }
            Outcome::Decided(applied) => {
                term.deciding = false;
                tracing::debug!(?applied, "shard decisions");
            }
            Outcome::PendingAdmin(steered, applied) => {
                term.gate = Gate::after(&applied);
                steered.finished(term, applied, self.clock.boottime());
            }
            Outcome::Settled(applied) => term.gate = Gate::after(&applied),
            Outcome::Swept(applied) => {
                term.sweeping = false;
                tracing::debug!(?applied, "sweep");
            }
        }
    }
}

impl Term {
    fn new(number: u64, tick: Duration) -> Self {
        Self {
            number,
            clock: LeaderClock::new(tick),
            renewals: Renewals::new(),
            planner: Planner::new(),
            mass_expiry: MassExpiry::default(),
            planned: u64::MAX,
            plan_at: 0,
            ticks: 0,
            ticking: false,
            initializing: false,
            deciding: false,
            sweeping: false,
            gate: Gate::Open,
        }
    }
}

/// While this member leads the `state` group, proposes the oldest live session to it: stores refuse older ones (R2). A
/// stale value is harmless, because the oldest session only increases.
async fn relay_oldest(state: &Group, machine: &RwLock<Machine>) {
    let leadership = state.leadership();
    let mut told = (0, SessionId(0));
    loop {
        tokio::time::sleep(RELAY).await;
        let (own, term) = {
            let l = leadership.borrow();
            (l.established, l.term)
        };
        let Some(oldest) = machine.read().oldest_session() else { continue };
        if !own || told == (term, oldest) {
            continue;
        }
        let command = StateCommand::OldestLiving(oldest).encode();
        match tokio::time::timeout(COMMIT_TIMEOUT, state.propose_in_term(command, term)).await {
            Ok(Ok(_)) => told = (term, oldest),
            Ok(Err(e)) => tracing::debug!(error = %e, "the state group was not told of the oldest session"),
            Err(_) => tracing::debug!("the state group was not told of the oldest session in time"),
        }
    }
}

/// Reports a fatal failure of the member. The first reason is kept.
pub(super) fn fail(to: &watch::Sender<Option<String>>, why: String) {
    to.send_if_modified(|have| {
        have.is_none() && {
            *have = Some(why);
            true
        }
    });
}

/// A group that has stopped by itself takes the member down.
async fn look_for_failure(
    meta: &Group,
    state: &Group,
    to: &watch::Sender<Option<String>>,
    stop: &watch::Receiver<bool>,
) {
    loop {
        tokio::time::sleep(RELAY).await;
        let failed = meta.failed().or_else(|| state.failed());
        if let Some(why) = failed.filter(|_| !*stop.borrow()) {
            fail(to, why);
            std::future::pending::<()>().await;
        }
    }
}

/// Fails the member if this thread panics. Otherwise it would stay leader, but neither renew sessions nor advance time.
struct End(watch::Sender<Option<String>>);

impl Drop for End {
    fn drop(&mut self) {
        if std::thread::panicking() {
            fail(&self.0, "the leader's thread panicked; the member stops".into());
        }
    }
}
