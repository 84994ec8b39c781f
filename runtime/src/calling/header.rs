//! What travels with a message beside its arguments: id, deadline, call chain and request context.

use std::sync::Arc;

use millet_commit::{Retry, Try};
use millet_core::{BootTime, Chain, ErrorKind, GrainId, RequestId, envelope::no_context, limits};

use super::{hangup::Hangup, receipt::Receipt};
use crate::{
    backlog::{Charge, Weight},
    hooks::{
        Cause, Turn,
        run::{HookedTurn, Hooks},
    },
    metrics::meter::Waited,
};

/// A request's context: names and values that travel with the call.
pub(crate) type Context = Arc<Vec<(String, String)>>;

/// The inherited context, overridden by this reference's entries. Fails if that exceeds the limits.
#[inline]
pub(super) fn merged(
    inherited: Option<&Context>,
    own: &[(String, String)],
) -> Result<Option<Context>, ErrorKind> {
    if own.is_empty() { Ok(inherited.cloned()) } else { over(inherited, own) }
}

#[cold]
fn over(inherited: Option<&Context>, own: &[(String, String)]) -> Result<Option<Context>, ErrorKind> {
    let mut all: Vec<_> = inherited.map(|i| i.to_vec()).unwrap_or_default();
    all.retain(|(name, _)| own.iter().all(|(n, _)| n != name));
    all.extend_from_slice(own);
    let bytes: usize = all.iter().map(|(n, v)| n.len() + v.len()).sum();
    if all.len() > limits::CONTEXT_ENTRIES || bytes > limits::CONTEXT_BYTES {
        let what = format!("request context of {} entries and {bytes} bytes", all.len());
        return Err(ErrorKind::TooLarge { what, limit: limits::CONTEXT_BYTES });
    }
    Ok(Some(Arc::new(all)))
}

#[cold]
pub(crate) fn with_entry(context: &Context, retry: &Retry) -> Context {
    Arc::new(context.iter().cloned().chain([retry.entry()]).collect())
}

/// What few messages have. It lies behind one pointer.
#[derive(Clone, Default)]
pub(crate) struct Trail(Option<Arc<Parts>>);

#[derive(Clone, Default)]
struct Parts {
    chain: Chain,
    context: Option<Context>,
    charge: Option<Arc<Charge>>,
    receipt: Option<Arc<Receipt>>,
    hooked: Option<Arc<HookedTurn>>,
    hangup: Option<Arc<Hangup>>,
    /// Of a call that belongs to work which may run again.
    retry: Option<Arc<Retry>>,
    /// Of such a call, once its turn runs.
    running: Option<Arc<Try>>,
}

impl Trail {
    /// `context` is `None` where it is empty.
    #[inline]
    pub(crate) fn new(chain: Chain, context: Option<Context>) -> Self {
        let is_needed = chain.0.is_some() || context.is_some();
        Self(is_needed.then(|| Arc::new(Parts { chain, context, ..Parts::default() })))
    }

    /// Takes Millet's own entry out of the context.
    #[inline]
    pub(crate) fn from_wire(chain: Chain, context: &Context) -> Self {
        if context.is_empty() { Self::new(chain, None) } else { Self::split(chain, context) }
    }

    #[inline(never)]
    fn split(chain: Chain, context: &Context) -> Self {
        let Some(retry) = Retry::of(context) else { return Self::new(chain, Some(context.clone())) };
        let rest = Vec::from_iter(context.iter().filter(|(name, _)| name != limits::RETRY_ENTRY).cloned());
        let context = (!rest.is_empty()).then(|| Arc::new(rest));
        Self(Some(Arc::new(Parts { chain, context, retry: Some(Arc::new(retry)), ..Parts::default() })))
    }

    /// The context with Millet's own entry.
    #[inline]
    pub(crate) fn wire_context(&self) -> Context {
        let context = self.context().cloned().unwrap_or_else(no_context);
        match self.retry() {
            Some(retry) => with_entry(&context, retry),
            None => context,
        }
    }

    /// Whether the turn may need a span or a [`Try`].
    #[inline]
    pub(crate) fn has_context(&self) -> bool {
        self.0.as_ref().is_some_and(|parts| parts.context.is_some() || parts.retry.is_some())
    }

    #[inline]
    pub(crate) fn retry(&self) -> Option<&Arc<Retry>> {
        self.0.as_ref()?.retry.as_ref()
    }

    pub(super) fn set_retry(&mut self, retry: Arc<Retry>) {
        self.own().retry = Some(retry);
    }

    #[inline]
    pub(crate) fn running(&self) -> Option<&Arc<Try>> {
        self.0.as_ref()?.running.as_ref()
    }

    pub(crate) fn set_running(&mut self, running: Arc<Try>) {
        self.own().running = Some(running);
    }

    #[inline]
    pub(crate) fn chain(&self) -> &Chain {
        self.0.as_ref().map_or(&Chain(None), |parts| &parts.chain)
    }

    #[inline]
    pub(crate) fn context(&self) -> Option<&Context> {
        self.0.as_ref()?.context.as_ref()
    }

    /// The context, in a copy that no other message shares.
    pub(crate) fn context_mut(&mut self) -> Option<&mut Vec<(String, String)>> {
        Arc::make_mut(self.0.as_mut()?).context.as_mut().map(Arc::make_mut)
    }

    pub(crate) fn is_charged(&self) -> bool {
        self.0.as_ref().is_some_and(|parts| parts.charge.is_some())
    }

    pub(crate) fn keep_charge(&mut self, charge: Charge) {
        self.own().charge = Some(Arc::new(charge));
    }

    /// Of a tell that arrived before its grain had a lease here.
    #[inline]
    pub(crate) fn receipt(&self) -> Option<&Arc<Receipt>> {
        self.0.as_ref()?.receipt.as_ref()
    }

    pub(crate) fn keep_receipt(&mut self, receipt: Arc<Receipt>) {
        self.own().receipt = Some(receipt);
    }

    #[inline]
    pub(crate) fn hooked(&self) -> Option<&Arc<HookedTurn>> {
        self.0.as_ref()?.hooked.as_ref()
    }

    #[inline]
    pub(crate) fn hangup(&self) -> Option<&Arc<Hangup>> {
        self.0.as_ref()?.hangup.as_ref()
    }

    pub(crate) fn keep_hangup(&mut self, hangup: Arc<Hangup>) {
        self.own().hangup = Some(hangup);
    }

    /// Whether its caller has gone, and its type has asked to know that.
    #[inline]
    pub(crate) fn is_abandoned(&self) -> bool {
        self.hangup().is_some_and(|hangup| hangup.is_gone())
    }

    fn own(&mut self) -> &mut Parts {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

/// The metadata of a message.
// The id would align messages and runs to 16 bytes. mimalloc takes its slow path for those at many sizes.
#[repr(Rust, packed(8))]
pub(crate) struct Header {
    /// When the message was sent on this node, or arrived from the wire.
    pub(crate) sent: BootTime,
    /// No turn starts at or after this.
    pub(crate) deadline: BootTime,
    pub(crate) request: RequestId,
    pub(crate) trail: Trail,
    /// Nobody waits for a reply.
    pub(crate) one_way: bool,
    /// The directory delivered it: a connection task waits for the reply, not the caller.
    pub(crate) is_routed: bool,
    /// How long the message waited, if its turn is timed.
    pub(crate) waited: Waited,
    /// Zero for a local call: its caller waits, and so bounds what it sends.
    pub(crate) weight: Weight,
}

impl Header {
    /// Of a message that is not sent yet.
    pub(crate) const BLANK: Self = Self::local(RequestId(0), BootTime(0), BootTime(0), Trail(None), false);

    /// Fills a blank header in, for a message that is made on this node.
    #[inline(always)]
    pub(crate) fn fill(&mut self, request: RequestId, sent: BootTime, deadline: BootTime, trail: Trail) {
        (self.request, self.sent, self.deadline, self.trail) = (request, sent, deadline, trail);
    }

    /// Moves it out of its message.
    #[inline(always)]
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::BLANK)
    }

    pub(crate) fn is_call(&self) -> bool {
        !self.one_way
    }

    /// Whether the reply wakes a connection task that serves other calls as well.
    pub(crate) fn wakes_a_lane(&self) -> bool {
        self.is_routed && !self.one_way
    }

    /// Asks the hooks whether this call or tell may run.
    #[cold]
    pub(crate) fn ask_hooks(
        &mut self,
        hooks: &Arc<Hooks>,
        grain: GrainId,
        method: &'static str,
    ) -> Result<(), ErrorKind> {
        let cause = if self.one_way { Cause::Tell } else { Cause::Call };
        let turn = Turn::new(grain, method, cause, self.request, self.trail.context().cloned());
        self.trail.own().hooked = Some(Arc::new(hooks.before(turn)?));
        Ok(())
    }

    /// The header of a turn that has no caller: a timer, a continuation, `activate`.
    pub(crate) fn background(now: BootTime, request: RequestId) -> Self {
        Self::local(request, now, now.after(limits::DEFAULT_DEADLINE), Trail::default(), true)
    }

    /// What the second turn of a later answer keeps of this call. It has its own `request`, or its calls would get the ids
    /// of the first turn's.
    pub(crate) fn for_second_turn(&self, request: RequestId) -> Self {
        let mut trail = Trail::new(self.trail.chain().clone(), self.trail.context().cloned());
        self.trail.hangup().inspect(|hangup| trail.keep_hangup(Arc::clone(hangup)));
        Self::local(request, self.sent, self.deadline, trail, self.one_way)
    }

    /// That turn begins. It has the time of any continuation, even if its caller has less.
    pub(crate) fn resumed(self, now: BootTime) -> Self {
        Self { sent: now, deadline: now.after(limits::DEFAULT_DEADLINE).max(self.deadline), ..self }
    }

    /// The header of a message that is made on this node.
    #[inline(always)]
    pub(crate) const fn local(
        request: RequestId,
        sent: BootTime,
        deadline: BootTime,
        trail: Trail,
        one_way: bool,
    ) -> Self {
        Self {
            sent,
            deadline,
            request,
            trail,
            one_way,
            is_routed: false,
            waited: Waited::UNTIMED,
            weight: Weight::NONE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It is in every message that waits, and moves with it.
    #[test]
    fn a_header_takes_six_words() {
        assert_eq!(size_of::<Header>(), 48);
    }
}
