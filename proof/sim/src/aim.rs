//! Aimed runs: what shows the harm of one missing rule soonest. `cargo xtask sim --controls` runs each of its
//! controls aimed, and then the same seed with all rules on.
//!
//! An aim decides the faults and the load; sizes of time, latency and chance still come from the seed.

use std::time::Duration;

use millet_core::control::Point;
use millet_oracle::history::Workload;

use crate::{nemesis::Kind, params::Params};

/// What a run is aimed at, by the name of the rule whose absence it shows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Aim {
    /// A node stops between its right to write and the write, and others open the grain and read it
    /// meanwhile. Shows `Fence` and `R2`.
    Store,
    /// A node is cut off from everybody but its callers. Shows `Lease`.
    Lease,
    /// Turns outlive the session they began under. Shows `Exit` and `R12`.
    Exit,
    /// Callers give up in the middle of their turn. Shows `OwnTurn`.
    OwnTurn,
    /// Many ids from all nodes. Shows `SnowflakeSession`.
    Ids,
    /// A member lags, sessions end, watches begin anew. Shows `R17`.
    Watch,
    /// Workers crash one at a time, and every grain is asked all the time by clients that know all nodes:
    /// what is measured is the cluster, not when somebody asked next.
    Failover,
    /// Leaders are cut off or crash under clients of the state store. Shows a read from a deposed leader.
    Leaders,
    /// A node stops while its saves are under way. Shows an answer that leaves unchecked after its save.
    Saves,
    /// Clients of the state store lose their connections in the middle of writes. Shows a repeated write whose
    /// refusal is believed.
    Repeats,
    /// As `Store`, for sharded grains, so many that the next owner seldom writes the same one. Shows a shard's floor
    /// that is not raised, or not looked at.
    Shards,
    /// Grains step down under load while workers keep losing the leader. Shows a grant that is used again while its
    /// release is under way.
    Releases,
    /// Numbers of shards change again and again, while owners stall, are cut off or crash, and leaders crash. Shows
    /// `D6Revoke` and `D6Floor`.
    Reshard,
    /// The bank's rush, while connections between workers break. Shows the rules of the queue of commits.
    Queue,
    /// One fault of the network stands for seven TTLs, and service is demanded meanwhile. Shows the rules of G14.
    Lasting,
    /// Stored tasks are most of the load, while their nodes crash. Shows the rules of G15.
    Tasks,
}

impl Aim {
    /// The aims that seeds take in turn. `Reshard`, `Queue`, `Lasting` and `Tasks` must be asked for.
    pub const ALL: [Self; 12] = [
        Self::Leaders,
        Self::Store,
        Self::Lease,
        Self::Exit,
        Self::OwnTurn,
        Self::Ids,
        Self::Watch,
        Self::Failover,
        Self::Saves,
        Self::Repeats,
        Self::Shards,
        Self::Releases,
    ];

    /// As the command line names it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Store => "store",
            Self::Lease => "lease",
            Self::Exit => "exit",
            Self::OwnTurn => "own_turn",
            Self::Ids => "ids",
            Self::Watch => "watch",
            Self::Failover => "failover",
            Self::Leaders => "leaders",
            Self::Saves => "saves",
            Self::Repeats => "repeats",
            Self::Shards => "shards",
            Self::Releases => "releases",
            Self::Reshard => "reshard",
            Self::Queue => "queue",
            Self::Lasting => "lasting",
            Self::Tasks => "tasks",
        }
    }

    /// The aim of that name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .chain([Self::Reshard, Self::Queue, Self::Lasting, Self::Tasks])
            .find(|aim| aim.name() == name)
    }

    /// Aims a run.
    pub fn apply(self, params: &mut Params) {
        let is_together = params.together;
        // Members apart from workers, so that what stops a worker stops no metadata.
        (params.metas, params.workers, params.together) = (3, 3, false);
        // The shortest lease that goes with quick elections, or a little more.
        (params.quick, params.ttl_ms) = (true, 2_000 + params.ttl_ms % 500);
        (params.at_once, params.linger_ms, params.orderly) = (1, 0, false);
        params.faults = Duration::from_secs(30);
        params.gap_ms = 600;
        params.deadline_ms = 8_000;
        (params.split, params.in_step) = (true, false);
        params.stall_ms = (params.ttl_ms + 700, params.ttl_ms + 2_000);
        params.aim = Some(self);
        match self {
            Self::Store => {
                params.kinds = vec![Kind::PointStall];
                params.points = vec![Point::BeforeSave];
                (params.keys, params.pause_ms) = (2, 100);
                params.clients = vec![(Workload::Counter, 10), (Workload::Register, 2)];
            }
            Self::Lease => {
                params.kinds = vec![Kind::Partition];
                (params.keys, params.pause_ms, params.deadline_ms) = (3, 100, 2_000);
                params.clients = vec![(Workload::Counter, 8), (Workload::Register, 4)];
            }
            Self::Exit => {
                params.kinds = vec![Kind::Stall];
                (params.keys, params.pause_ms, params.deadline_ms) = (4, 100, 20_000);
                params.linger_ms = 3 * params.ttl_ms;
                params.clients = vec![(Workload::Register, 10), (Workload::Counter, 4)];
            }
            Self::OwnTurn => {
                params.kinds = vec![Kind::SlowDisk];
                (params.keys, params.pause_ms, params.deadline_ms) = (2, 100, 150);
                params.linger_ms = 80;
                params.split = false;
                params.clients = vec![(Workload::Counter, 4), (Workload::Register, 2)];
            }
            Self::Ids => {
                params.kinds = vec![Kind::Stall];
                (params.keys, params.pause_ms) = (2, 80);
                params.clients =
                    vec![(Workload::Snowflake, 8), (Workload::Counter, 1), (Workload::Register, 1)];
                params.issuers = 6;
                params.skewed = false;
            }
            Self::Watch => {
                // A watch takes a member that lags only while no other has a leader either.
                params.kinds =
                    vec![Kind::Partition, Kind::Stall, Kind::Stall, Kind::Reset, Kind::LeaderCrash];
                (params.at_once, params.gap_ms) = (3, 200);
                params.split = false;
            }
            Self::Leaders => {
                params.kinds = vec![Kind::Partition, Kind::Crash, Kind::Crash];
                (params.workers, params.keys, params.pause_ms) = (1, 2, 40);
                params.clients = vec![(Workload::Store, 6), (Workload::Counter, 1)];
            }
            Self::Saves => {
                params.kinds = vec![Kind::Stall];
                (params.workers, params.keys, params.pause_ms) = (1, 4, 20);
                params.split = false;
                params.clients = vec![(Workload::Counter, 4), (Workload::Register, 2)];
            }
            Self::Repeats => {
                (params.kinds, params.gap_ms) = (vec![Kind::Reset], 100);
                (params.workers, params.keys, params.pause_ms) = (1, 1, 80);
                params.split = false;
                params.clients = vec![(Workload::Store, 4), (Workload::Counter, 1)];
            }
            Self::Shards => {
                (params.kinds, params.points) = (vec![Kind::PointStall], vec![Point::BeforeSave]);
                (params.keys, params.pause_ms, params.deadline_ms) = (48, 150, 400);
                params.split = false;
                params.clients =
                    vec![(Workload::Account, 8), (Workload::Counter, 1), (Workload::Register, 1)];
            }
            Self::Releases => {
                (params.kinds, params.gap_ms) = (vec![Kind::Reset], 100);
                (params.workers, params.keys, params.pause_ms) = (2, 3, 80);
                params.split = false;
                params.clients = vec![(Workload::Counter, 4), (Workload::Register, 1)];
            }
            Self::Reshard => {
                params.kinds = vec![Kind::Reshard, Kind::Partition, Kind::Crash, Kind::LeaderCrash];
                params.kinds.extend([Kind::PointStall; 4]);
                params.points = vec![Point::BeforeSave];
                (params.keys, params.pause_ms, params.deadline_ms) = (48, 150, 400);
                // With two at once, faults also hit a change that is under way.
                params.at_once = if params.seed.is_multiple_of(2) { 2 } else { 1 };
                (params.gap_ms, params.step_ms, params.split) = (400, 7, false);
                params.clients =
                    vec![(Workload::Account, 8), (Workload::Counter, 1), (Workload::Register, 1)];
            }
            Self::Queue => {
                params.kinds = vec![Kind::Reset; 6];
                // Every second seed also takes nodes and grains away from under their queued commits.
                if params.seed.is_multiple_of(2) {
                    params.kinds.extend([Kind::Crash, Kind::Hold, Kind::PointStall, Kind::Drain, Kind::Move]);
                }
                (params.points, params.at_once) = (vec![Point::BeforeSave], 2);
            }
            Self::Lasting => {
                // G14 is stated for the default times, and for clocks at the true rate.
                (params.quick, params.ttl_ms, params.skewed) = (false, 4_000, false);
                params.metas = if params.seed.is_multiple_of(7) { 5 } else { 3 };
                (params.workers, params.together) = ([3, 4, 5][(params.seed % 3) as usize], is_together);
                params.kinds = vec![Kind::LastingCut; 4];
                params.kinds.extend(Kind::LASTING.into_iter().filter(|kind| *kind != Kind::Flap));
                (params.faults, params.step_ms, params.split) = (Duration::from_secs(36), 7, false);
                params.clients =
                    vec![(Workload::Counter, 2), (Workload::Register, 1), (Workload::Account, 1)];
            }
            Self::Tasks => {
                params.kinds = vec![Kind::Crash; 3];
                // Every second seed also keeps old owners alive, and moves grains in the middle of their steps.
                if params.seed.is_multiple_of(2) {
                    params.kinds.extend([Kind::Partition, Kind::Stall, Kind::PointStall, Kind::Reset]);
                    params.kinds.extend([Kind::Leave, Kind::Drain, Kind::Move, Kind::AllCrash]);
                }
                (params.faults, params.step_ms, params.split) = (Duration::from_secs(20), 7, false);
                params.pause_ms = 300;
                params.clients = vec![(Workload::Counter, 1), (Workload::Register, 1)];
            }
            Self::Failover => {
                params.kinds = vec![Kind::CrashAlone];
                (params.keys, params.pause_ms) = (2, 60);
                params.clients = vec![(Workload::Counter, 6), (Workload::Register, 4)];
                params.split = false;
            }
        }
    }

    /// Whether a partition hits a member, which only other members lose, rather than a worker.
    pub fn cuts_members(self) -> bool {
        matches!(self, Self::Watch | Self::Leaders)
    }
}
