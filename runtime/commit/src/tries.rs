//! One try of a turn that may run again under the same request id: that of a message, a reminder or a `#[once]` method, and
//! every turn that they lead to. Messages and reminders are called *stored work*.
//!
//! A retry repeats the turn's calls, and their callees must recognise the duplicates. So a [`Try`] derives each call's id
//! from the turn's id (T14). It also records why calls have failed, so that an outage does not count against the message
//! (T16). It belongs to the turn's future, so it also covers references that are kept in fields.

use std::{cell::RefCell, collections::BTreeSet, sync::Arc};

use millet_core::{ErrorKind, GrainId, PlatformError, RequestId, causes::Causes, sabotage};
use parking_lot::Mutex;

use crate::rules::{
    fault::Fault,
    ids::{self, CallCounts, Callee},
    refunds::Refunds,
    retry::Retry,
};

/// The last calls that a node remembers. One that it forgets costs its work another try.
const LAST_CALLS: usize = 16_384;

thread_local! {
    static RUNNING: RefCell<Option<Arc<Try>>> = const { RefCell::new(None) };
}

/// The calls with which tries of stored work have ended on this node. If one was refused, nothing was done in its place. So
/// the next try may ask again, instead of getting the stored refusal.
#[derive(Default)]
pub(crate) struct LastCalls(Mutex<BTreeSet<u128>>);

/// A try that is running.
pub struct Try {
    grain: GrainId,
    request: RequestId,
    /// `None` for the detached references of any other transaction.
    retry: Option<Arc<Retry>>,
    is_by_position: bool,
    counts: CallCounts,
    seen: Mutex<Seen>,
    /// Only for stored work.
    last_calls: Option<Arc<LastCalls>>,
}

/// Restores the previously running try when it is dropped.
pub struct EnteredTry(Option<Arc<Try>>);

impl Drop for EnteredTry {
    #[inline(never)]
    fn drop(&mut self) {
        RUNNING.set(self.0.take());
    }
}

#[derive(Default)]
struct Seen {
    /// `None` while nothing has failed.
    fault: Option<Fault>,
    refunds: Refunds,
    /// Each call of stored work, by the id of its callee's first call and its own.
    calls: Vec<(RequestId, RequestId)>,
    /// The calls that were refused since the last one began.
    refused: Vec<RequestId>,
    /// What it may have done outside its own commit.
    effect_count: usize,
    /// A transaction or a `#[once]` method has refused a call.
    has_safe_refusal: bool,
}

impl Try {
    pub(crate) fn new(
        grain: GrainId,
        request: RequestId,
        retry: Option<Arc<Retry>>,
        has_old_nodes: bool,
        last_calls: &Arc<LastCalls>,
    ) -> Arc<Self> {
        let is_by_position = retry.as_ref().map_or(has_old_nodes, |retry| retry.is_by_position);
        sabotage!(T14, let is_by_position = true);
        let last_calls = retry.as_ref().and_then(|retry| retry.work).map(|_| last_calls.clone());
        let (counts, seen) = Default::default();
        Arc::new(Self { grain, request, retry, is_by_position, counts, seen, last_calls })
    }

    /// The try whose future this thread polls.
    pub fn running() -> Option<Arc<Self>> {
        RUNNING.with_borrow(Clone::clone)
    }

    /// Makes it the running one, for one poll of the turn's future.
    pub fn enter(self: &Arc<Self>) -> EnteredTry {
        EnteredTry(RUNNING.replace(Some(self.clone())))
    }

    /// The grain whose turn it is.
    pub fn grain(&self) -> &GrainId {
        &self.grain
    }

    /// The turn's request id.
    pub fn request(&self) -> RequestId {
        self.request
    }

    /// Whether a message or a reminder has led to it.
    pub fn is_of_stored_work(&self) -> bool {
        self.last_calls.is_some()
    }

    /// Whether its work has failed before, so that a panic is not counted again.
    pub fn has_failed_before(&self) -> bool {
        self.retry.as_ref().is_some_and(|retry| retry.has_failed_before)
    }

    /// The id of the turn's next call, and what that call says of its work. A call through a detached reference has no
    /// `position`.
    pub fn next_call(
        &self,
        callee: Callee<'_>,
        position: Option<u32>,
        only_reads: bool,
    ) -> (RequestId, Option<Arc<Retry>>) {
        let first = ids::of_callee(self.request, &self.grain, callee);
        let id = match position.filter(|_| self.is_by_position) {
            Some(position) => ids::of_position(self.request, &self.grain, position),
            None => self.counts.next(first),
        };
        let mut seen = self.seen.lock();
        seen.refunds.note_call((!only_reads).then_some(first));
        seen.effect_count += usize::from(!only_reads);
        let (Some(retry), Some(last_calls)) = (&self.retry, &self.last_calls) else {
            return (id, self.retry.clone());
        };
        let was_last = last_calls.0.lock().remove(&id.0);
        seen.refused.clear();
        if seen.calls.len() >= LAST_CALLS {
            seen.calls.clear();
        }
        seen.calls.push((first, id));
        (id, Some(Arc::new(Retry::clone(retry).reruns_refusals(retry.reruns_refusals && was_last))))
    }

    /// A callee has returned its own error. A transaction or a `#[once]` method `is_safe` to ask again.
    pub fn note_refusal(&self, callee: Callee<'_>, is_safe: bool) {
        let (first, mut seen) = (ids::of_callee(self.request, &self.grain, callee), self.seen.lock());
        let call = seen.calls.iter().rfind(|call| call.0 == first).map(|call| call.1);
        seen.refused.extend(call);
        seen.effect_count = seen.effect_count.saturating_sub(is_safe.into());
        seen.has_safe_refusal |= is_safe;
    }

    /// Whether this try of stored work has made one call, and a transaction or a `#[once]` method has refused that. Then no
    /// earlier try has had an effect by that call.
    pub fn is_refused_at_once(&self) -> bool {
        let seen = self.seen.lock();
        seen.has_safe_refusal && seen.calls.len() == 1
    }

    /// The turn has an effect other than a call, which may stand in for a refused call.
    pub fn note_effect(&self) {
        let mut seen = self.seen.lock();
        (seen.calls, seen.refused) = Default::default();
        seen.effect_count += 1;
        seen.refunds.note_effect();
    }

    /// Whether the turn may have done anything outside its own commit.
    pub fn has_effects(&self) -> bool {
        self.seen.lock().effect_count > 0
    }

    /// Something that the turn needs has failed.
    pub fn note(&self, fault: Fault) {
        let mut seen = self.seen.lock();
        seen.fault = seen.fault.max(Some(fault));
        seen.refunds.note_failure(fault);
    }

    /// `None` unless something that the turn needs has failed, and the turn has surely made no refund since.
    pub(crate) fn failure(&self) -> Option<Fault> {
        let seen = self.seen.lock();
        seen.fault.filter(|_| !seen.refunds.is_possible())
    }

    /// What the caller of a plain method hears in place of the method's own error. That error may hide a failure, which a
    /// `#[once]` turn above would store as a refusal (G11). `None` if the error can stay.
    pub fn hidden_failure(&self, method: &str) -> Option<PlatformError> {
        self.retry.as_ref().filter(|retry| retry.is_below_once)?;
        self.failure().map(|fault| not_answered(method, fault))
    }

    /// Whose fault it is if the turn fails now, whatever error its method makes of it.
    pub fn fault(&self) -> Fault {
        self.seen.lock().fault.unwrap_or_default()
    }

    /// The turn has ended.
    pub fn end(&self) {
        let Some(last_calls) = &self.last_calls else { return };
        let mut seen = self.seen.lock();
        // A refusal behind an alias looks like a value from here.
        let last = seen.calls.pop().filter(|_| self.has_failed_before()).map(|call| call.1);
        let refused = std::mem::take(&mut seen.refused);
        drop(seen);
        for id in refused.into_iter().chain(last) {
            let mut last_calls = last_calls.0.lock();
            if last_calls.len() >= LAST_CALLS {
                last_calls.clear();
            }
            last_calls.insert(id.0);
        }
    }
}

/// Replaces a method's own error after a failure, where that error would pass for final: the caller may store it as its own
/// answer, or the turn's changes are rolled back while its calls stand.
pub(crate) fn not_answered(method: &str, fault: Fault) -> PlatformError {
    let why = format!("`{method}` returned an error after one of its calls failed; retry with the same id");
    PlatformError::new(ErrorKind::Unknown { why: fault.named_in(why) })
        .with_causes(Causes::new(Some(fault), None))
}
