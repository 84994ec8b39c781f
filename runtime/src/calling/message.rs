//! A message, its header, and the check that keeps a call chain from waiting for itself.

use std::{collections::VecDeque, fmt, sync::Arc, time::Duration};

use crate::hooks::{
    Cause, Turn,
    run::{HookedTurn, Hooks},
};
use millet_commit::{Retry, Try};
use millet_core::{
    BootTime, Chain, ErrorKind, GrainId, GrainType, Key, PlatformError, RequestId, envelope::no_context,
    limits,
};

use super::receipt::Receipt;
use crate::{
    Hosted,
    backlog::{Charge, Weight},
    metrics::meter::Waited,
    tasks::RunGroup,
    unwind::{caught_now, panic_message},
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

    fn own(&mut self) -> &mut Parts {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

/// The metadata of a message.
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

    /// The header of a message that is made on this node.
    #[inline(always)]
    pub(crate) fn local(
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
            waited: Waited::default(),
            weight: Weight::default(),
        }
    }
}

/// A call or tell, with its header.
pub(crate) struct Message<S: Hosted> {
    pub(crate) header: Header,
    pub(crate) msg: S::Msg,
    /// Answers a message that will not run.
    pub(crate) bounce: fn(Self, PlatformError),
}

impl<S: Hosted> Message<S> {
    /// A message whose sender does not take it back if it will not run.
    #[inline]
    pub(crate) fn new(header: Header, msg: S::Msg) -> Self {
        Self { header, msg, bounce: |message, error| S::reject(message.msg, error) }
    }

    /// Answers with an error. If the caller has gone, this drops the arguments and catches a panic of their `Drop`.
    pub(crate) fn reject(self, error: PlatformError) {
        let Err(panic) = caught_now(|| (self.bounce)(self, error)) else { return };
        let why = format!("dropping its arguments panicked: {}", panic_message(&*panic.payload));
        tracing::error!(why, "a refused call");
        for orphan in panic.orphans {
            orphan(ErrorKind::BadArgument { why: why.clone() }.into());
        }
    }
}

/// Takes the messages that are `wanted` out of a mailbox. The others keep their order.
pub(crate) fn take_out<S: Hosted>(
    returned: &mut VecDeque<Message<S>>,
    queue: &mut Vec<Message<S>>,
    wanted: &dyn Fn(&Header) -> bool,
) -> Vec<Message<S>> {
    let is_wanted = |message: &Message<S>| wanted(&message.header);
    let (mut taken, others): (VecDeque<_>, VecDeque<_>) =
        std::mem::take(returned).into_iter().partition(is_wanted);
    *returned = others;
    taken.extend(queue.extract_if(.., |message| is_wanted(message)));
    taken.into()
}

/// How a run that a message starts gets its first poll.
#[derive(Clone, Copy)]
pub(crate) enum FirstPoll<'a> {
    /// On the caller's stack, if not too deep. The clock was read just before: a turn that starts at once
    /// is checked against that.
    Inline(BootTime),
    /// By the spawner, for a caller that has just read the clock and must not wait for a turn that may be long.
    Apart(BootTime),
    /// By the spawner: the sender must not run turns, for example because it is a transport or a timer.
    Spawned,
    /// Together with the other runs of a group.
    With(&'a RunGroup<'a>),
}

/// What keeps an activation busy.
#[derive(Clone, Debug)]
pub(crate) struct Blocker {
    pub(crate) grain: GrainId,
    /// The method's name, or what else it does.
    pub(crate) what: &'static str,
    pub(crate) busy_for: Duration,
    /// Since when no other turn can have started.
    pub(crate) alone_since: Option<BootTime>,
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{} for {:?}", self.grain, self.what, self.busy_for)
    }
}

/// Refuses a call that would wait for itself: a grain that already waits in the chain may be called
/// again only if all its frames and the new turn are shared; and chains end at [`limits::CHAIN_FRAMES`].
pub(crate) fn check_chain(chain: &Chain, ty: &GrainType, key: &Key, shared: bool) -> Result<(), ErrorKind> {
    let frames = chain.frames();
    let waits = frames.iter().any(|f| f.grain.key == *key && f.grain.ty == *ty && !(f.shared && shared));
    if !waits && frames.len() < limits::CHAIN_FRAMES {
        return Ok(());
    }
    let mut shown: String = frames.iter().map(|f| format!("{} -> ", f.grain)).collect();
    shown += &GrainId::new(ty.clone(), key.clone()).to_string();
    if !waits {
        shown += &format!(" (deeper than {} calls)", limits::CHAIN_FRAMES);
    }
    Err(ErrorKind::CallCycle { chain: shown })
}

/// Whether this grain already waits in the chain. Such a shared call must not queue behind an exclusive one.
pub(crate) fn is_reentrant(chain: &Chain, ty: &str, key: &Key) -> bool {
    chain.frames().iter().any(|f| f.grain.key == *key && f.grain.ty.as_str() == ty)
}

#[cfg(test)]
mod tests {
    use super::*;
    use millet_core::Frame;

    /// It is in every message that waits, and moves with it.
    #[test]
    fn a_header_takes_six_words() {
        assert_eq!(size_of::<Header>(), 48);
    }

    fn grain(n: u64) -> GrainId {
        GrainId::new(GrainType::new("t.A").expect("a good name"), n)
    }

    fn check_chain(chain: &Chain, target: &GrainId, shared: bool) -> Result<(), ErrorKind> {
        super::check_chain(chain, &target.ty, &target.key, shared)
    }

    /// Re-entry only among shared turns; the error shows the chain.
    #[test]
    fn a_grain_is_entered_again_only_by_shared_turns() {
        let one = Chain::default().with(Frame { grain: grain(1), shared: true });
        assert!(check_chain(&one, &grain(1), true).is_ok());
        assert!(check_chain(&one, &grain(2), false).is_ok());
        let e = check_chain(&one, &grain(1), false).expect_err("a writer would wait for the reader");
        assert_eq!(e, ErrorKind::CallCycle { chain: "t.A/1 -> t.A/1".into() });
        let two = one.with(Frame { grain: grain(1), shared: false });
        assert!(check_chain(&two, &grain(1), true).is_err());
    }

    /// Deep chains are loops.
    #[test]
    fn a_chain_ends_at_its_limit() {
        let mut chain = Chain::default();
        for n in 0..limits::CHAIN_FRAMES as u64 {
            assert!(check_chain(&chain, &grain(n), false).is_ok());
            chain = chain.with(Frame { grain: grain(n), shared: false });
        }
        assert!(check_chain(&chain, &grain(99), true).is_err());
    }
}
