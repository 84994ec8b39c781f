//! Keepalives on their way into a Tick, and the answers on their way back (R6, R22).
//!
//! `W` carries an answer to its node; in the service it is a oneshot sender.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use millet_core::{
    BootTime, Revision, SessionId, limits,
    model::{Keepalive, KeepaliveAnswer, Verdict},
    sabotage,
};

use super::LeaderClock;
use crate::machine::{Command, Machine, Renewed, Session, Tick, TickAnswer, Ticked};

/// How many numbers back the last heard answer may be for a session to be renewed (R22).
const HEARD_WITHIN: u64 = 2;
/// The log's time lags by less than this part of a TTL: two keepalives of a node.
const LAG_IN_TTL: u64 = 4;
/// The absolute limit of that lag, just over the default keepalive period. The next leader continues from the log's
/// time, so a failover across a change of leaders takes that much longer.
const LAG_MS: u64 = 550;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Waiter<W> {
    number: u64,
    revision: Revision,
    to: W,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Pending<W> {
    newest: Renewed,
    waiters: VecDeque<Waiter<W>>,
}

impl<W> Pending<W> {
    /// Merges other keepalives of the same session. Returns a waiter that the limit pushed out.
    fn merge(&mut self, renewed: Renewed, waiters: impl IntoIterator<Item = Waiter<W>>) -> Option<W> {
        debug_assert!(renewed.session == self.newest.session, "only keepalives of one session are merged");
        if renewed.number >= self.newest.number {
            let reserve_ms = self.newest.reserve_ms.max(renewed.reserve_ms);
            self.newest = Renewed { reserve_ms, ..renewed };
        }
        self.waiters.extend(waiters);
        let mut dropped = None;
        while self.waiters.len() > limits::KEEPALIVE_WAITERS {
            dropped = self.waiters.pop_front().map(|w| w.to);
        }
        dropped
    }
}

type Set<W> = BTreeMap<SessionId, Pending<W>>;

/// The result of [`Renewals::offer`].
#[derive(Debug)]
pub enum Offered<W> {
    /// The keepalive waits for the next Tick. The caller drops `dropped` without an answer.
    Queued {
        /// The waiter of the oldest repeat, if the limit pushed one out.
        dropped: Option<W>,
    },
    /// Answered at once: not renewed (R22), or dead already.
    Answer(W, KeepaliveAnswer),
}

/// Collects keepalives between two Ticks: at most one entry per living session.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Renewals<W> {
    open: Set<W>,
    /// Sessions that an administrator has evicted, bounded by the living ones. Eviction only stops renewals (R18): each
    /// session lives until a Tick passes its deadline.
    evicted: BTreeSet<SessionId>,
}

impl<W> Default for Renewals<W> {
    fn default() -> Self {
        Self { open: BTreeMap::new(), evicted: BTreeSet::new() }
    }
}

fn answer(
    machine: &Machine,
    node_is_at: Revision,
    verdict: Verdict,
    session: SessionId,
    number: u64,
    reserved_ms: u64,
) -> KeepaliveAnswer {
    KeepaliveAnswer {
        session,
        number,
        verdict,
        revision: machine.revision(),
        ended: machine.ended_since(node_is_at),
        reserved_ms,
        cluster_ms: machine.time_ms(),
    }
}

impl<W> Renewals<W> {
    /// An empty set, with no keepalive waiting.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes a keepalive in. `machine` is the leader's own, with the first entry of its leadership
    /// applied. A session that does not hear answers is not renewed (R22); a dead one stays dead.
    pub fn offer(&mut self, machine: &Machine, keepalive: &Keepalive, to: W) -> Offered<W> {
        let Keepalive { session, number, heard, revision, activations, reserve_ms } = *keepalive;
        sabotage!(R22, let heard = number);
        let at_once = if machine.is_ended(session) {
            Some(Verdict::Dead)
        } else if machine.session(session).is_none()
            || self.evicted.contains(&session)
            || number.saturating_sub(heard) > HEARD_WITHIN
        {
            Some(Verdict::NotRenewed)
        } else {
            None
        };
        if let Some(verdict) = at_once {
            return Offered::Answer(to, answer(machine, revision, verdict, session, number, 0));
        }
        let newest = Renewed { session, number, reserve_ms, load: activations };
        let pending = self.open.entry(session).or_insert(Pending { newest, waiters: VecDeque::new() });
        Offered::Queued { dropped: pending.merge(newest, [Waiter { number, revision, to }]) }
    }

    /// Stops renewing a session for the rest of this leadership. Returns false if the session has ended. A Tick under
    /// way may renew it once more.
    pub fn evict(&mut self, machine: &Machine, session: SessionId) -> bool {
        self.evicted.retain(|session| machine.session(*session).is_some());
        let lives = machine.session(session).is_some();
        if lives {
            self.evicted.insert(session);
            self.open.remove(&session);
        }
        lives
    }

    /// Whether its renewals have been stopped.
    #[doc(hidden)]
    pub fn is_evicted(&self, session: SessionId) -> bool {
        self.evicted.contains(&session)
    }

    /// Sessions heard from since the last close.
    pub fn len(&self) -> usize {
        self.open.len()
    }
    /// Whether no session was heard from since the last close.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Closes the set; later keepalives belong to the next Tick. The clock must be read after this (R6), so only a
    /// closed set can be stamped.
    pub fn close(&mut self) -> ClosedSet<W> {
        debug_assert!(
            self.evicted.iter().all(|s| !self.open.contains_key(s)),
            "no evicted session is renewed"
        );
        ClosedSet { set: std::mem::take(&mut self.open) }
    }

    /// Puts back a set that was not stamped, except for sessions evicted meanwhile.
    pub fn reopen(&mut self, closed: ClosedSet<W>) {
        for (session, pending) in closed.set {
            if self.evicted.contains(&session) {
                continue;
            }
            match self.open.entry(session) {
                std::collections::btree_map::Entry::Vacant(slot) => {
                    slot.insert(pending);
                }
                std::collections::btree_map::Entry::Occupied(mut slot) => {
                    slot.get_mut().merge(pending.newest, pending.waiters);
                }
            }
        }
    }
}

/// A set of keepalives that takes no more in.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ClosedSet<W> {
    set: Set<W>,
}

impl<W> ClosedSet<W> {
    /// Reads the clock and makes the Tick. `read` is a fresh read of CLOCK_BOOTTIME, called here.
    /// `wall_ms` bounds snowflake reservations only. Gives the set back if the clock says that this is
    /// no time to propose (a stall since the set was closed, leadership over): `Renewals::reopen` it.
    pub fn stamp(
        self,
        clock: &mut LeaderClock,
        read: impl FnOnce() -> BootTime,
        wall_ms: u64,
    ) -> Result<Proposal<W>, Self> {
        sabotage!(R6, return self.stamp_at(clock.asked(), clock, wall_ms));
        self.stamp_at(read(), clock, wall_ms)
    }

    fn stamp_at(self, now: BootTime, clock: &mut LeaderClock, wall_ms: u64) -> Result<Proposal<W>, Self> {
        let Some(time_ms) = clock.stamp(now) else { return Err(self) };
        let renewed = self.set.values().map(|pending| pending.newest).collect();
        let command = Command::Tick(Tick { time_ms, wall_ms, renewed });
        Ok(Proposal { command, set: self.set })
    }
}

/// A Tick to be proposed, for the proposer's own term only.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Proposal<W> {
    command: Command,
    set: Set<W>,
}

impl<W> Proposal<W> {
    /// The Tick command to propose.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Whether the Tick can be skipped: it renews and ends no session, and the log's time is recent. That is as safe as
    /// losing a Tick. A session that opens meanwhile gets its first deadline from the log's time.
    pub fn is_needless(&self, machine: &Machine) -> bool {
        let Command::Tick(Tick { time_ms, renewed, .. }) = &self.command else { return false };
        let lag_ms = time_ms.saturating_sub(machine.time_ms());
        let can_wait =
            |session: &Session| session.deadline_ms >= *time_ms && lag_ms < session.ttl_ms / LAG_IN_TTL;
        renewed.is_empty() && lag_ms < LAG_MS && machine.sessions().all(can_wait)
    }

    /// The answers, made from the apply result (R6): each waiter hears of its own keepalive number. The
    /// caller hands the time in `ticked`, and a clock read after it, to `LeaderClock::applied`.
    pub fn applied(mut self, machine: &Machine, ticked: &Ticked) -> Vec<(W, KeepaliveAnswer)> {
        let mut answers = Vec::with_capacity(ticked.answers.len());
        for result in &ticked.answers {
            let Some(pending) = self.set.remove(&result.session) else { continue };
            for waiter in pending.waiters {
                let TickAnswer { session, reserved_ms, .. } = *result;
                let mut answer =
                    answer(machine, waiter.revision, result.verdict(), session, waiter.number, reserved_ms);
                answer.revision = ticked.revision;
                // Sessions that later entries have ended belong in the next answer.
                answer.ended = machine.ended_between(waiter.revision, ticked.revision);
                answer.cluster_ms = ticked.time_ms;
                answers.push((waiter.to, answer));
            }
        }
        answers
    }

    /// Moves the renewals into the next Tick, after a proposal that failed or has an unknown outcome (R21).
    pub fn failed(self, renewals: &mut Renewals<W>) {
        renewals.reopen(ClosedSet { set: self.set });
    }
}
