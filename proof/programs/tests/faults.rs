//! Starts the hosts of a case, and brings its faults and deploys about.
//!
//! Every program has its own crash point, yet they share failovers. A trap holds each program's chosen write, before the
//! store or with its answer. A moment later all nodes with a held write crash together, and new ones replace them.

use std::time::Duration;

use millet::{
    core::{limits::INBOX_MESSAGES, store::StoreError},
    testing::{Cluster, StoreFault, Trap, Writes, pass},
};
use tokio::time::Instant;

use crate::{
    counts::Counts,
    grains::{self, Programs, Running, with_type},
    program::{Build, Case, Deploy, Fault, GRAINS, Incident, Reshard, WriteFault},
};

/// From the first held write to the crash. A node waits longer than this for the store.
const HOLD: Duration = Duration::from_millis(1500);
/// The rounds of crashes in a run. With more, T17 may park a sound message that was under way in each.
const CRASH_ROUNDS: usize = 2;
/// The delay of a slow write: several rounds of the store.
const SLOW: Duration = Duration::from_millis(150);
/// So often a contest loses or delays a write of one program, at equal distances.
const CONTEST_ROUNDS: usize = 4;
/// How long a flooded grain takes no message.
const STALL_MS: u64 = 4000;

pub struct Faults {
    programs: Programs,
    /// By node number.
    hosts: Vec<(usize, Build)>,
    survivor: Option<usize>,
    plan: Vec<(Instant, Event)>,
    /// Crash points that have not struck.
    armed: Vec<(WriteFault, Trap)>,
    crash_rounds: usize,
    /// By program.
    full_inboxes: Vec<(usize, Trap)>,
    /// Traps that last to the end, with the name that their hits are counted under.
    lasting: Vec<(String, Trap)>,
    counts: Counts,
}

#[derive(Clone, Copy, PartialEq)]
enum Event {
    Add(Build),
    Leave(Build),
    StoreDown(bool),
    MakeRoom { program: usize },
    CrashWriters,
    Reshard(u32),
}

/// The writes of a program's grains.
pub fn writes_of(running: &Running) -> Writes {
    Writes::of_grains((0..GRAINS).map(|grain| running.grain_id(grain)))
}

impl Faults {
    pub async fn start_hosts(cluster: &mut Cluster, case: &Case, programs: Programs) -> Self {
        let (hosts, survivor, plan, armed, crash_rounds, full_inboxes, lasting, counts) = Default::default();
        let mut faults =
            Self { programs, hosts, survivor, plan, armed, crash_rounds, full_inboxes, lasting, counts };
        let second = match case.deploy {
            Deploy::OneBuild | Deploy::Rollout => Build::Old,
            Deploy::SideBySide | Deploy::Rollback => Build::New,
        };
        faults.add(cluster, Build::Old).await;
        faults.add(cluster, second).await;
        faults.survivor = case.has_survivor.then_some(faults.hosts[0].0);
        faults
    }

    /// Sets the traps. The case's times count from here.
    pub async fn arm(&mut self, cluster: &Cluster, case: &Case) {
        for running in self.programs.clone() {
            self.aim_at(cluster, &running, if case.is_contest { CONTEST_ROUNDS } else { 1 }).await;
        }
        match case.incident {
            Some(Incident::Crash(write, at)) => {
                let trap = cluster.inject(Writes::any().skip(write), StoreFault::Crash(at));
                self.lasting.push(("fault: crash at any grain's write".into(), trap));
            }
            Some(Incident::StoreDown { at_ms, for_ms }) => {
                self.schedule(&[(at_ms, Event::StoreDown(true)), (at_ms + for_ms, Event::StoreDown(false))]);
            }
            None => {}
        }
        if let Some(Reshard { at_ms, shards }) = case.reshard {
            self.schedule(&[(at_ms, Event::Reshard(shards))]);
        }
        let (add_new, old_leaves) = (Event::Add(Build::New), Event::Leave(Build::Old));
        match case.deploy {
            Deploy::OneBuild | Deploy::SideBySide => {}
            Deploy::Rollout => {
                self.schedule(&[(10, add_new), (300, old_leaves), (600, add_new), (1500, old_leaves)])
            }
            Deploy::Rollback => self.schedule(&[(200, Event::Leave(Build::New)), (4000, add_new)]),
        }
    }

    /// Lets up to `time` pass, and does what is due then.
    pub async fn advance(&mut self, cluster: &mut Cluster, time: Duration) {
        self.plan.sort_by_key(|(at, _)| *at);
        pass(self.plan.first().map_or(time, |(at, _)| time.min(*at - Instant::now()))).await;
        while let Some(dead) = self.hosts.iter().position(|(node, _)| !cluster.is_running(*node)) {
            let (_, build) = self.hosts.remove(dead);
            self.counts.add("fault: node crashed", 1);
            self.add(cluster, build).await;
        }
        if self.plan.first().is_some_and(|(at, _)| *at <= Instant::now()) {
            let (_, event) = self.plan.remove(0);
            self.apply(cluster, event).await;
        }
        let is_planned = self.plan.iter().any(|(_, event)| *event == Event::CrashWriters);
        if !is_planned && self.armed.iter().any(|(_, trap)| !trap.hits().is_empty()) {
            self.plan.push((Instant::now() + HOLD, Event::CrashWriters));
        }
    }

    pub fn are_over(&self) -> bool {
        self.plan.is_empty()
    }

    /// Ends all traps. A held write of a crashed node arrives now, and is stored unless its grain has started again.
    pub fn release(&mut self) {
        self.counts = self.counts();
        self.armed.clear();
        self.lasting.clear();
    }

    /// The faults that have struck.
    pub fn counts(&self) -> Counts {
        let mut counts = self.counts.clone();
        self.lasting.iter().for_each(|(name, trap)| counts.add(name, trap.hits().len()));
        counts
    }

    async fn aim_at(&mut self, cluster: &Cluster, running: &Running, rounds: usize) {
        match running.program.fault {
            Some(Fault::AtWrite(write, fault)) => {
                let trap =
                    |round: usize, fault| cluster.inject(writes_of(running).skip(round * write), fault);
                let lasting = match fault {
                    WriteFault::CrashBefore => return self.armed.push((fault, trap(1, StoreFault::Hold))),
                    WriteFault::CrashAfter => {
                        return self.armed.push((fault, trap(1, StoreFault::HoldAnswer)));
                    }
                    WriteFault::LoseRequest => StoreFault::LoseRequest,
                    WriteFault::LoseAnswer => StoreFault::LoseAnswer,
                    WriteFault::Slow => StoreFault::Delay(SLOW),
                };
                self.lasting.extend(
                    (1..=rounds).map(|round| (format!("fault: {fault:?}"), trap(round, lasting.clone()))),
                );
            }
            Some(Fault::FullInbox { grain, for_ms }) => {
                let refusal = StoreFault::Refuse(StoreError::full_inbox(&running.grain_id(grain)));
                let sends = Writes::sending_to(running.grain_id(grain)).times(usize::MAX);
                self.full_inboxes.push((running.number, cluster.inject(sends, refusal)));
                self.schedule(&[(for_ms, Event::MakeRoom { program: running.number })]);
            }
            Some(Fault::Flood { grain }) => {
                with_type!(running.program.grains[grain], Build::Old, ty => {
                    let receiver = cluster.get::<ty::ScriptedService>(running.key(grain));
                    let sender = cluster.get::<ty::ScriptedService>(u64::MAX);
                    receiver.stall(0).await.unwrap();
                    tokio::spawn(async move { receiver.stall(STALL_MS).await });
                    for _ in 0..4 {
                        sender.flood(running.key(grain), INBOX_MESSAGES / 4).await.unwrap();
                    }
                });
                self.counts.add("fault: inbox filled with real messages", 1);
            }
            None => {}
        }
    }

    async fn apply(&mut self, cluster: &mut Cluster, event: Event) {
        match event {
            Event::Add(build) => self.add(cluster, build).await,
            Event::Leave(build) => {
                let host = self.hosts.iter().position(|host| host.1 == build).unwrap();
                cluster.leave(self.hosts.remove(host).0).await;
                self.counts.add(&format!("fault: host of build {build:?} left"), 1);
            }
            Event::StoreDown(is_down) => {
                cluster.store_down(is_down);
                self.counts.add("fault: store down", is_down.into());
            }
            Event::MakeRoom { program } => {
                for (_, trap) in self.full_inboxes.extract_if(.., |(number, _)| *number == program) {
                    self.counts.add("fault: full inbox refused a commit", trap.hits().len().min(1));
                }
            }
            Event::CrashWriters => self.crash_writers(cluster),
            Event::Reshard(shards) => {
                let outcomes = futures::join!(
                    cluster.reshard::<grains::sharded::ScriptedService>(shards),
                    cluster.reshard::<grains::hot_sharded::ScriptedService>(shards),
                );
                for outcome in [outcomes.0, outcomes.1] {
                    self.counts
                        .add(if outcome.is_ok() { "fault: reshard" } else { "fault: reshard given up" }, 1);
                }
            }
        }
    }

    fn crash_writers(&mut self, cluster: &mut Cluster) {
        for (fault, trap) in self.armed.extract_if(.., |(_, trap)| !trap.hits().is_empty()) {
            let writer = trap.hits()[0].node;
            if Some(writer) == self.survivor || self.hosts.iter().all(|(node, _)| *node != writer) {
                self.counts.add("fault: slow write", 1);
                continue;
            }
            if cluster.is_running(writer) {
                cluster.crash(writer);
            }
            self.lasting.push((format!("fault: {fault:?}"), trap));
        }
        self.crash_rounds += 1;
        if self.crash_rounds == CRASH_ROUNDS {
            self.armed.clear();
        }
    }

    async fn add(&mut self, cluster: &mut Cluster, build: Build) {
        let node = Box::pin(cluster.add_with(|node| grains::host(node, build, self.programs.clone()))).await;
        self.hosts.push((node.expect("a host starts"), build));
    }

    fn schedule(&mut self, events: &[(u64, Event)]) {
        self.plan
            .extend(events.iter().map(|(ms, event)| (Instant::now() + Duration::from_millis(*ms), *event)));
    }
}
