//! The invariants that the checkers judge, and their names in reports.

use serde::{Deserialize, Serialize};

/// What is checked.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Invariant {
    /// I1: accepted writes of a grain have non-decreasing epochs, one epoch has one activation, every
    /// version is the one before plus one.
    SingleActivation,
    /// I1a: the same of what the store's state machine was seen to accept, and no write below an open.
    AcceptedWrites,
    /// I1b: leases of one grain do not overlap.
    GrainLeases,
    /// I1c: leases of one shard do not overlap.
    ShardLeases,
    /// I1d: no answer leaves after its session was last valid.
    LateAnswers,
    /// I2: no acknowledged write is lost.
    NoLostWrite,
    /// Every operation has its effect at most once.
    ExactlyOnce,
    /// I3: epochs never go back, in the order of real time.
    MonotoneEpochs,
    /// I4: registers are linearizable.
    Linearizable,
    /// I5: every answer carries the epoch that served it.
    Routing,
    /// I6: every reminder that was set has its call.
    Reminders,
    /// I8: ids are unique, and rise per issuer.
    Ids,
    /// I9: what was reported as not run is never visible.
    HonestFailure,
    /// I10: everything answers soon after faults stop.
    Convergence,
    /// I11: memory is bounded.
    Memory,
    /// I12: every kind of fault took effect as often as asked.
    Coverage,
    /// Transfers neither make nor lose money.
    Conservation,
    /// A singleton's operations carry epochs in the order of real time, none interleaved.
    AtMostOne,
    /// A grain that was collected comes back with its state.
    IdleReturn,
    /// C1: after a newer login, the older client runs no call and gets no new message.
    OneSession,
    /// C2: messages arrive in order and once, or a gap is told.
    Streams,
    /// C3: a confirmed push arrives if and only if it is committed, and once at a client.
    ConfirmedPushes,
    /// C4: a user's grain hears JOINED and LEFT of every session, in this order.
    Presence,
    /// C7: a view shows only committed values, never goes back, and becomes current.
    Views,
    /// B1: a message whose sender has committed takes effect (G9).
    SendsArrive,
    /// B2: it takes effect once, and only if its sender has committed.
    SendsOnce,
    /// B3: messages keep their sender's order, and none runs before its time.
    SendsInOrder,
    /// B4: a message arrives within the recovery time.
    SendsInTime,
    /// B5: a transaction is stored whole or not at all, and the sums are right (G10).
    Atomic,
    /// B6: turns and transactions have one order, which agrees with real time.
    Serializable,
    /// B7: after the recovery time, every account answers.
    Unlocked,
    /// B8: a repeated request has no effect, and gets the first answer (G11).
    RequestsOnce,
    /// B9: no output shows a change that is then lost.
    OutputsStored,
    /// G15a: a task whose start is stored ends once, as its cancel and its code say. No other task runs.
    TasksEnd,
    /// G15b: a stored step never runs again (W7).
    StepsStored,
    /// G15c: a step has one effect key, and its transaction takes effect once (W8).
    StepsOnce,
    /// G15d: a task that has failed or was cancelled leaves no effect that has a compensation (W9).
    Compensated,
}

impl Invariant {
    /// All of them, in the order of the report.
    pub const ALL: [Self; 37] = [
        Self::SingleActivation,
        Self::AcceptedWrites,
        Self::GrainLeases,
        Self::ShardLeases,
        Self::LateAnswers,
        Self::NoLostWrite,
        Self::ExactlyOnce,
        Self::MonotoneEpochs,
        Self::Linearizable,
        Self::Routing,
        Self::Reminders,
        Self::Ids,
        Self::HonestFailure,
        Self::Convergence,
        Self::Memory,
        Self::Coverage,
        Self::Conservation,
        Self::AtMostOne,
        Self::IdleReturn,
        Self::OneSession,
        Self::Streams,
        Self::ConfirmedPushes,
        Self::Presence,
        Self::Views,
        Self::SendsArrive,
        Self::SendsOnce,
        Self::SendsInOrder,
        Self::SendsInTime,
        Self::Atomic,
        Self::Serializable,
        Self::Unlocked,
        Self::RequestsOnce,
        Self::OutputsStored,
        Self::TasksEnd,
        Self::StepsStored,
        Self::StepsOnce,
        Self::Compensated,
    ];

    /// Those that only a run with stored tasks can judge.
    pub const OF_TASKS: [Self; 4] = [Self::TasksEnd, Self::StepsStored, Self::StepsOnce, Self::Compensated];

    /// Those that only a run with the bank can judge.
    pub const OF_BANK: [Self; 9] = [
        Self::SendsArrive,
        Self::SendsOnce,
        Self::SendsInOrder,
        Self::SendsInTime,
        Self::Atomic,
        Self::Serializable,
        Self::Unlocked,
        Self::RequestsOnce,
        Self::OutputsStored,
    ];

    /// Those that only a run with players can judge.
    pub const OF_PLAYERS: [Self; 5] =
        [Self::OneSession, Self::Streams, Self::ConfirmedPushes, Self::Presence, Self::Views];

    /// The invariant's number and name, as reports show them.
    pub fn title(self) -> &'static str {
        match self {
            Self::SingleActivation => "I1  single activation in stores",
            Self::AcceptedWrites => "I1a accepted writes are fenced",
            Self::GrainLeases => "I1b grain leases never overlap",
            Self::ShardLeases => "I1c shard leases never overlap",
            Self::LateAnswers => "I1d no answer after its session",
            Self::NoLostWrite => "I2  no acknowledged write lost",
            Self::ExactlyOnce => "I2b every op at most once",
            Self::MonotoneEpochs => "I3  epochs never go back",
            Self::Linearizable => "I4  registers linearizable",
            Self::Routing => "I5  answers carry their epoch",
            Self::Reminders => "I6  no reminder lost",
            Self::Ids => "I8  ids unique and rising",
            Self::HonestFailure => "I9  failed means not run",
            Self::Convergence => "I10 convergence",
            Self::Memory => "I11 bounded memory",
            Self::Coverage => "I12 fault coverage",
            Self::Conservation => "W1  money is conserved",
            Self::AtMostOne => "W2  at most one singleton",
            Self::IdleReturn => "W3  idle grains keep state",
            Self::OneSession => "C1  one session a user",
            Self::Streams => "C2  order, and no silent gap",
            Self::ConfirmedPushes => "C3  confirmed pushes arrive",
            Self::Presence => "C4  gone means gone",
            Self::Views => "C7  views committed and current",
            Self::SendsArrive => "B1  no send lost",
            Self::SendsOnce => "B2  no send doubled",
            Self::SendsInOrder => "B3  sends in order",
            Self::SendsInTime => "B4  sends in time",
            Self::Atomic => "B5  transactions are atomic",
            Self::Serializable => "B6  strictly serializable",
            Self::Unlocked => "B7  nothing stays locked",
            Self::RequestsOnce => "B8  requests take effect once",
            Self::OutputsStored => "B9  outputs show stored changes",
            Self::TasksEnd => "G15a tasks end once",
            Self::StepsStored => "G15b no stored step runs again",
            Self::StepsOnce => "G15c steps take effect once",
            Self::Compensated => "G15d compensations are whole",
        }
    }
}
