//! Shared turns: they overlap one another on the run's one task, and never an exclusive turn.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Poll, Waker},
};

use futures::{FutureExt as _, StreamExt, stream::FuturesUnordered};
use millet_core::limits;

use super::turn::{Read, read_turn, refuse};
use crate::{
    activation::{Activation, Batch, any_grain::AnyGrain, flags::Flag},
    calling::message::{Message, is_reentrant},
};

/// Shared turns of one activation under way at once; more wait in the mailbox.
const OPEN_READERS: usize = 1024;
/// How many shared turns may join in one poll before the run yields.
const BUDGET: usize = limits::TURN_BUDGET as usize;

/// Runs shared turns until all have ended, and admits more meanwhile. True if one panicked or was stopped. The first, `lead`,
/// is polled in place, because most end without waiting and then none can join. `name` is its method, and `batch` has the
/// messages behind it that the run has taken.
pub(crate) async fn readers(
    act: &Arc<Activation>,
    g: &dyn AnyGrain,
    mut lead: Pin<&mut (impl Future<Output = Read> + Send)>,
    name: &'static str,
    batch: Option<&mut Batch>,
) -> bool {
    let mut panicked = match poll_fn(|cx| Poll::Ready(lead.as_mut().poll(cx))).await {
        Poll::Ready(ended) => return ended.panicked,
        Poll::Pending => false,
    };
    if let Some(batch) = batch {
        act.return_to_mailbox(batch);
    }
    act.note_readers();
    let now_ms = || act.host.deps.ms(act.host.deps.clock.boottime());
    let mut begun = Begun { lead: Some((name, now_ms())), ..Begun::default() };
    // Even an empty set allocates, and most leads stay alone.
    let mut others = None::<FuturesUnordered<_>>;
    poll_fn(|cx| {
        let mut joined = 0;
        if begun.lead.is_some()
            && let Poll::Ready(ended) = lead.as_mut().poll(cx)
        {
            begun.lead = None;
            panicked |= ended.panicked;
            if ended.wakes_a_lane && begun.open() > 0 {
                // Let the connection task send the reply first, as between exclusive turns.
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
        loop {
            match others.as_mut().map_or(Poll::Ready(None), |others| others.poll_next_unpin(cx)) {
                Poll::Ready(Some((Read { panicked: also, wakes_a_lane }, number))) => {
                    begun.others.remove(&number);
                    panicked |= also;
                    if wakes_a_lane && begun.open() > 0 {
                        cx.waker().wake_by_ref();
                        return Poll::Pending;
                    }
                }
                Poll::Ready(None) if begun.lead.is_none() => return Poll::Ready(()),
                Poll::Ready(None) | Poll::Pending => {
                    if begun.stops(act, cx.waker()) {
                        panicked = true;
                        return Poll::Ready(());
                    }
                    let room = OPEN_READERS.saturating_sub(begun.open());
                    let joining = join(act, room, !panicked && begun.admits_more(act), cx.waker());
                    if joining.is_empty() {
                        return Poll::Pending;
                    }
                    joined += joining.len();
                    let (since_ms, others) = (now_ms(), others.get_or_insert_default());
                    for message in joining {
                        let number = begun.add(message.info.name, since_ms);
                        others.push(read_turn(act, g, message).map(move |read| (read, number)));
                    }
                    if joined >= BUDGET {
                        // Yield, so that earlier turns and this thread's other tasks are polled.
                        cx.waker().wake_by_ref();
                        return Poll::Pending;
                    }
                }
            }
        }
    })
    .await;
    act.no_more_readers();
    panicked
}

/// The method of a shared turn, and its start in milliseconds.
type Reader = (&'static str, u32);

/// The shared turns that have begun and not ended.
#[derive(Default)]
struct Begun {
    /// It has the number 0.
    lead: Option<Reader>,
    /// Those that have joined it, by their numbers.
    others: BTreeMap<u64, Reader>,
    /// How many have joined.
    count: u64,
    /// How many had joined when system work began to wait.
    before_system_work: Option<u64>,
}

impl Begun {
    fn add(&mut self, method: &'static str, since_ms: u32) -> u64 {
        self.count += 1;
        self.others.insert(self.count, (method, since_ms));
        self.count
    }

    fn open(&self) -> usize {
        usize::from(self.lead.is_some()) + self.others.len()
    }

    fn oldest(&self) -> Option<(u64, Reader)> {
        let first_other = || self.others.first_key_value().map(|(number, reader)| (*number, *reader));
        self.lead.map(|lead| (0, lead)).or_else(first_other)
    }

    /// Whether new turns may join. They pass a timer only while a turn runs that the timer must wait for anyway. So it
    /// waits for two turns in a row at most.
    fn admits_more(&mut self, act: &Activation) -> bool {
        if !act.flags.has(Flag::System) {
            return true;
        }
        let last = *self.before_system_work.get_or_insert(self.count);
        self.oldest().is_some_and(|(oldest, _)| oldest <= last) && act.may_readers_pass()
    }

    /// Whether all stop, because the oldest is at its limit (W12). The activation would end after them anyway.
    fn stops(&self, act: &Arc<Activation>, waker: &Waker) -> bool {
        let Some((_, (method, since_ms))) = self.oldest() else { return false };
        act.note_waiting(waker)
            && act.why_to_stop(|_| since_ms).inspect(|why| act.note_stopped(method, why)).is_some()
    }
}

/// The shared messages that may join the running turns: those ahead of the first exclusive message, and re-entrant calls,
/// which would deadlock behind it. `all` is false after a panic: then only re-entrant calls join, or the running turns
/// would never end. If the result is empty, `waker` is registered for the next message.
fn join(act: &Arc<Activation>, room: usize, all: bool, waker: &Waker) -> Vec<Box<Message>> {
    loop {
        let mut taken = take_readers(act, room, all, waker).into_iter();
        if taken.len() == 0 {
            return Vec::new();
        }
        let mut joining = Vec::with_capacity(taken.len());
        while let Some(mut message) = taken.next() {
            let now = act.host.deps.clock.boottime();
            match act.lease_status_at(now).admits(now, message.header.deadline) {
                Ok(()) if message.header.trail.is_abandoned() => act.refuse_abandoned(message),
                Ok(()) => {
                    let info = message.info;
                    if act.mark_turn(info.id, &mut message.header, now)
                        && let Some(hooks) = &act.host.hooks
                        && let Err(denial) = message.header.ask_hooks(hooks, act.id(), info.name)
                    {
                        act.refuse(message, denial);
                        continue;
                    }
                    joining.push(message);
                }
                Err(why) => {
                    let Some(message) = refuse(act, message, why, None, now) else { continue };
                    // The activation has ended. What was taken goes back in its order.
                    act.return_to_mailbox(&mut std::iter::once(message).chain(taken).collect());
                    return joining;
                }
            }
        }
        // If all were refused, no waker has been left: look again.
        if !joining.is_empty() {
            return joining;
        }
    }
}

/// Takes the messages that may join; leaves a waker if there are none.
fn take_readers(act: &Arc<Activation>, room: usize, all: bool, waker: &Waker) -> Vec<Box<Message>> {
    let shared = |m: &Message| m.info.shared;
    let reentrant =
        |m: &Message| shared(m) && is_reentrant(m.header.trail.chain(), act.host.ty.as_str(), &act.key);
    let all = all && !act.flags.has(Flag::EndAfterTurn);
    act.more_readers(waker, |returned, queue| {
        let mut joining = Vec::new();
        while all && joining.len() < room && returned.front().is_some_and(|m| shared(m)) {
            joining.extend(returned.pop_front());
        }
        if all && returned.is_empty() {
            let front = queue.iter().take(room - joining.len()).take_while(|m| shared(m)).count();
            joining.extend(queue.drain(..front));
        }
        let mut at = 0;
        while at < returned.len() {
            if reentrant(&returned[at]) { joining.extend(returned.remove(at)) } else { at += 1 }
        }
        if queue.iter().any(|m| reentrant(m)) {
            joining.extend(queue.extract_if(.., |m| reentrant(m)));
        }
        joining
    })
}
