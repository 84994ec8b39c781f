//! A grain's reader-writer lock for transactions, with wait-die deadlock prevention (T7, T8, Q10). Pure.
//!
//! Two transactions that lock two grains in opposite order would wait for each other for ever. Wait-die (Rosenkrantz,
//! Stearns and Lewis, 1978) orders them by timestamp: an older attempt may wait for a younger holder, and a younger one
//! *dies*, which means that it aborts and retries. All waits then point from old to young, so they form no cycle. A retry
//! keeps its timestamp, and so becomes the oldest in the end.
//!
//! ```plain
//! the older holds A, and asks for B      it waits
//! the younger holds B, and asks for A    it dies, and releases B; the older goes on
//! ```
//!
//! There are two exceptions. An attempt that holds no other grain blocks nobody, and may always wait. And a busy grain may
//! let younger attempts wait for as long as its queue moves (`rules/grace.rs`).
//!
//! Invariants:
//!
//! - The holders are one writer, or up to `READERS` readers. Even the calls of readers run one at a time.
//! - No call waits for a free grain.
//! - A free grain goes to the oldest waiter. Wait-die is applied to the other waiters again whenever a holder is added.
//! - A reader does not overtake an older writer that waits (Q10).

use millet_core::sabotage;
use serde::{Deserialize, Serialize};

use super::{Attempt, Verdict};

/// The most readers that share a grain. Further ones wait.
const READERS: usize = 1024;

/// The lock of one grain, with the calls `C` that wait for it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Lock<C> {
    /// One writer, or readers.
    holders: Vec<Holder>,
    /// The holder whose running call waits for another grain.
    calling: Option<Attempt>,
    /// No reader joins these holders.
    is_draining: bool,
    /// Attempts wait for older ones too, for the reason in `grace`.
    has_grace: bool,
    /// In the order of their arrival, the holders' too.
    waiting: Vec<Waiter<C>>,
}

/// What a call does with the grain.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub enum Access {
    /// It changes nothing.
    Read,
    /// It needs the grain alone.
    #[default]
    Write,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Holder {
    attempt: Attempt,
    access: Access,
    has_run: bool,
    verdict: Option<Verdict>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Waiter<C> {
    attempt: Attempt,
    access: Access,
    holds_others: bool,
    is_holder: bool,
    call: C,
}

/// The result of asking for the lock.
#[derive(PartialEq, Eq, Debug)]
pub enum Asked<C> {
    /// The grain was free, and its attempt holds it now.
    Granted,
    /// Its transaction is among the holders. The attempts of these calls must abort; it may be one of them.
    Holds(Vec<C>),
    /// It waits.
    Queued,
    /// Its attempt must abort.
    Dies(C),
}

/// What the held grain does next.
#[derive(PartialEq, Eq, Debug)]
pub enum Step<C> {
    /// Runs a call of a holder.
    Run(C),
    /// Applies a holder's verdict, and [releases](Lock::release) it.
    End(Attempt, Verdict),
    /// Waits for one of the two.
    Wait,
}

impl<C> Default for Lock<C> {
    fn default() -> Self {
        Self { holders: Vec::new(), calling: None, is_draining: false, has_grace: false, waiting: Vec::new() }
    }
}

impl<C> Lock<C> {
    /// The attempts that hold the grain.
    pub fn holders(&self) -> impl ExactSizeIterator<Item = Attempt> {
        self.holders.iter().map(|holder| holder.attempt)
    }

    /// Whether this attempt holds the grain, and has no verdict.
    pub fn is_held_by(&self, attempt: Attempt) -> bool {
        self.holders.iter().any(|holder| holder.attempt == attempt && holder.verdict.is_none())
    }

    /// Whether readers hold the grain.
    pub fn is_shared(&self) -> bool {
        self.holders.first().is_some_and(|holder| holder.access == Access::Read)
    }

    /// How many calls wait.
    pub fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// The calls that wait.
    pub fn waiting(&self) -> impl Iterator<Item = &C> {
        self.waiting.iter().map(|waiter| &waiter.call)
    }

    /// A call arrives.
    pub fn ask(&mut self, attempt: Attempt, access: Access, holds_others: bool, call: C) -> Asked<C> {
        let mut waiter = Waiter { attempt, access, holds_others, is_holder: false, call };
        if self.holders.is_empty() {
            debug_assert!(self.waiting.is_empty(), "nobody waits for a free grain");
            self.waiting.push(waiter);
            self.grant(attempt, access);
            return Asked::Granted;
        }
        if let Some(own) = self.holders.iter_mut().rfind(|own| own.attempt.timestamp == attempt.timestamp) {
            if own.attempt.count < attempt.count {
                own.verdict.get_or_insert(Verdict::Aborted);
            }
            waiter.is_holder = own.attempt == attempt;
            if !self.may_share(&waiter) {
                return Asked::Holds(Vec::from_iter(self.queue(waiter)));
            }
        }
        if self.may_share(&waiter) {
            self.waiting.push(waiter);
            self.grant(attempt, access);
            return Asked::Holds(self.apply_wait_die());
        }
        self.queue(waiter).map_or(Asked::Queued, Asked::Dies)
    }

    /// An attempt has ended. Returns its calls that have not run.
    pub fn decide(&mut self, attempt: Attempt, verdict: Verdict) -> Vec<C> {
        if let Some(holder) = self.holders.iter_mut().find(|holder| holder.attempt == attempt) {
            holder.verdict.get_or_insert(verdict);
        }
        self.remove(|waiter| waiter.attempt == attempt)
    }

    /// The next step of the held grain. No call runs at this time.
    pub fn step(&mut self) -> Step<C> {
        self.calling = None;
        if let Some(end) =
            self.holders.iter().find_map(|holder| Some(Step::End(holder.attempt, holder.verdict?)))
        {
            return end;
        }
        let is_alone = self.holders.len() == 1;
        debug_assert!(
            is_alone || self.holders.iter().all(|holder| holder.access == Access::Read),
            "a writer is the only holder"
        );
        let may_run = |waiter: &Waiter<C>| waiter.is_holder && (is_alone || waiter.access == Access::Read);
        let next = self.waiting.iter().position(may_run);
        sabotage!(T7Pass, let next = next.filter(|at| *at == 0));
        let Some(Waiter { attempt, access, call, .. }) = next.map(|at| self.waiting.remove(at)) else {
            // No answer names the grain to a holder whose first call has left, so no verdict would come.
            let has_call = |attempt| self.waiting.iter().any(|waiter| waiter.attempt == attempt);
            let unused = self.holders.iter().find(|holder| !holder.has_run && !has_call(holder.attempt));
            return unused.map_or(Step::Wait, |holder| Step::End(holder.attempt, Verdict::Aborted));
        };
        let holder =
            self.holders.iter_mut().rfind(|holder| holder.attempt == attempt).expect("it is a holder");
        holder.has_run = true;
        if access == Access::Write {
            holder.access = access;
        }
        Step::Run(call)
    }

    /// The running call of this holder calls another grain. Returns the calls whose attempts must abort now.
    pub fn note_call(&mut self, attempt: Attempt) -> Vec<C> {
        sabotage!(Q10Calls, return Vec::new());
        (self.calling, self.has_grace) = (Some(attempt), false);
        self.apply_wait_die()
    }

    /// Lets attempts wait for older ones, until the grain is free or calls another. A deadlock may form then, so
    /// waiters must watch for a stall.
    pub(crate) fn give_grace(&mut self) {
        self.has_grace = true;
    }

    /// The grain has stalled. Returns the calls whose attempts must abort now.
    pub(crate) fn end_grace(&mut self) -> Vec<C> {
        if !std::mem::take(&mut self.has_grace) {
            return Vec::new();
        }
        // A plain turn comes before the next holder, and may be waiting for one of that holder's grains.
        let is_next =
            |attempt| self.holders.iter().any(|holder| holder.attempt == attempt && !holder.has_run);
        let next = self.waiting.extract_if(.., |waiter| waiter.holds_others && is_next(waiter.attempt));
        let mut dead = Vec::from_iter(next.map(|waiter| waiter.call));
        dead.extend(self.apply_wait_die());
        dead
    }

    /// Makes the only holder a writer. False if there are others.
    pub fn upgrade(&mut self) -> bool {
        let [only] = &mut self.holders[..] else { return false };
        only.access = Access::Write;
        true
    }

    /// Work outside of transactions waits for the grain, which overlapping readers could keep for ever.
    pub fn drain(&mut self) {
        self.is_draining = true;
    }

    /// Frees the grain of one holder. After the last, the oldest attempt that waits gets it, with the readers that may
    /// share it. Returns the calls whose attempts must abort now.
    pub fn release(&mut self, attempt: Attempt) -> Vec<C> {
        self.holders.retain(|holder| holder.attempt != attempt);
        let mut dead = self.remove(|waiter| waiter.attempt == attempt);
        self.is_draining &= !self.holders.is_empty();
        let staying_count = self.holders.len();
        while let Some(&Waiter { attempt, access, .. }) = self.next_holder() {
            self.grant(attempt, access);
        }
        if self.holders.is_empty() {
            debug_assert!(self.waiting.is_empty(), "a waiter would have got the grain");
            // An idle grain keeps no buffers.
            *self = Self::default();
        }
        sabotage!(T8Again, return dead);
        if self.holders.len() > staying_count {
            dead.extend(self.apply_wait_die());
        }
        dead
    }

    /// Withdraws a call, unless it has begun. The held grain may have a next step then.
    pub fn withdraw(&mut self, is_meant: impl Fn(&C) -> bool) -> Option<C> {
        self.remove(|waiter| is_meant(&waiter.call)).pop()
    }

    /// The activation has ended. Returns all calls.
    pub fn close(&mut self) -> Vec<C> {
        std::mem::take(self).remove(|_| true)
    }

    fn next_holder(&self) -> Option<&Waiter<C>> {
        // Of two attempts of one transaction, the earlier has ended.
        let others = self.waiting.iter().filter(|waiter| !waiter.is_holder);
        let oldest = others.min_by_key(|waiter| (waiter.attempt.timestamp, !waiter.attempt.count))?;
        (self.holders.is_empty() || self.may_share(oldest)).then_some(oldest)
    }

    fn may_share(&self, reader: &Waiter<C>) -> bool {
        let is_older_writer = |waiter: &Waiter<C>| {
            sabotage!(Q10, return false);
            waiter.access == Access::Write && waiter.attempt <= reader.attempt
        };
        let is_other = |holder: &Holder| {
            let has_ended = holder.attempt.count < reader.attempt.count && holder.verdict.is_some();
            holder.attempt.timestamp != reader.attempt.timestamp || has_ended
        };
        reader.access == Access::Read
            && self.is_shared()
            && !self.is_draining
            && self.holders.len() < READERS
            && self.holders.iter().all(is_other)
            && !self.waiting.iter().any(is_older_writer)
    }

    fn grant(&mut self, attempt: Attempt, access: Access) {
        debug_assert!(self.holders.is_empty() || access == Access::Read, "only a reader joins other holders");
        debug_assert!(self.holders.len() < READERS, "the holders are bounded");
        debug_assert!(self.holders().all(|holder| holder != attempt), "an attempt holds a grain once");
        self.holders.push(Holder { attempt, access, has_run: false, verdict: None });
        self.waiting.iter_mut().for_each(|waiter| waiter.is_holder |= waiter.attempt == attempt);
    }

    /// Returns the call if it may not wait.
    fn queue(&mut self, waiter: Waiter<C>) -> Option<C> {
        if !waiter.may_wait(&self.holders, self.calling, self.has_grace) {
            return Some(waiter.call);
        }
        self.waiting.push(waiter);
        None
    }

    /// Removes the waiters that may no longer wait, and returns their calls.
    fn apply_wait_die(&mut self) -> Vec<C> {
        let dead = self
            .waiting
            .extract_if(.., |waiter| !waiter.may_wait(&self.holders, self.calling, self.has_grace));
        dead.map(|waiter| waiter.call).collect()
    }

    fn remove(&mut self, goes: impl Fn(&Waiter<C>) -> bool) -> Vec<C> {
        self.waiting.extract_if(.., |waiter| goes(waiter)).map(|waiter| waiter.call).collect()
    }
}

impl<C> Waiter<C> {
    fn may_wait(&self, holders: &[Holder], calling: Option<Attempt>, has_grace: bool) -> bool {
        let shares = self.is_holder && self.access == Access::Read;
        // A holder with a verdict waits for nobody, unless its call still runs.
        let undecided = holders.iter().take_while(|_| !shares).filter(|holder| holder.verdict.is_none());
        // Two readers that both want to write are a certain deadlock.
        let has_grace = has_grace && !self.is_holder;
        undecided
            .map(|holder| holder.attempt)
            .chain(calling)
            .all(|holder| self.may_wait_for(holder, has_grace))
    }

    fn may_wait_for(&self, holder: Attempt, has_grace: bool) -> bool {
        sabotage!(T8, return true);
        match self.attempt.timestamp == holder.timestamp {
            true => self.attempt.count >= holder.count,
            false => has_grace || !self.holds_others || self.attempt.timestamp < holder.timestamp,
        }
    }
}
