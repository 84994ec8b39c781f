//! The kinds of faults.

/// What can go wrong.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// One node is cut off from all others; what was sent arrives when the cut is healed.
    Partition,
    /// Nothing gets from one node to another, and its connections break when that ends.
    OneWay,
    /// What two nodes send each other waits for a moment.
    Hold,
    /// All connections between two nodes break, or between one and the callers.
    Reset,
    /// A node's process ends and starts again; its disk keeps what was synced, or part of the rest.
    Crash,
    /// A node's process ends while nothing else is wrong, for longer than a failover takes.
    CrashAlone,
    /// As `Crash`, for the member that leads the metadata.
    LeaderCrash,
    /// Every node's process ends at once.
    AllCrash,
    /// A node is told to leave, as by SIGTERM, and starts again.
    Leave,
    /// A node hands over all that it has, and then takes part again.
    Drain,
    /// A node's leased grains are moved to another one.
    Move,
    /// A member loses its disk, and an empty one takes its place.
    Replace,
    /// A node stands still for longer than its lease.
    Stall,
    /// As `Stall`, just where a right was checked and its deed is still to come.
    PointStall,
    /// A member's disk is slow.
    SlowDisk,
    /// A member's disk fails to sync: the member must stop.
    FailingDisk,
    /// A machine's clocks change their rate, within the bound.
    ClockRate,
    /// A machine's wall clock jumps.
    WallJump,
    /// The accounts get another number of shards.
    Reshard,
    /// Some links of a minority of the nodes stay cut, in one direction or both.
    LastingCut,
    /// Nobody can dial one node. The connections that it dials work.
    Firewall,
    /// One node refuses new connections, while its old ones live.
    ClosedPort,
    /// Large packets to and from one node are lost.
    LargePackets,
    /// All open connections between nodes go silent. New ones work.
    Silence,
    /// The link between two workers fails again and again, for ten minutes.
    Flap,
}

impl Kind {
    /// The kinds that a seed chooses from. `Reshard` comes only with its aim.
    pub const ALL: [Self; 18] = [
        Self::Partition,
        Self::OneWay,
        Self::Hold,
        Self::Reset,
        Self::Crash,
        Self::CrashAlone,
        Self::LeaderCrash,
        Self::AllCrash,
        Self::Stall,
        Self::PointStall,
        Self::SlowDisk,
        Self::FailingDisk,
        Self::ClockRate,
        Self::WallJump,
        Self::Leave,
        Self::Drain,
        Self::Move,
        Self::Replace,
    ];

    /// The kinds under which service is demanded. They come only with their aim, or alone.
    pub const LASTING: [Self; 6] =
        [Self::LastingCut, Self::Firewall, Self::ClosedPort, Self::LargePackets, Self::Silence, Self::Flap];

    /// As histories name it. The time to the next answer is measured after those that begin with `crash`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::OneWay => "one_way_cut",
            Self::Hold => "hold",
            Self::Reset => "reset",
            Self::Crash => "node_crash",
            Self::CrashAlone => "crash_alone",
            Self::LeaderCrash => "leader_crash",
            Self::AllCrash => "all_crash",
            Self::Leave => "leave",
            Self::Drain => "drain",
            Self::Move => "move",
            Self::Replace => "replace",
            Self::Stall => "stall",
            Self::PointStall => "point_stall",
            Self::SlowDisk => "slow_disk",
            Self::FailingDisk => "failing_disk",
            Self::ClockRate => "clock_rate",
            Self::WallJump => "wall_jump",
            Self::Reshard => "reshard",
            Self::LastingCut => "lasting_cut",
            Self::Firewall => "firewall",
            Self::ClosedPort => "closed_port",
            Self::LargePackets => "large_packets",
            Self::Silence => "silence",
            Self::Flap => "flap",
        }
    }

    /// The kind of that name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().chain(Self::LASTING).find(|k| k.name() == name)
    }
}
