//! The metadata leader's decisions: cluster time, renewals and shard assignments.
//!
//! Sessions must expire, but the state machine has no clock, and the members' clocks disagree. So the leader puts time
//! into the log. A *Tick* is an entry with the cluster time and the keepalives since the last one. Applying it renews
//! those sessions, and ends the overdue ones.
//!
//! Invariants:
//!
//! - Cluster time may lag behind real time, but never runs ahead of the leader's clock. A late expiry is safe (R21).
//! - A Tick's keepalives are fixed before its time is read. Otherwise a renewal could be dated before it was sent, and
//!   the session would expire while its node still trusts it (R6).
//! - A keepalive is answered from the result of applying its Tick, never from the commit alone (R6).
//!
//! The types enforce the order of one Tick:
//!
//! 1. Ask `LeaderClock::turn`, and go on if it says `Propose`.
//! 2. `Renewals::close` fixes the set, and `ClosedSet::stamp` then reads the clock.
//! 3. Propose `Proposal::command`.
//! 4. Answer from the reply with `Proposal::applied`, or put the renewals back with `Proposal::failed`.
//!
//! For example, a leader with Ticks every 100 ms stalls for 3 s. It first takes in the keepalives that have queued up,
//! and its next Tick advances cluster time by 200 ms only. So the stall does not expire the sessions.
//!
//! The module is pure: the driver passes the time in, and proposes the decisions that come out. `planner` and `steer`
//! decide about shards. `links` and `succession` decide what to do about links that stay broken.

mod chosen;
mod clock;
mod links;
mod planner;
mod renewals;
mod steer;
mod succession;

pub use clock::{LeaderClock, Turn};
#[doc(hidden)]
pub use links::{LinkTable, SessionFacts};
pub use planner::Planner;
pub use renewals::{ClosedSet, Offered, Proposal, Renewals};
pub use steer::Steering;
#[doc(hidden)]
pub use succession::{Advice, MassExpiry, Reason, Succession, Voter};

use crate::machine::{Command, Machine};

/// Lease rows that one sweep looks at: a fraction of a millisecond of apply, so that no Tick waits for it.
const SWEEP_ROWS: u32 = 4096;

/// The sweep to propose, if rows or amendments of dead sessions are left; to be asked about ten times a second and
/// only while nothing more urgent waits. Sweeping frees memory and nothing else.
pub fn sweep(machine: &Machine) -> Option<Command> {
    let rows = (machine.dead_rows() > 0).then_some(Command::Sweep { rows: SWEEP_ROWS });
    machine.stale_amendments().map(Command::Label).or(rows)
}

#[cfg(test)]
mod tests;
