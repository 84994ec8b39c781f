//! What a scripted grain of the stage can do.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Appends to the state and to both tables.
    Add(u32),
    /// As `Add`, without a read of the store.
    Put(u32),
    /// Sets the write-behind state and the manual one.
    Note(u32),
    /// Changes only the manual state.
    NoteManual,
    SaveManual,
    Join(u64, Vec<Step>),
    /// Joins with a method that takes `&self`. It knows `Read`, `Post`, `WaitMs` and `Need`.
    Read(u64, Vec<Step>),
    /// As `Join`, with a second's time, and ignores any error.
    Try(u64, Vec<Step>),
    /// As `Join`, and drops the call.
    Abandon(u64, Vec<Step>),
    Call(u64, Vec<Step>),
    /// As `Call`, with a minute's time.
    CallSlowly(u64, Vec<Step>),
    Tell(u64, Vec<Step>),
    Post(u64, Vec<Step>),
    PostAtomic(u64, Vec<Step>),
    PostRefuse(u64),
    PostAfter(u64, u32, Vec<Step>),
    Timer,
    WaitMs(u64),
    /// Fails while the state has fewer items.
    Need(usize),
    Refuse,
    Panic,
    /// Gives the state its own value, and every row too.
    Rewrite,
    /// Clears the state and both tables.
    Clear,
    /// Calls the method that its caller's request id names.
    Pay(u64, Vec<Step>),
    /// As `Pay`, through a detached reference.
    PayDetached(u64, Vec<Step>),
    /// Calls the transaction that an argument names.
    JoinOnce(u64, Vec<Step>),
    /// Calls an idempotent transaction.
    JoinIdempotent(u64),
    /// An outside effect.
    Charge,
    /// Adds the next id of a sequence.
    AddId,
    Times(usize, Vec<Step>),
    /// In another order each time.
    Shuffled(Vec<Step>),
    /// Only the first time that any turn comes to this number.
    First(u8, Box<Step>),
    /// Until `Outside::is_mended`.
    Broken(Box<Step>),
    /// The second step if the first fails.
    Or(Box<Step>, Box<Step>),
    Pad(String),
    /// Refuses with so many bytes.
    RefuseAtLength(usize),
    Remind(Vec<Step>),
    NamedTimer(Vec<Step>),
    CancelTimer,
    /// Waits for the test to crash its node.
    Die,
    AbortProcess,
}
