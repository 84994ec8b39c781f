//! The context of a turn, without the type of its grain. Users get it as a [`Ctx`](crate::Ctx); the folder `grain` has
//! what they can do with it.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU32, Ordering},
    },
    time::Duration,
};

use millet_commit::{Cause, Try, rules::fault::Fault};
use millet_core::{BootTime, Chain, ErrorKind, Frame, PlatformError, RequestId};
use parking_lot::Mutex;

use super::{Activation, Lease};
use crate::{
    calling::{
        header::{Header, Trail},
        origin::{
            Ids, Origin,
            kept::{Code, Entered, Escape},
        },
    },
    hooks::run::HookedTurn,
};

/// The context of one turn.
#[repr(C)] // Behind the padding of `origin`, the header would be copied by unaligned loads, which stall.
pub(crate) struct AnyCtx {
    pub(crate) header: Header,
    pub(crate) act: Arc<Activation>,
    pub(crate) shared: bool,
    /// `millet-commit` runs the turn, and decides what becomes of its changes and its answer.
    pub(crate) lent_for: Option<Cause>,
    /// A bit for each [`Note`].
    notes: AtomicU8,
    /// With [`Note::Waited`]: when its code first waited, in milliseconds since the runtime's start.
    pub(super) waits_since: AtomicU32,
    /// Made at the turn's first call. It is no `OnceLock`, which takes 70 instructions more to be filled.
    origin: Mutex<Option<Arc<Origin>>>,
}

/// What has happened in a turn.
#[derive(Clone, Copy)]
pub(crate) enum Note {
    /// It has saved, or begun something beside its calls.
    Acted = 1,
    /// One of its sends was refused.
    SendFailed = 2,
    /// Its method has returned an error.
    Failed = 4,
    /// Its method is `#[once(argument)]`.
    NamedByArgument = 8,
    /// It has made its origin.
    HasOrigin = 16,
    /// What it waits for is its commit, so it cannot be stopped (W12).
    Storing = 32,
    /// Its code has waited, and its type has a turn limit.
    Waited = 64,
    /// It was stopped.
    Stopped = 128,
}

impl AnyCtx {
    pub(crate) fn new(act: Arc<Activation>, header: Header, shared: bool) -> Self {
        Self {
            act,
            header,
            shared,
            lent_for: None,
            notes: AtomicU8::new(0),
            waits_since: AtomicU32::new(0),
            origin: Mutex::new(None),
        }
    }

    pub(crate) fn lent(act: Arc<Activation>, header: Header, cause: Cause) -> Self {
        Self { lent_for: Some(cause), ..Self::new(act, header, false) }
    }

    /// Reuses this context for the activation's next exclusive turn.
    #[inline(always)]
    pub(crate) fn next(&mut self, header: Header) {
        self.header = header;
        self.shared = false;
        *self.notes.get_mut() = 0;
        *self.origin.get_mut() = None;
    }

    pub(crate) fn activation(&self) -> &Arc<Activation> {
        &self.act
    }

    /// Whether the reply wakes a connection task that serves other calls as well.
    pub(crate) fn wakes_a_lane(&self) -> bool {
        self.header.wakes_a_lane()
    }

    pub(crate) fn note_act(&self) {
        self.note(Note::Acted);
        self.running().inspect(|running| running.note_effect());
    }

    pub(crate) fn note(&self, note: Note) {
        self.notes.fetch_or(note as u8, Ordering::Relaxed);
    }

    pub(crate) fn forget(&self, note: Note) {
        self.notes.fetch_and(!(note as u8), Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn has(&self, note: Note) -> bool {
        self.notes.load(Ordering::Relaxed) & note as u8 != 0
    }

    /// As `note_act`, for what a transaction could not take back (T8).
    pub(crate) fn note_lasting(&self, what: &str) -> Result<(), ErrorKind> {
        self.note_act();
        self.act.commits().and_then(|commits| commits.scope()).map_or(Ok(()), |scope| scope.refuse(what))
    }

    /// Whether the turn may have had an effect, as far as the runtime sees.
    pub(crate) fn has_acted(&self) -> bool {
        let has_called = |origin: &Arc<Origin>| {
            origin.calls.load(Ordering::Relaxed) > origin.refused.load(Ordering::Relaxed)
        };
        self.origin.lock().as_ref().is_some_and(has_called)
            || self.has(Note::Acted)
            || self.act.has_called_detached_since(self.header.sent)
    }

    pub(crate) fn lease(&self) -> &Lease {
        self.act.lease.get().expect("turns run only on activations that have a lease")
    }

    /// How long the caller still waits.
    pub(crate) fn deadline_left(&self) -> Duration {
        self.header.deadline.since(self.act.host.deps.clock.boottime())
    }

    pub(crate) fn context(&self) -> &[(String, String)] {
        self.header.trail.context().map_or(&[], |c| c.as_slice())
    }

    pub(crate) fn hooked(&self) -> Option<&Arc<HookedTurn>> {
        self.header.trail.hooked()
    }

    #[inline]
    pub(crate) fn is_lent(&self) -> bool {
        self.lent_for.is_some()
    }

    pub(crate) fn in_transaction(&self) -> bool {
        self.act.commits().is_some_and(|commits| commits.scope().is_some())
    }

    /// Whether the turn is that of a message or of a reminder.
    pub(crate) fn is_stored_work(&self) -> bool {
        self.lent_for == Some(Cause::Message) || self.is_repeated()
    }

    /// The try that this turn is, if it may run again.
    pub(crate) fn running(&self) -> Option<&Arc<Try>> {
        self.header.trail.running()
    }

    /// Notes whose fault it is if the turn fails with this error (T16).
    pub(crate) fn note_fault(&self, error: &PlatformError) {
        self.running().inspect(|running| running.note(Fault::of_error(error)));
    }

    /// Whether this turn is the call of a reminder, whose context holds nothing else.
    pub(crate) fn is_repeated(&self) -> bool {
        self.context().iter().any(|(name, _)| name == crate::REPEATED_CALL)
    }

    /// What the turn's calls inherit.
    pub(crate) fn origin(&self) -> Arc<Origin> {
        let first = || {
            self.note(Note::HasOrigin);
            self.new_origin()
        };
        self.origin.lock().get_or_insert_with(first).clone()
    }

    /// What the calls of a later answer's wait inherit. It does not hold this turn's own origin, which would then escape.
    pub(crate) fn origin_for_wait(&self, deadline: BootTime, request: RequestId) -> Arc<Origin> {
        self.new_origin().into_wait(deadline, request)
    }

    /// Lets kept references find this turn, for one poll of it.
    #[inline(always)]
    pub(crate) fn enter(&self) -> Option<Entered> {
        self.act.has_kept_references().then(|| self.enter_origin())
    }

    #[cold]
    fn enter_origin(&self) -> Entered {
        Code::Turn(self.origin()).enter()
    }

    /// Other turns may run from now on, and use the references that this one has left behind.
    #[inline(always)]
    pub(crate) fn release_references(&self, has_ended: bool) {
        if self.has(Note::HasOrigin) {
            self.note_escape(has_ended);
        }
    }

    #[inline(never)]
    fn note_escape(&self, has_ended: bool) {
        self.origin.lock().iter().for_each(|origin| origin.note_escape(has_ended));
    }

    /// Polls the code of this turn with [`enter`](Self::enter) and [`release_references`](Self::release_references).
    #[inline(always)]
    pub(crate) fn as_turn<F: Future + Unpin>(&self, mut code: F) -> impl Future<Output = F::Output> {
        poll_fn(move |cx| {
            let entered = self.enter();
            let polled = Pin::new(&mut code).poll(cx);
            drop(entered);
            if polled.is_ready() || self.shared {
                self.release_references(polled.is_ready());
            }
            polled
        })
    }

    fn new_origin(&self) -> Arc<Origin> {
        let grain = self.act.id();
        let frame = Frame { grain: grain.clone(), shared: self.shared };
        let chain = match self.header.trail.chain() {
            Chain(None) => Chain(Some(Arc::new([frame]))),
            callers => callers.with(frame),
        };
        // What a reminder's turn calls or tells is not repeated by Millet, and its panics are not excused.
        let context = self.header.trail.context().filter(|_| !self.is_repeated());
        Arc::new(Origin {
            trail: Trail::new(chain, context.cloned()),
            grain,
            deadline: self.header.deadline,
            request: self.header.request,
            session: self.lease().session.id(),
            epoch: self.lease().epoch(),
            fence: Arc::downgrade(&self.act) as _,
            calls: AtomicU32::new(0),
            refused: AtomicU32::new(0),
            ids: match self.running() {
                Some(running) => Ids::OfTry(running.clone()),
                None if self.act.host.deps.owners.has_old_nodes() => Ids::ByPosition,
                None => Ids::ByCallee(Default::default()),
            },
            escape: Escape::default(),
        })
    }
}
