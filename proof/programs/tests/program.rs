//! The language of generated programs, and the faults that they run under. Plain data.

use std::{fmt, sync::Arc};

use millet::testing::CrashAt;

use crate::plan::TaskOp;

/// The grains of one program.
pub const GRAINS: usize = 4;
/// As a number of tries: all.
pub const ALWAYS: usize = usize::MAX;

/// Programs that run at the same time in one cluster, each on its own grains.
#[derive(Clone, PartialEq)]
pub struct Case {
    pub seed: u64,
    pub programs: Vec<Program>,
    pub deploy: Deploy,
    pub incident: Option<Incident>,
    /// The first host is never crashed for a program's [`Fault`], so that it sees its peers die.
    pub has_survivor: bool,
    /// All types record their changes.
    pub has_history: bool,
    /// The sharded types get another number of shards while the programs run.
    pub reshard: Option<Reshard>,
    /// Its requests overlap, and its store is slow.
    pub is_contest: bool,
}

#[derive(Clone, PartialEq)]
pub struct Program {
    pub grains: [Kind; GRAINS],
    pub requests: Vec<Request>,
    pub fault: Option<Fault>,
}

/// A grain type. The types differ only in their options.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Kind {
    Leased,
    Sharded,
    Hot,
    HotSharded,
}

/// A caller outside the grains. It makes the same call several times in a row, whatever it hears.
#[derive(Clone, PartialEq)]
pub struct Request {
    /// [`Via::Call`], or [`Via::Job`] for an operator who starts a job.
    pub via: Via,
    pub at_ms: u64,
    pub times: usize,
    pub build: Build,
    pub script: Arc<Script>,
}

/// What one turn does.
#[derive(Clone, PartialEq)]
pub struct Script {
    /// Unique in its program.
    pub id: usize,
    pub grain: usize,
    pub method: Method,
    pub steps: Vec<Step>,
}

/// The methods differ only in their attributes. `Receipt` is `#[once(argument)]`. `Alias` returns its `Result` through
/// a type alias.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Method {
    Plain,
    Once,
    Receipt,
    Transaction,
    Join,
    OnceTransaction,
    ReceiptTransaction,
    Alias,
    AliasTransaction,
    /// A transaction with `&self`. Only contests have it, with reads and calls.
    Reader,
    /// A plain method that answers later. Only a call reaches it, and its last step is [`Via::LaterMs`].
    Later,
}

/// A step that fails ends its turn with that error, as `?` does.
#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    /// Adds an entry that names this very run of the step.
    Add(Field),
    RemoveOldest(Field),
    Clear(Field),
    Save(Field),
    Read(Field),
    Invoke(Via, Arc<Script>),
    /// With the name of the task.
    Task(&'static str, TaskOp),
    Publish,
    SequenceId,
    NewId,
    /// Hands `ctx.effect_key` to an outside system.
    Effect,
    PauseMs(u64),
    Deactivate,
    Migrate,
    /// Returns `Err` in so many first runs of the script.
    Fail(usize),
    /// Panics in so many first runs of the script.
    Panic(usize),
    Block(Flow, Vec<Step>),
}

/// A state in each mode, and both kinds of table. Each holds a set of entries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Field {
    WriteThrough,
    WriteBehind,
    Manual,
    Table,
    PagedTable,
}

/// How a turn makes another script run.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Via {
    Call,
    /// Through a `detached()` reference that a field keeps.
    DetachedCall,
    /// The same, without `detached()`.
    KeptCall,
    /// Only for a request. One job makes those of all programs that have the same type and method.
    Job,
    Send,
    SendAfterMs(u64),
    Reminder {
        in_commit: bool,
        repeat_on_error: bool,
    },
    /// A method timer of the turn's own grain, which fires once.
    Timer,
    /// The second turn of a [`Method::Later`], after a wait of this length.
    LaterMs(u64),
}

/// How the steps of a block run.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Flow {
    /// In another order in each try, as a loop over a `HashSet` does.
    AnyOrder,
    /// Once in each activation, as when a field caches a lookup.
    Cached,
    Twice,
    IgnoreError,
    /// An error becomes the method's own.
    MapError,
    /// All at once, as `join_all` runs them. The steps are calls, and the first error in their order ends the turn.
    Parallel,
}

/// A fault that aims at one program. Writes are those of its grains, counted from 0.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Fault {
    AtWrite(usize, WriteFault),
    /// The store refuses sends to this grain for a while.
    FullInbox {
        grain: usize,
        for_ms: u64,
    },
    /// The grain is stuck for a while, behind as many real messages as an inbox takes.
    Flood {
        grain: usize,
    },
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum WriteFault {
    CrashBefore,
    CrashAfter,
    LoseRequest,
    LoseAnswer,
    /// Later writes can overtake it. That excuses no error.
    Slow,
}

/// A fault of the whole cluster.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Incident {
    /// At this write of any grain, Millet's own included.
    Crash(usize, CrashAt),
    StoreDown {
        at_ms: u64,
        for_ms: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Reshard {
    pub at_ms: u64,
    pub shards: u32,
}

/// In the [versioned](Kind::is_versioned) types, the new build adds an argument to every method, and renames a state and a
/// table with `formerly`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Build {
    Old,
    New,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Deploy {
    OneBuild,
    SideBySide,
    /// New hosts replace the old ones while the programs run.
    Rollout,
    /// The new host leaves while the programs run, and comes back seconds later.
    Rollback,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Leased, Self::Sharded, Self::Hot, Self::HotSharded];

    pub fn message_tries(self) -> u32 {
        match self {
            Self::Leased => 3,
            Self::Sharded => 2,
            Self::Hot => 4,
            Self::HotSharded => 1,
        }
    }

    pub fn is_hot(self) -> bool {
        matches!(self, Self::Hot | Self::HotSharded)
    }

    pub fn is_versioned(self) -> bool {
        matches!(self, Self::Leased | Self::Sharded)
    }
}

impl Method {
    pub const OUTSIDE_TRANSACTIONS: [Self; 4] = [Self::Plain, Self::Once, Self::Receipt, Self::Alias];
    pub const TRANSACTIONS: [Self; 5] = [
        Self::Transaction,
        Self::Join,
        Self::OnceTransaction,
        Self::ReceiptTransaction,
        Self::AliasTransaction,
    ];

    pub fn is_transaction(self) -> bool {
        self == Self::Reader || Self::TRANSACTIONS.contains(&self)
    }

    pub fn is_once(self) -> bool {
        self.has_receipt() || matches!(self, Self::Once | Self::OnceTransaction)
    }

    pub fn has_receipt(self) -> bool {
        matches!(self, Self::Receipt | Self::ReceiptTransaction)
    }

    pub fn has_alias(self) -> bool {
        matches!(self, Self::Alias | Self::AliasTransaction)
    }
}

impl Field {
    pub const ALL: [Self; 5] =
        [Self::WriteThrough, Self::WriteBehind, Self::Manual, Self::Table, Self::PagedTable];

    pub fn is_table(self) -> bool {
        matches!(self, Self::Table | Self::PagedTable)
    }

    /// Its name in the store.
    pub fn slot(self) -> &'static str {
        ["through", "behind", "manual", "table", "paged"][self as usize]
    }
}

impl Via {
    pub fn is_call(self) -> bool {
        matches!(self, Self::Call | Self::DetachedCall | Self::KeptCall)
    }

    /// Whether Millet stores the work, and repeats it after a failure.
    pub fn is_stored(self) -> bool {
        self.is_message() || matches!(self, Self::Reminder { .. })
    }

    pub fn is_message(self) -> bool {
        matches!(self, Self::Send | Self::SendAfterMs(_) | Self::Job)
    }
}

impl Step {
    /// Whether it puts a message into the turn's commit.
    pub fn is_send(&self) -> bool {
        matches!(
            self,
            Self::Publish
                | Self::Invoke(Via::Send | Via::SendAfterMs(_) | Via::Reminder { in_commit: true, .. }, _)
        )
    }

    /// Such a step sends an alarm, unless one is on its way.
    pub fn is_for_task(&self) -> bool {
        matches!(self, Self::Task(..))
    }

    pub fn changed_field(&self) -> Option<Field> {
        let (Self::Add(field) | Self::RemoveOldest(field) | Self::Clear(field)) = self else { return None };
        Some(*field)
    }
}

impl Script {
    /// T14 numbers the calls of each pair of callee and method. So a call that a block may skip or reorder needs a pair
    /// of its own.
    pub fn has_stable_calls(&self) -> bool {
        let pair = |step: &Step| {
            let Step::Invoke(via, script) = step else { return None };
            via.is_call().then_some((script.grain, script.method))
        };
        let mut pairs: Vec<_> = self.steps.iter().filter_map(pair).collect();
        for step in &self.steps {
            let Step::Block(_, steps) = step else { continue };
            for pair in steps.iter().filter_map(pair) {
                if pairs.contains(&pair) {
                    return false;
                }
                pairs.push(pair);
            }
        }
        true
    }
}

impl Case {
    /// Whether no fault and no deploy can reach this program.
    pub fn spares(&self, program: &Program) -> bool {
        let crashes = |program: &Program| {
            matches!(program.fault, Some(Fault::AtWrite(_, WriteFault::CrashBefore | WriteFault::CrashAfter)))
        };
        matches!(program.fault, None | Some(Fault::AtWrite(_, WriteFault::Slow)))
            && self.incident.is_none()
            && self.reshard.is_none()
            && self.deploy == Deploy::OneBuild
            && !self.programs.iter().any(crashes)
    }
}

/// Without its steps.
impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "g{}.{:?}#{}", self.grain, self.method, self.id)
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "grains {:?}, fault {:?}", self.grains, self.fault)?;
        for Request { via, at_ms, times, build, script } in &self.requests {
            writeln!(f, "at {at_ms} ms, {times} x from build {build:?}: {via:?} {script:?}")?;
            write_steps(f, &script.steps, 4)?;
        }
        Ok(())
    }
}

fn write_steps(f: &mut fmt::Formatter<'_>, steps: &[Step], indent: usize) -> fmt::Result {
    for step in steps {
        let (line, inner) = match step {
            Step::Invoke(via, script) => (format!("{via:?} {script:?}"), &script.steps[..]),
            Step::Block(flow, steps) => (format!("{flow:?}"), &steps[..]),
            leaf => (format!("{leaf:?}").replace(&ALWAYS.to_string(), "always"), &[][..]),
        };
        writeln!(f, "{:indent$}{line}", "")?;
        write_steps(f, inner, indent + 4)?;
    }
    Ok(())
}
