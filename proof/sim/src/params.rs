//! What a seed decides: how large the cluster is, how fast it fails over, what its machines, its network
//! and its load are like, and which faults it may have.

use std::time::Duration;

use millet::config::Config;
use millet_core::{control::Point, world::Entropy as _};
use millet_oracle::{bank::BankLimits, history::Workload};
use millet_testkit::SeededEntropy;
use millet_workload::{Players, Settings};

use crate::{aim::Aim, nemesis::Kind};

/// A part of every run. One that lacks it shows nothing, and must not pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    /// Callers make calls.
    Load,
    /// Faults are injected.
    Faults,
    /// Everything is read once more at the end.
    ReadBack,
}

impl Part {
    /// Every part of a run.
    pub const ALL: [Self; 3] = [Self::Load, Self::Faults, Self::ReadBack];

    /// As the command line names it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Faults => "faults",
            Self::ReadBack => "read_back",
        }
    }

    /// The part of that name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|part| part.name() == name)
    }
}

/// Everything about a run that is not an event.
#[derive(Clone, Debug)]
pub struct Params {
    /// The seed that the run is derived from.
    pub seed: u64,
    /// How many metadata members there are.
    pub metas: usize,
    /// Nodes that host grains; the members may be among them.
    pub workers: usize,
    /// Whether members host grains too.
    pub together: bool,
    /// Whether elections and Ticks are twice as quick as by default.
    pub quick: bool,
    /// The session's time to live.
    pub ttl_ms: u64,
    /// The shortest and longest time a message takes.
    pub latency_ms: (u64, u64),
    /// How long each machine runs before messages are delivered. Timers keep their millisecond. With long steps
    /// messages arrive in bursts, and a run costs less.
    pub step_ms: u64,
    /// Entries between two snapshots.
    pub snapshot_every: u64,
    /// Grains of each kind in use at a time.
    pub keys: u64,
    /// Mean pause of a client.
    pub pause_ms: u64,
    /// What a client gives a call.
    pub deadline_ms: u64,
    /// Whether clocks run at rates of their own.
    pub skewed: bool,
    /// The kinds of faults it may have; none in a quiet run.
    pub kinds: Vec<Kind>,
    /// Mean time between two faults.
    pub gap_ms: u64,
    /// How long faults go on.
    pub faults: Duration,
    /// Faults under way at a time.
    pub at_once: usize,
    /// Where machines stop.
    pub points: Vec<Point>,
    /// The shortest and longest time that they stop.
    pub stall_ms: (u64, u64),
    /// Clients of each workload.
    pub clients: Vec<(Workload, u32)>,
    /// Whether callers stay attached to nodes.
    pub split: bool,
    /// Whether callers call at the same instants.
    pub in_step: bool,
    /// Issuers of ids.
    pub issuers: u64,
    /// How long a register's reading and a counter's append take.
    pub linger_ms: u64,
    /// The members' state engine.
    pub engine: &'static str,
    /// Nothing breaks: an operator lets nodes leave, drains them and moves grains, one step at a time.
    pub orderly: bool,
    /// Whether players connect. Then every worker is a gateway, and one more node is nothing else.
    pub players: bool,
    /// Whether the bank is most of the load.
    pub bank: bool,
    /// What it is aimed at.
    pub aim: Option<Aim>,
    /// What is left out, to see that this does not pass.
    pub without: Option<Part>,
}

/// The port for other nodes, on every machine.
const PEER: u16 = 7400;
/// The port for outside callers.
const API: u16 = 7401;
/// The port for players.
const CLIENT: u16 = 7403;
/// By how much two wall clocks differ at most when a run begins.
pub const WALL_SPREAD_MS: u64 = 4_000;
/// Faults begin when the cluster has had time to form.
pub const CALM: Duration = Duration::from_secs(5);

impl Params {
    /// What `seed` decides. With `only`, faults of no other kind; with `aim`, what that decides.
    pub fn of(seed: u64, only: Option<Kind>, aim: Option<Aim>) -> Self {
        let mut params = Self::drawn(seed, only);
        if let Some(kind) = only.filter(|kind| Kind::LASTING.contains(kind)) {
            Aim::Lasting.apply(&mut params);
            params.kinds = vec![kind];
            if kind == Kind::Flap {
                params.gap_ms = [3_000, 15_000, 60_000, 240_000][(seed % 4) as usize];
                (params.faults, params.pause_ms) = (CALM + Duration::from_secs(600), 2_000);
            }
        }
        // Every fifth seed takes the next aim, so that campaigns see the sharpest runs too.
        let in_turn = Aim::ALL[(seed / 5 % Aim::ALL.len() as u64) as usize];
        if let Some(aim) = aim.or((only.is_none() && seed.is_multiple_of(5)).then_some(in_turn)) {
            aim.apply(&mut params);
        }
        params
    }

    fn drawn(seed: u64, only: Option<Kind>) -> Self {
        let dice = SeededEntropy::new(seed ^ 0x6d69_6c6c_6574);
        let metas = match dice.below(20) {
            0..=3 => 1,
            4..=18 => 3,
            _ => 5,
        };
        let together = dice.below(3) == 0;
        let (shortest, quick) = (dice.below(3), dice.below(3) == 0);
        let orderly = only.is_none() && dice.below(5) == 0;
        // Swarm testing: a run has some kinds only, so that none hides what another would show.
        let kinds = Kind::ALL.into_iter().filter(|_| dice.below(2) == 0).collect();
        // From the shortest that the start-up check lets through with such elections.
        let ttl_ms = if quick { 2_000 } else { 3_500 } + 250 * dice.below(9);
        Self {
            seed,
            metas,
            workers: 1 + usize::try_from(dice.below(4)).unwrap_or(0),
            together,
            quick,
            ttl_ms,
            // Longer than the lease, mostly.
            stall_ms: (ttl_ms * 3 / 4, ttl_ms * 2),
            latency_ms: (shortest, shortest + 1 + dice.below(if quick { 6 } else { 12 })),
            snapshot_every: 200 + 100 * dice.below(10),
            keys: 2 + dice.below(3),
            pause_ms: 150 + 50 * dice.below(8),
            deadline_ms: [1_000, 2_000, 4_000, 8_000][usize::try_from(dice.below(4)).unwrap_or(0)],
            skewed: dice.below(3) > 0,
            kinds: match (orderly, only) {
                // While the only member is away, nothing can be saved.
                (true, _) if metas == 1 => Vec::new(),
                (true, _) => vec![Kind::Leave, Kind::Drain, Kind::Move],
                (_, Some(kind)) => vec![kind],
                (_, None) => kinds,
            },
            gap_ms: 500 + dice.below(3_000),
            faults: Duration::from_secs(40 + dice.below(40)),
            at_once: if orderly { 1 } else { 2 },
            points: Point::ALL.to_vec(),
            clients: vec![
                (Workload::Counter, 3),
                (Workload::Account, 1),
                (Workload::Register, 3),
                (Workload::Singleton, 1),
                (Workload::Idle, 1),
                (Workload::Snowflake, 1),
                (Workload::WriteBehind, 1),
                (Workload::Nomad, 2),
                // In half of the runs, since their pages and shards cost time.
                (Workload::Reminder, if seed % 2 == 1 { 2 } else { 0 }),
                (Workload::Store, if seed % 4 == 1 { 2 } else { 0 }),
            ],
            split: dice.below(4) == 0,
            issuers: 4,
            linger_ms: if dice.below(3) == 0 { dice.below(400) } else { 0 },
            engine: if dice.below(2) == 0 { "sled" } else { "redb" },
            step_ms: [1, 3, 7, 7, 7, 7][usize::try_from(dice.below(6)).unwrap_or(0)],
            in_step: dice.below(3) > 0,
            orderly,
            players: false,
            bank: false,
            aim: None,
            without: None,
        }
    }

    /// The same run with players. Their controls aim at failovers and should be cheap, so those runs have little other load.
    pub fn with_players(self) -> Self {
        if self.aim != Some(Aim::Failover) {
            return Self { players: true, ..self };
        }
        let clients = vec![(Workload::Counter, 1), (Workload::Register, 1)];
        // Between two crashes, players need time to come back.
        Self { players: true, clients, step_ms: 7, gap_ms: 3_000, pause_ms: 300, ..self }
    }

    /// The same cluster and faults for the bank. Two other clients stay, for the checks that every run requires.
    pub fn with_bank(self) -> Self {
        let clients = vec![(Workload::Counter, 1), (Workload::Register, 1)];
        // Controls use aimed runs, which should be cheap.
        let (seconds, step_ms) = if self.aim.is_some() { (20, 7) } else { (30, self.step_ms) };
        let faults = Duration::from_secs(seconds);
        // The failover bound is stated for clocks that run at the true rate.
        let skewed = self.skewed && self.aim != Some(Aim::Failover);
        Self {
            bank: true,
            clients,
            faults,
            step_ms,
            skewed,
            split: false,
            pause_ms: 300,
            linger_ms: 0,
            ..self
        }
    }

    /// Runs that are aimed at failovers hold a send to G9's own bound: the failover time and 1 s, from the crash on.
    pub fn bank_limits(&self) -> BankLimits {
        let (recovery_ms, crash_kinds) = match self.aim {
            Some(Aim::Failover) => (self.ttl_ms + 2_000, vec![Kind::CrashAlone.name().to_owned()]),
            _ => (self.bound().as_millis() as u64, Vec::new()),
        };
        let drifts =
            self.skewed || self.kinds.iter().any(|kind| matches!(kind, Kind::WallJump | Kind::ClockRate));
        BankLimits {
            recovery_us: recovery_ms * 1_000,
            crash_kinds,
            wall_error_us: (!drifts).then_some(WALL_SPREAD_MS * 1_000),
            is_rush: self.is_rush(),
        }
    }

    /// Whether the bank's load is a rush.
    pub fn is_rush(&self) -> bool {
        self.aim == Some(Aim::Queue)
    }

    /// Whether callers start stored tasks.
    pub fn has_tasks(&self) -> bool {
        self.aim == Some(Aim::Tasks)
    }

    /// A seed for one purpose, apart from all others.
    pub fn seed_of(&self, purpose: u64) -> u64 {
        SeededEntropy::new(self.seed ^ purpose.wrapping_mul(0xD6E8_FEB8_6659_FD93)).next_u64()
    }

    /// A source of random numbers for one purpose.
    pub fn dice(&self, purpose: u64) -> SeededEntropy {
        SeededEntropy::new(self.seed_of(purpose))
    }

    /// A clock's rate in parts per million: within the 10 % of G1(b).
    pub fn rate(&self, dice: &SeededEntropy) -> u64 {
        if self.skewed { 900_000 + dice.below(200_001) } else { 1_000_000 }
    }

    /// Within which every grain answers once faults are over (I10).
    pub fn bound(&self) -> Duration {
        Duration::from_millis(2 * self.ttl_ms + 5_000)
    }

    /// Whether callers set reminders.
    pub fn has_reminders(&self) -> bool {
        self.clients.iter().any(|(workload, count)| *workload == Workload::Reminder && *count > 0)
    }

    /// When a client begins: one after the other.
    pub fn ramp(&self, client: u32) -> Duration {
        Duration::from_millis(500 + 37 * u64::from(client))
    }

    /// The names of all nodes' machines, and whether each is a member and a worker.
    pub fn nodes(&self) -> Vec<(String, bool, bool)> {
        let metas = (1..=self.metas).map(|n| (format!("m{n}"), true, self.together));
        let more = if self.together { self.workers.saturating_sub(self.metas) } else { self.workers };
        let gateway = self.players.then(|| ("g1".to_owned(), false, false));
        metas.chain((1..=more).map(|n| (format!("w{n}"), false, true))).chain(gateway).collect()
    }

    /// The settings of one node.
    pub fn config(&self, name: &str, member: bool, worker: bool) -> Config {
        let mut config = Config::default();
        let cluster = &mut config.cluster;
        cluster.session_ttl_ms = self.ttl_ms;
        if self.quick {
            (cluster.tick_ms, cluster.heartbeat_ms, cluster.quorum_probe_ms) = (50, 50, 700);
            (cluster.election_min_ms, cluster.election_max_ms) = (150, 300);
        }
        let node = &mut config.node;
        node.name = name.to_owned();
        let roles = [member.then_some("meta"), worker.then_some("worker")];
        node.roles = roles.into_iter().flatten().map(str::to_owned).collect();
        node.data_dir = format!("data/{name}");
        node.state_engine = self.engine.into();
        node.peer_listen = format!("0.0.0.0:{PEER}");
        node.peer_advertise = format!("{name}:{PEER}");
        let api = |listen: String| if worker { listen } else { String::new() };
        node.api_listen = api(format!("0.0.0.0:{API}"));
        node.api_advertise = api(format!("{name}:{API}"));
        node.admin_listen = String::new();
        node.members = self.members();
        node.snapshot_every = self.snapshot_every;
        node.log_segment_bytes = 256 * 1024;
        config.security.allow_plaintext = true;
        if self.is_gateway(member, worker) {
            Players::configure(&mut config, format!("0.0.0.0:{CLIENT}"));
        }
        config
    }

    /// The members' addresses, in the order of [`Params::nodes`].
    pub fn members(&self) -> Vec<String> {
        (1..=self.metas).map(|n| format!("m{n}:{PEER}")).collect()
    }

    /// Where callers from outside connect.
    pub fn apis(&self) -> Vec<String> {
        let workers = self.nodes().into_iter().filter(|(_, _, worker)| *worker);
        workers.map(|(name, ..)| format!("{name}:{API}")).collect()
    }

    /// Whether players connect to such a node.
    pub fn is_gateway(&self, member: bool, worker: bool) -> bool {
        self.players && (worker || !member)
    }

    /// Where players connect.
    pub fn gateways(&self) -> Vec<String> {
        let gateways =
            self.nodes().into_iter().filter(|(_, member, worker)| self.is_gateway(*member, *worker));
        gateways.map(|(name, ..)| format!("{name}:{CLIENT}")).collect()
    }

    /// What the callers do.
    pub fn load(&self) -> Settings {
        Settings {
            seed: self.seed_of(2),
            clients: if self.without == Some(Part::Load) { Vec::new() } else { self.clients.clone() },
            keys: self.keys,
            pause: Duration::from_millis(self.pause_ms),
            deadline: Duration::from_millis(self.deadline_ms),
            ops_per_key: 200,
            ids_at_once: 8,
            issuers: self.issuers,
            split: self.split,
            in_step: self.in_step,
            step_downs: self.aim == Some(Aim::Releases),
            orderly: self.orderly,
            long_rings: false,
        }
    }
}
