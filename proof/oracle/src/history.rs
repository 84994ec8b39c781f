//! The one history format that simulation and torture write and the checkers read: JSON lines, first a
//! header, last an end line. Times are microseconds on one axis per driver; an operation is an `invoke`
//! line and at most one of `ok`, `fail`, `unknown`; what has none when the history ends may have run.
//!
//! Reading is `reader`'s, writing `writer`'s; what the lines mean together is `run`'s.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::{
    bank::{BankLimits, Record},
    errands::ErrandRecord,
};
pub use crate::{
    invariant::Invariant,
    play::{Contents, Play, PlayerLimits, Step, Turn},
    time::Micros,
};

/// The version of the format, in every header.
pub const FORMAT: u32 = 1;

/// Numbers the operations of one history; never used twice.
pub type OpId = u64;

/// One line of a history.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "line", rename_all = "snake_case")]
pub enum Line {
    /// The first line, which says what the run was.
    Header(Box<Header>),
    /// A client is about to send an operation.
    Invoke {
        /// When the client was about to send it.
        at: Micros,
        /// Which client; it has one operation under way at a time.
        client: u32,
        /// Numbers the operation.
        op: OpId,
        /// Part of which workload.
        workload: Workload,
        /// To which grain (or key of the store), `Type/key`.
        grain: String,
        /// What is asked.
        call: Call,
    },
    /// It was answered.
    Ok {
        /// When the answer was there.
        at: Micros,
        /// The operation that this line ends.
        op: OpId,
        /// Which activation answered; `None` where no grain is involved.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        served: Option<Served>,
        /// What the operation returned.
        value: Value,
    },
    /// It surely did not run, and will not (`Ran::No`).
    Fail {
        /// When the client learnt of the failure.
        at: Micros,
        /// The operation that this line ends.
        op: OpId,
        /// What the client was told.
        why: String,
    },
    /// It may have run, may still run, or not.
    Unknown {
        /// When the client gave up.
        at: Micros,
        /// The operation that this line ends.
        op: OpId,
        /// What the client was told.
        why: String,
    },
    /// Something beside the operations.
    Observation {
        /// When it was seen.
        at: Micros,
        /// What was observed.
        saw: Observed,
    },
    /// The last one: a history without it is of a run that did not finish.
    End {
        /// When the run ended.
        at: Micros,
    },
}

/// What a run was.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Header {
    /// The version of the history format.
    pub format: u32,
    /// What everything about the run was derived from.
    pub seed: u64,
    /// `sim`, `torture`, or a test's name.
    pub driver: String,
    /// The sessions' time to live.
    pub ttl_us: Micros,
    /// What the checkers compare with.
    #[serde(default)]
    pub limits: Limits,
    /// Rules that were switched off: the run is a control that must fail.
    #[serde(default)]
    pub rules_off: Vec<String>,
}

impl Header {
    /// A header of the present format.
    pub fn new(driver: &str, seed: u64, ttl_us: Micros) -> Self {
        Self { format: FORMAT, seed, driver: driver.to_owned(), ttl_us, ..Self::default() }
    }
}

/// What the checkers compare with.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Limits {
    /// Resident bytes a process may have (I11).
    pub rss_bytes: Option<u64>,
    /// How long after the end of faults a grain may take to answer (I10); `None`: 2 TTL + 5 s.
    pub converge_us: Option<Micros>,
    /// How often every fault kind that is named must have taken effect in this run (I12). Runs of
    /// which many are merged leave it empty and judge the sum ([`crate::Verdict::cover`]).
    pub effects: BTreeMap<String, u64>,
    /// Invariants that must have had something to check, or the run is invalid.
    pub requires: Vec<Invariant>,
    /// Fault kinds after which the time to the first answer is measured, besides those that start with
    /// `kill` or `crash`.
    pub failover_kinds: Vec<String>,
    /// Whether clock rates stayed within the 10 % of G1(b) and clocks counted every pause. If not,
    /// overlapping execution is counted and printed, not failed; stores must hold all the same.
    pub clocks_within_bound: bool,
    /// How long an answer is under way at most, unless a fault holds it up. One that comes later than this after
    /// its session was last valid has left too late (G1(b)).
    pub late_us: Option<Micros>,
    /// Fault kinds that may hold any answer up.
    pub holding_kinds: Vec<String>,
    /// Fault kinds that may hold up the answers of other sessions than their target's.
    pub pausing_kinds: Vec<String>,
    /// For C1, C2 and C4, which a run with players must give something to check.
    pub players: PlayerLimits,
    /// For B1 to B9, which a run with the bank must give something to check.
    pub bank: Option<BankLimits>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            rss_bytes: None,
            converge_us: None,
            effects: BTreeMap::new(),
            requires: Vec::new(),
            failover_kinds: Vec::new(),
            clocks_within_bound: true,
            late_us: None,
            holding_kinds: Vec::new(),
            pausing_kinds: Vec::new(),
            players: PlayerLimits::default(),
            bank: None,
        }
    }
}

/// The kinds of load that clients make.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Workload {
    /// Ledgers of op ids in leased grains.
    Counter,
    /// Transfers between sharded grains.
    Account,
    /// Registers in leased grains.
    Register,
    /// Registers straight in the state store, by fenced compare-and-set.
    Store,
    /// A stub of one shard: a ledger that must have one keeper at a time.
    Singleton,
    /// Ledgers in grains that are collected when idle and come back.
    Idle,
    /// Grains that issue snowflake ids.
    Snowflake,
    /// Ledgers that are saved some time after the answer, several entries at once.
    WriteBehind,
    /// Ledgers in grains that migrate, and answer from their memory.
    Nomad,
    /// Ledgers to which reminders append; an append is answered when its reminder is set.
    Reminder,
}

/// What a client asks.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// Append the operation's own number to the ledger.
    Append,
    /// Read the whole ledger.
    Ledger,
    /// Pay `amount` to another account, under the operation's own number.
    Transfer {
        /// The account that is paid.
        to: String,
        /// The amount that is paid.
        amount: u64,
    },
    /// Read the whole account.
    Account,
    /// Read the register.
    Read,
    /// Write the register.
    Write {
        /// The value to write.
        value: u64,
    },
    /// Write `to` if the register holds `from`.
    Cas {
        /// What it must hold.
        from: u64,
        /// What is written.
        to: u64,
    },
    /// Issue snowflake ids.
    Ids {
        /// How many ids to issue.
        count: u32,
    },
    /// End the activation, so that the next call makes a new one.
    StepDown,
    /// Move to another node, with the memory.
    Migrate,
}

/// What an operation was answered.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Value {
    /// Nothing to say.
    Done,
    /// The grain ran and refused; nothing has changed.
    Refused {
        /// The reason that the grain gave.
        why: String,
    },
    /// The op stands in the ledger.
    Appended {
        /// At this place, counted from 1.
        position: u64,
        /// Saved as this version.
        version: u64,
    },
    /// The whole ledger, as it was read.
    Ledger {
        /// The entries in order.
        entries: Vec<Entry>,
    },
    /// The register's value; 0 before the first write.
    Register {
        /// What the register held.
        value: u64,
    },
    /// How a compare-and-set went.
    Swapped {
        /// Whether it wrote.
        done: bool,
        /// What the register held before.
        seen: u64,
    },
    /// The whole account, as it was read.
    Account(Account),
    /// Ids, in the order they were issued.
    Ids {
        /// The issued ids.
        ids: Vec<u64>,
    },
}

/// One entry of a ledger.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The operation that appended it.
    pub op: OpId,
    /// The version of the write that stored it.
    pub version: u64,
    /// The token of the activation that wrote it.
    pub epoch: Epoch,
    /// The number that identifies the activation that wrote it.
    pub life: u64,
}

/// An account as it is read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Account {
    /// What it began with.
    pub opening: u64,
    /// What it has.
    pub balance: u64,
    /// Every transfer that left.
    pub sent: Vec<Sent>,
    /// What has arrived, by sender.
    pub received: BTreeMap<String, Received>,
    /// Transfers that have left and are not known to have arrived.
    pub pending: u64,
}

/// One transfer that has left an account.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sent {
    /// The operation that asked for it.
    pub op: OpId,
    /// The account that is paid.
    pub to: String,
    /// The amount that is paid.
    pub amount: u64,
}

/// What an account has got from another one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Received {
    /// How many transfers have arrived.
    pub count: u64,
    /// The sum of their amounts.
    pub amount: u64,
}

/// A fencing token, `[generation, index, activation]`, ordered as such.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(from = "(u32, u64, u32)", into = "(u32, u64, u32)")]
pub struct Epoch {
    /// Rises with changes of mode and with recoveries.
    pub generation: u32,
    /// The log index of the grant.
    pub index: u64,
    /// Counts the activations of a process.
    pub activation: u32,
}

impl From<(u32, u64, u32)> for Epoch {
    fn from((generation, index, activation): (u32, u64, u32)) -> Self {
        Self { generation, index, activation }
    }
}
impl From<Epoch> for (u32, u64, u32) {
    fn from(e: Epoch) -> Self {
        (e.generation, e.index, e.activation)
    }
}
impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.generation, self.index, self.activation)
    }
}

/// Which activation answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Served {
    /// The session of its node.
    pub session: u64,
    /// The activation's fencing token.
    pub epoch: Epoch,
    /// Itself: drawn once when the grain is made, from a counter that no two processes share.
    pub life: u64,
}

/// What is seen beside operations.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "snake_case")]
pub enum Observed {
    /// A part of the run begins.
    Phase {
        /// The phase that begins.
        phase: Phase,
    },
    /// A fault, written when it is over (or never got to start).
    Fault(Fault),
    /// A store accepted a write or an open, in the order of acceptance.
    Write {
        /// The grain whose state was written or opened.
        grain: String,
        /// Which of its states.
        slot: String,
        /// The session that the operation was made under.
        session: u64,
        /// The fencing token that the operation carried.
        epoch: Epoch,
        /// The version it became; `None` for an open.
        version: Option<u64>,
        /// It has removed the value.
        is_clear: bool,
    },
    /// A session, written when it will not be valid again.
    Session {
        /// The session's id.
        session: u64,
        /// The last instant at which its node took it for valid.
        valid_until: Micros,
    },
    /// A lease, written when it has ended for its holder.
    Lease {
        /// `Type/key`, or `Type#shard`.
        of: String,
        /// The session that held the lease.
        session: u64,
        /// From when its holder might run turns.
        from: Micros,
        /// When the lease ended for its holder.
        until: Micros,
    },
    /// Memory of a process.
    Rss {
        /// The name of the process.
        process: String,
        /// Its resident memory, in bytes.
        bytes: u64,
    },
    /// How the cluster stands once all is quiet.
    Settled {
        /// Members that lead the metadata group.
        leaders: u32,
        /// One hash of the applied state per member, as text.
        state_hashes: Vec<String>,
        /// Leases that name no living session.
        orphan_leases: u64,
    },
    /// A record of the players.
    Player {
        /// What one of them did or saw.
        play: Play,
    },
    /// A record of the bank.
    Bank {
        /// What a caller did or saw.
        record: Record,
    },
    /// A record of the stored tasks.
    Errand {
        /// What a caller or a step did or saw.
        record: ErrandRecord,
    },
    /// For the reader of a timeline.
    Note {
        /// The text of the note.
        text: String,
    },
}

/// One fault as it went.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Fault {
    /// Its kind, such as `kill_worker`.
    pub kind: String,
    /// Whom it hit.
    pub target: String,
    /// The session that the target held when it began, where there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// When the fault began.
    pub start: Micros,
    /// When the fault was over.
    pub end: Micros,
    /// Whether it did what it is for: the killed process was leader, the cut link had carried frames, …
    pub took_effect: bool,
}

/// Parts of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// No fault starts or goes on from here: everything must answer within the bound (I10).
    FaultsOver,
    /// The load has ended; everything is read back from here.
    ReadBack,
}
