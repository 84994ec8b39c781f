//! Which transaction holds a grain, and which may wait for it (T7, T8). Pure.
//!
//! Wait-die (Rosenkrantz, Stearns and Lewis, 1978): an attempt that holds other grains waits only for a younger one, so no
//! ring can form. One that holds nothing is in nobody's way, and may always wait.

use millet_core::sabotage;

use super::{Attempt, Verdict};

/// The lock of one grain, with the calls `C` that wait for it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Lock<C> {
    holder: Option<Attempt>,
    /// Of the holder.
    verdict: Option<Verdict>,
    /// In the order of their arrival, the holder's too.
    waiting: Vec<Waiter<C>>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Waiter<C> {
    attempt: Attempt,
    holds_others: bool,
    call: C,
}

/// What becomes of a call.
#[derive(PartialEq, Eq, Debug)]
pub enum Asked<C> {
    /// Its attempt is the holder now.
    Granted,
    /// It waits, or its attempt is the holder already.
    Queued,
    /// Its attempt must abort.
    Dies(C),
}

/// What the held grain does next.
#[derive(PartialEq, Eq, Debug)]
pub enum Step<C> {
    /// Runs a call of the holder.
    Run(C),
    /// Applies the verdict, and [releases](Lock::release) the lock.
    End(Verdict),
    /// Waits for one of the two.
    Wait,
}

impl<C> Default for Lock<C> {
    fn default() -> Self {
        Self { holder: None, verdict: None, waiting: Vec::new() }
    }
}

impl<C> Waiter<C> {
    fn may_wait_for(&self, holder: Attempt) -> bool {
        sabotage!(T8, return true);
        match self.attempt.timestamp == holder.timestamp {
            true => self.attempt.count >= holder.count,
            false => !self.holds_others || self.attempt.timestamp < holder.timestamp,
        }
    }
}

impl<C> Lock<C> {
    /// The attempt that holds the grain.
    pub fn holder(&self) -> Option<Attempt> {
        self.holder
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
    pub fn ask(&mut self, attempt: Attempt, holds_others: bool, call: C) -> Asked<C> {
        let waiter = Waiter { attempt, holds_others, call };
        let Some(holder) = self.holder else {
            debug_assert!(self.waiting.is_empty(), "nobody waits for a free grain");
            debug_assert!(self.verdict.is_none(), "only a holder has a verdict");
            self.holder = Some(attempt);
            self.waiting.push(waiter);
            return Asked::Granted;
        };
        if holder.timestamp == attempt.timestamp && holder.count < attempt.count {
            self.verdict.get_or_insert(Verdict::Aborted);
        }
        // A holder with a verdict waits for nobody.
        if self.verdict.is_none() && !waiter.may_wait_for(holder) {
            return Asked::Dies(waiter.call);
        }
        self.waiting.push(waiter);
        Asked::Queued
    }

    /// An attempt has ended. Returns its calls that have not run.
    pub fn decide(&mut self, attempt: Attempt, verdict: Verdict) -> Vec<C> {
        if self.holder == Some(attempt) {
            self.verdict.get_or_insert(verdict);
        }
        self.remove(|waiter| waiter.attempt == attempt)
    }

    /// The next step of the held grain.
    pub fn step(&mut self) -> Step<C> {
        if let Some(verdict) = self.verdict {
            return Step::End(verdict);
        }
        let own = self.waiting.iter().position(|waiter| Some(waiter.attempt) == self.holder);
        sabotage!(T7Pass, let own = own.filter(|at| *at == 0));
        own.map_or(Step::Wait, |at| Step::Run(self.waiting.remove(at).call))
    }

    /// Gives the lock to the oldest attempt that waits. Returns the calls whose attempts must abort now.
    pub fn release(&mut self) -> Vec<C> {
        let released = self.holder;
        let mut dead = self.remove(|waiter| Some(waiter.attempt) == released);
        // Of two attempts of one transaction, the earlier has ended.
        let next =
            self.waiting.iter().map(|waiter| waiter.attempt).min_by_key(|next| (next.timestamp, !next.count));
        (self.holder, self.verdict) = (next, None);
        sabotage!(T8Again, return dead);
        match next {
            Some(holder) => dead.extend(self.remove(|waiter| !waiter.may_wait_for(holder))),
            None => self.waiting = Vec::new(),
        }
        debug_assert!(
            next.is_none() || self.waiting.iter().any(|waiter| Some(waiter.attempt) == next),
            "the holder has a call"
        );
        dead
    }

    /// Takes a call back, unless it has begun.
    pub fn withdraw(&mut self, is_meant: impl Fn(&C) -> bool) -> Option<C> {
        self.remove(|waiter| is_meant(&waiter.call)).pop()
    }

    /// The activation has ended. Returns all calls.
    pub fn close(&mut self) -> Vec<C> {
        std::mem::take(self).remove(|_| true)
    }

    fn remove(&mut self, goes: impl Fn(&Waiter<C>) -> bool) -> Vec<C> {
        self.waiting.extract_if(.., |waiter| goes(waiter)).map(|waiter| waiter.call).collect()
    }
}
