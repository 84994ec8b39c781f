//! References that other code uses than the turn that has made them, such as those in a grain's fields.
//!
//! Such a reference must not act for the caller of that turn. So an origin *escapes* when its turn ends while a reference
//! still has it, or when its shared turn waits and other turns can run. While an activation has an escaped origin, each of
//! its turns enters its own origin in a thread-local for every poll. An escaped reference takes context, chain and deadline
//! from there. The turns of other activations pay only for reading the count.
//!
//! A detached reference has no chain, so that spawned work can call back. But while the turn that has detached it makes a
//! call with it, that turn waits. Such a call gets the turn's chain.

use std::{
    cell::RefCell,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use millet_core::{BootTime, Chain, RequestId, limits::CHAIN_FRAMES};

use super::{Ids, Origin};
use crate::{
    calling::header::Trail,
    unwind::{CodeId, running_code},
};

thread_local! {
    static ENTERED: RefCell<Option<Code>> = const { RefCell::new(None) };
}

/// The code of a grain that a thread runs.
pub(crate) enum Code {
    Turn(Arc<Origin>),
    /// Work that this turn has spawned. The origin only identifies the turn.
    Work(Weak<Origin>),
}

/// Restores the previously entered code when it is dropped.
pub(crate) struct Entered(Option<Code>);

impl Code {
    /// For one poll.
    pub(crate) fn enter(self) -> Entered {
        Entered(ENTERED.replace(Some(self)))
    }
}

impl Drop for Entered {
    #[inline(never)]
    fn drop(&mut self) {
        drop(ENTERED.replace(self.0.take()));
    }
}

/// How far an origin has left its turn.
#[derive(Default)]
pub(crate) struct Escape {
    /// Its activation counts it.
    has_escaped: AtomicBool,
    has_turn_ended: AtomicBool,
    /// The code of the turn that has detached it.
    detached_in: Option<CodeId>,
}

/// Who uses a reference now.
pub(crate) enum UsedBy {
    /// The turn that has made it, or work of that turn.
    OwnTurn,
    /// Another turn of the same activation.
    OtherTurn(Arc<Origin>),
    /// Other code, after the turn that has made it has ended.
    Outside,
}

impl Origin {
    /// The origin of the turn that has made it.
    #[inline(always)]
    fn turn(self: &Arc<Self>) -> &Arc<Self> {
        if let Ids::Detached(turn) = &self.ids { turn } else { self }
    }

    /// Its turn has ended, or is a shared one and waits. Call it before another turn runs.
    pub(crate) fn note_escape(self: &Arc<Self>, has_turn_ended: bool) {
        let has_references = Arc::strong_count(self) > 1;
        self.escape.has_turn_ended.store(has_turn_ended, Ordering::Release);
        if has_references
            && !self.escape.has_escaped.swap(true, Ordering::AcqRel)
            && let Some(fence) = self.fence.upgrade()
        {
            fence.escaped_origins().fetch_add(1, Ordering::Relaxed);
        }
    }

    fn has_escaped(self: &Arc<Self>) -> bool {
        self.turn().escape.has_escaped.load(Ordering::Acquire)
    }

    /// Whether a call must ask [`for_message`](Self::for_message).
    #[inline(always)]
    pub(crate) fn depends_on_user(&self) -> bool {
        matches!(self.ids, Ids::Detached(_)) || self.escape.has_escaped.load(Ordering::Acquire)
    }

    pub(crate) fn used_by(self: &Arc<Self>) -> UsedBy {
        if !self.has_escaped() {
            return UsedBy::OwnTurn;
        }
        let own = self.turn();
        let entered = ENTERED.try_with(|entered| match entered.borrow().as_ref()? {
            Code::Turn(turn) if Arc::ptr_eq(turn, own) => Some(UsedBy::OwnTurn),
            Code::Turn(turn) => turn.fence.ptr_eq(&own.fence).then(|| UsedBy::OtherTurn(turn.clone())),
            Code::Work(turn) => (turn.as_ptr() == Arc::as_ptr(own)).then_some(UsedBy::OwnTurn),
        });
        entered.ok().flatten().unwrap_or_else(|| match own.escape.has_turn_ended.load(Ordering::Acquire) {
            true => UsedBy::Outside,
            // A task that the turn has started by itself, and may wait for.
            false => UsedBy::OwnTurn,
        })
    }

    /// The origin of one message that is sent now. `fresh` gives a new request id. A worker of a pool may call its own key
    /// through a detached reference, because another worker answers.
    pub(crate) fn for_message(
        self: &Arc<Self>,
        is_pool: bool,
        fresh: impl FnOnce() -> RequestId,
    ) -> Arc<Self> {
        let (turn, code) = (self.turn(), self.escape.detached_in);
        let turn_waits =
            code.is_some() && code == running_code() && !turn.escape.has_turn_ended.load(Ordering::Acquire);
        // Programs detach references to make calls deeper than a chain may be.
        let has_room = turn.trail.chain().frames().len() < CHAIN_FRAMES / 2;
        if !turn_waits || !has_room || is_pool {
            return self.for_user(fresh);
        }
        let trail = Trail::new(turn.trail.chain().clone(), self.trail.context().cloned());
        let calls = self.calls.fetch_add(1, Ordering::Relaxed).into();
        let mut chained = self.detached_with(trail, self.deadline, self.request);
        chained.calls = calls;
        Arc::new(chained)
    }

    /// The origin for the code that uses this one now.
    fn for_user(self: &Arc<Self>, fresh: impl FnOnce() -> RequestId) -> Arc<Self> {
        match self.used_by() {
            UsedBy::OwnTurn => self.clone(),
            // Stored retries depend on how detached references number their calls.
            UsedBy::OtherTurn(turn) if matches!(self.ids, Ids::Detached(_)) => {
                Arc::new(turn.detached_with(turn.trail.clone(), turn.deadline, fresh()))
            }
            UsedBy::OtherTurn(turn) => turn,
            UsedBy::Outside => Arc::new(self.detached_with(Trail::default(), BootTime::NEVER, fresh())),
        }
    }

    /// The deadline of a call that is made now.
    pub(crate) fn deadline_now(self: &Arc<Self>) -> BootTime {
        match self.used_by() {
            UsedBy::OwnTurn => self.deadline,
            UsedBy::OtherTurn(turn) => turn.deadline,
            UsedBy::Outside => BootTime::NEVER,
        }
    }

    /// An origin with the context of the turn that uses this one now, and without its chain and deadline.
    pub(crate) fn detached(self: &Arc<Self>, request: RequestId) -> Arc<Self> {
        let now = self.for_user(|| request);
        let trail = Trail::new(Chain(None), now.trail.context().cloned());
        let mut detached = now.detached_with(trail, BootTime::NEVER, request);
        detached.escape.detached_in = running_code().filter(|_| !now.is_in_own_work());
        // A wait's origin escapes only now, so that a wait without references costs other turns nothing.
        if now.turn().escape.has_turn_ended.load(Ordering::Acquire) {
            now.turn().note_escape(true);
        }
        Arc::new(detached)
    }

    /// The origin of all calls that the wait of a later answer makes. It has this turn's context, and no chain (W2).
    pub(crate) fn into_wait(self: Arc<Self>, deadline: BootTime, request: RequestId) -> Arc<Self> {
        self.escape.has_turn_ended.store(true, Ordering::Release);
        Arc::new(self.detached_with(
            Trail::new(Chain(None), self.trail.context().cloned()),
            deadline,
            request,
        ))
    }

    /// Whether this thread runs work that the turn has spawned.
    fn is_in_own_work(self: &Arc<Self>) -> bool {
        let is_own =
            |code: &Code| matches!(code, Code::Work(turn) if turn.as_ptr() == Arc::as_ptr(self.turn()));
        ENTERED.try_with(|entered| entered.borrow().as_ref().is_some_and(is_own)).unwrap_or(false)
    }

    fn detached_with(self: &Arc<Self>, trail: Trail, deadline: BootTime, request: RequestId) -> Self {
        Self {
            grain: self.grain.clone(),
            deadline,
            request,
            trail,
            session: self.session,
            epoch: self.epoch,
            fence: self.fence.clone(),
            calls: 0.into(),
            refused: 0.into(),
            ids: Ids::Detached(self.turn().clone()),
            escape: Escape::default(),
        }
    }
}

impl Drop for Origin {
    fn drop(&mut self) {
        if *self.escape.has_escaped.get_mut()
            && let Some(fence) = self.fence.upgrade()
        {
            fence.escaped_origins().fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// The deadline of a handle that a grain may keep: a fixed one, or that of the turn that uses the handle.
#[doc(hidden)]
#[derive(Clone)]
pub struct HandleDeadline {
    fixed: BootTime,
    origin: Option<Arc<Origin>>,
}

impl HandleDeadline {
    /// The same for every user of the handle.
    pub fn fixed(deadline: BootTime) -> Self {
        Self { fixed: deadline, origin: None }
    }

    pub(crate) fn of_origin(origin: Arc<Origin>) -> Self {
        Self { fixed: BootTime::NEVER, origin: Some(origin) }
    }

    /// The deadline of a call that is made now.
    pub fn now(&self) -> BootTime {
        self.origin.as_ref().map_or(self.fixed, Origin::deadline_now)
    }
}
