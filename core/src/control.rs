//! Must-fail controls: the proof switches one rule off and must then see its harm (proof/README.md).
//! Product code plants each bug as one `sabotage!` statement; without these statements the code is the product.
//!
//! Without the feature `controls`, which only the crates of `testkit/` turn on, [`off`] is the constant
//! `false` and the switch costs nothing. With it, the environment variable `MILLET_RULE_OFF` names the
//! rules of this process, read once: one run, one set of rules. A build without debug assertions has no
//! switch at all, whoever asks for the feature: features of a workspace are shared by all that is built in it.

pub use crate::switch::{Rule, off};
use crate::{
    GrainId,
    store::{Token, Version},
};

/// Places at which the proof stops a process for a while: where a right was checked, or a clock read, and
/// the deed that rests on it is still to come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Point {
    /// The exit check has passed, the output is still here.
    ExitChecked,
    /// As `ExitChecked`, at the connection's writer.
    FrameChecked,
    /// The right to write was checked, the write has not been sent.
    BeforeSave,
    /// The grain is granted, the store has not been opened.
    BeforeOpen,
    /// Keepalives were taken, the leader's clock has not been read.
    KeepalivesClosed,
    /// The leader's clock was read, the Tick has not been proposed.
    TickStamped,
    /// A keepalive counts as sent, and has not been.
    KeepaliveCounted,
    /// A shard was given up, the ack has not been sent.
    BeforeAck,
}

impl Point {
    /// Every variant of this enum.
    pub const ALL: [Point; 8] = [
        Point::ExitChecked,
        Point::FrameChecked,
        Point::BeforeSave,
        Point::BeforeOpen,
        Point::KeepalivesClosed,
        Point::TickStamped,
        Point::KeepaliveCounted,
        Point::BeforeAck,
    ];
}

/// This process has come to `point`.
#[cfg(not(feature = "controls"))]
#[inline(always)]
pub const fn reached(_point: Point) {}

#[cfg(feature = "controls")]
static HOOK: std::sync::OnceLock<fn(Point)> = std::sync::OnceLock::new();

/// This process has come to `point`.
#[cfg(feature = "controls")]
pub fn reached(point: Point) {
    if let Some(hook) = HOOK.get() {
        hook(point);
    }
}

/// Has `hook` called at every point. The first one stays.
#[cfg(feature = "controls")]
pub fn on_points(hook: fn(Point)) {
    let _ = HOOK.set(hook);
}

/// An open or a write that a member's state machine has accepted.
#[derive(Debug)]
pub struct Accepted<'a> {
    /// The log entry, and the operation's position in it: the same on every member.
    pub at: (u64, usize),
    /// The grain whose state was opened or written.
    pub grain: &'a GrainId,
    /// Which of its states.
    pub slot: &'a str,
    /// The fencing token that the operation carried.
    pub token: Token,
    /// The version that a write became; `None` for an open.
    pub version: Option<Version>,
    /// The write has removed the value.
    pub is_clear: bool,
}

/// Shows the proof what the state machine has accepted, if anything.
#[cfg(not(feature = "controls"))]
#[inline(always)]
pub fn accepted<'a>(_what: impl FnOnce() -> Option<Accepted<'a>>) {}

#[cfg(feature = "controls")]
type AcceptedHook = Box<dyn Fn(Accepted<'_>) + Send + Sync>;
#[cfg(feature = "controls")]
static ACCEPTED: std::sync::OnceLock<AcceptedHook> = std::sync::OnceLock::new();

/// Shows the proof what the state machine has accepted, if anything.
#[cfg(feature = "controls")]
pub fn accepted<'a>(what: impl FnOnce() -> Option<Accepted<'a>>) {
    if let Some(hook) = ACCEPTED.get()
        && let Some(what) = what()
    {
        hook(what);
    }
}

/// Has `hook` called for every open and write that is accepted. The first one stays.
#[cfg(feature = "controls")]
pub fn on_accepted(hook: AcceptedHook) {
    let _ = ACCEPTED.set(hook);
}
