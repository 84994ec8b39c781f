//! Spawned work, as its activation keeps it, and how a drain waits for it (W3).
//!
//! A drain sets a deadline, and queues its end as usual. While work or its result is left, that end is put aside, and the
//! grain goes on serving. The end is queued again when the work is done, or at the deadline. Later answers that
//! are still owed then get a last moment, in which no call begins (`turns/system_queue.rs`).

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::future::AbortHandle;
use millet_core::BootTime;
use tokio::sync::oneshot;

use super::{
    Activation,
    cold::{Cold, OFF_TURN, Spawned, System},
    flags::Flag,
    phase::Phase,
};
use crate::{EndReason, deps::Deps, time::driver::What};

/// So long after a leaving node's deadline for work, its shards have moved, unless the drain was taken back.
const SHARDS_LEAVE: Duration = Duration::from_secs(10);

/// Counts a piece of work for its node, until its continuation runs or is dropped.
pub(crate) struct Counted {
    deps: Arc<Deps>,
    is_wait: bool,
    has_run: bool,
}

impl Counted {
    /// `is_wait`: a caller waits for its result.
    pub(crate) fn new(deps: &Arc<Deps>, is_wait: bool) -> Self {
        deps.awaited_work.fetch_add(1, Ordering::Relaxed);
        deps.waits.fetch_add(is_wait.into(), Ordering::Relaxed);
        Self { deps: deps.clone(), is_wait, has_run: false }
    }

    pub(crate) fn has_run(mut self) {
        self.has_run = true;
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.deps.awaited_work.fetch_sub(1, Ordering::Relaxed);
        self.deps.waits.fetch_sub(self.is_wait.into(), Ordering::Relaxed);
        self.deps.counters.work_dropped.add((!self.has_run).into());
    }
}

impl Cold {
    fn has_result(&self) -> bool {
        self.system.iter().any(System::is_result)
    }

    fn has_awaited_work(&self, since: BootTime) -> bool {
        self.work.values().any(|work| work.awaited_since >= Some(since))
    }

    fn owes_an_answer(&self) -> bool {
        self.work.values().any(|work| work.is_wait) || self.system.iter().any(System::is_answer)
    }

    /// An earlier deadline stays.
    fn let_work_end_by(&mut self, until: BootTime) {
        let draining = self.draining.get_or_insert_default();
        draining.until = Some(draining.until.map_or(until, |earlier| earlier.min(until)));
    }

    /// Results that wait for their turn count, too.
    fn is_full_of_work(&self) -> bool {
        self.work.len().max(self.system.len()) >= OFF_TURN
    }
}

impl Activation {
    /// Whether spawned work is under way, or its result waits for a turn.
    pub(crate) fn has_work(&self) -> bool {
        self.inner.lock().cold.as_ref().is_some_and(|cold| !cold.work.is_empty() || cold.has_result())
    }

    /// As `has_work`, of the work that a drain waits for and that has begun at `since` or later.
    pub(crate) fn has_awaited_work(&self, since: BootTime) -> bool {
        self.inner.lock().cold.as_ref().is_some_and(|cold| cold.has_awaited_work(since) || cold.has_result())
    }

    pub(crate) fn is_full_of_work(&self) -> bool {
        self.inner.lock().cold.as_ref().is_some_and(|cold| cold.is_full_of_work())
    }

    /// Resolves when no spawned work is left.
    pub(crate) fn work_gone(&self) -> Option<oneshot::Receiver<()>> {
        let mut inner = self.inner.lock();
        let cold = inner.cold.as_mut().filter(|c| !c.work.is_empty())?;
        let (tx, rx) = oneshot::channel();
        cold.no_work = Some(tx);
        Some(rx)
    }

    pub(crate) fn add_work(&self, abort: AbortHandle, is_awaited: bool, is_wait: bool) -> Option<u32> {
        let awaited_since = is_awaited.then(|| self.host.deps.clock.boottime());
        let mut inner = self.inner.lock();
        if matches!(inner.phase, Phase::Draining | Phase::Gone) || self.flags.has(Flag::Revoked) {
            return None;
        }
        let cold = inner.cold();
        if cold.is_full_of_work() {
            return None;
        }
        let id = cold.fresh_id();
        cold.work.insert(id, Spawned { abort, awaited_since, is_wait });
        Some(id)
    }

    pub(crate) fn remove_work(self: &Arc<Self>, id: u32) {
        let mut inner = self.inner.lock();
        let Some(cold) = inner.cold.as_mut() else { return };
        cold.work.remove(&id);
        let waiter = if cold.work.is_empty() { cold.no_work.take() } else { None };
        let may_end = cold.draining.is_some() && !cold.has_awaited_work(BootTime(0));
        drop(inner);
        drop(waiter);
        if may_end {
            self.queue_ends_again();
        }
    }

    /// Queues an end or a move that waits for spawned work until `until`, or until an earlier one's deadline.
    pub(crate) fn push_after_work(self: &Arc<Self>, end: System, until: BootTime) -> bool {
        {
            let mut inner = self.inner.lock();
            // An idle activation without work ends at once, and a drain of millions allocates nothing more.
            let has_nothing = inner.phase == Phase::Idle && inner.cold.is_none();
            if !has_nothing && !matches!(inner.phase, Phase::New | Phase::Gone) {
                inner.cold().let_work_end_by(until);
            }
        }
        self.push_system(end)
    }

    /// Makes a drain of the grain's own move, if a caller waits for a later answer. A method that moves its grain could
    /// otherwise never give one. `taken` are the items that the run has taken from the system queue.
    pub(crate) fn answer_before_move(&self, taken: &VecDeque<System>) {
        let until = self.host.deps.clock.boottime().after(self.host.options.max_deadline);
        let mut inner = self.inner.lock();
        let cold = inner.cold();
        if cold.owes_an_answer() || taken.iter().any(System::is_answer) {
            cold.let_work_end_by(until);
        }
    }

    /// Whether a caller still waits for a later answer. Second turns that are due move to `taken`.
    pub(crate) fn take_answers(&self, taken: &mut VecDeque<System>) -> bool {
        let mut inner = self.inner.lock();
        let cold = inner.cold();
        while let Some(at) = cold.system.iter().position(System::is_answer) {
            taken.extend(cold.system.remove(at));
        }
        cold.owes_an_answer() || taken.iter().any(System::is_answer)
    }

    /// Whether a drain's end is to wait for the results of spawned work.
    pub(crate) fn ends_after_work(&self) -> bool {
        let until = self.inner.lock().cold.as_ref().and_then(|cold| cold.draining.as_ref()?.until);
        until.is_some_and(|until| self.host.deps.clock.boottime() < until)
    }

    /// Keeps a drain's end for later if work is left, and has time. Otherwise returns it.
    pub(crate) fn put_aside(self: &Arc<Self>, end: System) -> Option<System> {
        let now = self.host.deps.clock.boottime();
        let mut inner = self.inner.lock();
        let cold = inner.cold();
        let (has_work, has_result) = (cold.has_awaited_work(BootTime(0)), cold.has_result());
        let Some(draining) = cold.draining.as_mut().filter(|_| has_work || has_result) else {
            return Some(end);
        };
        let Some(until) = draining.until.filter(|until| now < *until) else { return Some(end) };
        if !has_work {
            cold.system.push_back(end);
            return None;
        }
        // A grain may ask to move in every turn, and only its first wish counts.
        if end.is_own_move() && draining.put_aside.iter().any(System::is_own_move) {
            return None;
        }
        draining.put_aside.push(end);
        let is_armed = draining.armed.replace(until) == Some(until);
        drop(inner);
        if !is_armed {
            self.host.deps.timers.at(until, Arc::<Self>::downgrade(self), What::WorkDeadline);
        }
        None
    }

    pub(super) fn queue_ends_again(self: &Arc<Self>) {
        let take = |cold: &mut Box<Cold>| Some(std::mem::take(&mut cold.draining.as_mut()?.put_aside));
        let ends = self.inner.lock().cold.as_mut().and_then(take);
        for end in ends.into_iter().flatten() {
            self.push_system(end);
        }
    }

    /// Its shard moves if its work ends by `until`.
    pub(crate) fn note_wanted(&self, until: BootTime) {
        self.inner.lock().cold().draining.get_or_insert_default().wanted_until = Some(until);
    }

    /// See [`Ctx::is_draining`](crate::Ctx::is_draining). Code that hears of a drain stops its work, so this makes sure that
    /// the activation ends, even if its shard stays.
    pub(crate) fn is_draining(self: &Arc<Self>) -> bool {
        let deps = &self.host.deps;
        let now = deps.clock.boottime();
        let leave =
            deps.owners.work_deadline().map(|until| until.after(SHARDS_LEAVE)).filter(|end| now < *end);
        let mut inner = self.inner.lock();
        if matches!(inner.phase, Phase::Draining | Phase::Gone) {
            return true;
        }
        if leave.is_none() && inner.cold.as_ref().is_none_or(|cold| cold.draining.is_none()) {
            return false;
        }
        let draining = inner.cold().draining.get_or_insert_default();
        if draining.until.is_some() || draining.knows_of_leave {
            return true;
        }
        draining.knows_of_leave = leave.is_some();
        let is_wanted = draining.wanted_until.is_some_and(|until| now < until);
        drop(inner);
        if let Some(end) = leave {
            deps.timers.at(end, Arc::<Self>::downgrade(self), What::LeaveOver);
        } else if is_wanted {
            let until = now.after(self.host.options.max_deadline);
            self.push_after_work(System::End(EndReason::ShardMoved, None), until);
        }
        leave.is_some() || is_wanted
    }
}
