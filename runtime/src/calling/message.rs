//! A message, and the check that keeps a call chain from waiting for itself.

pub(crate) mod spares;

use std::{any::Any, collections::VecDeque, fmt, ops::DerefMut, time::Duration};

use bytes::Bytes;
use millet_core::{BootTime, Chain, ErrorKind, GrainId, GrainType, Key, MethodInfo, PlatformError, limits};

use super::{
    erased::{AnyValue, take},
    header::Header,
};
use crate::tasks::RunGroup;

/// A call or tell, with its header. One that waits lies in one allocation, and only the pointer moves. A local call stays on
/// its caller's stack until it has to wait.
pub(crate) struct Message<T: ?Sized = AnyValue> {
    pub(crate) header: Header,
    /// The method that it calls.
    pub(crate) info: &'static MethodInfo,
    /// `None` unless a reference of this node has made it.
    pub(crate) local: Option<&'static LocalSender>,
    /// The service's [`Msg`](crate::Hosted::Msg).
    pub(crate) msg: T,
}

/// What a reference can still do with its message. Only these functions know the message's method.
pub(crate) struct LocalSender {
    /// Puts the arguments into wire form, which empties the message.
    pub(crate) encode_args: fn(&mut AnyValue) -> Result<Bytes, ErrorKind>,
    /// Moves the message into an allocation, which empties it.
    pub(crate) move_to_box: fn(&mut Message) -> Box<Message>,
    /// Gives the message back to its caller, because the grain is elsewhere. A tell has none.
    pub(crate) bounce: Option<fn(Box<Message>, PlatformError)>,
}

impl Message {
    /// A message whose header is still to be filled in.
    #[inline(always)]
    pub(crate) fn new<T: Send + 'static>(
        info: &'static MethodInfo,
        local: Option<&'static LocalSender>,
        msg: T,
    ) -> Box<Self> {
        if let Some(mut spare) = spares::take()
            && let Some(empty @ None) = <dyn Any>::downcast_mut(&mut spare.msg)
        {
            *empty = Some(msg);
            (spare.info, spare.local) = (info, local);
            return spare;
        }
        // Allocated first, so that it is built in its place and not copied there.
        let place = Box::new_uninit();
        let message = Box::write(place, Message { header: Header::BLANK, info, local, msg: Some(msg) });
        message as _
    }

    /// The bytes that it takes while it waits.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Box<Self>>() + size_of_val(self) + self.header.weight.bytes()
    }
}

/// A message in its allocation, or a local call that is still on its caller's stack.
pub(crate) trait IntoBox: DerefMut<Target = Message> {
    fn into_box(self) -> Box<Message>;
}

impl IntoBox for Box<Message> {
    #[inline(always)]
    fn into_box(self) -> Self {
        self
    }
}

impl IntoBox for &mut Message {
    #[inline(always)]
    fn into_box(self) -> Box<Message> {
        (self.local.expect("only a reference makes a message on its stack").move_to_box)(self)
    }
}

/// [`LocalSender::move_to_box`] for a service whose messages are `T`.
pub(crate) fn move_to_box<T: Send + 'static>(message: &mut Message) -> Box<Message> {
    let mut boxed = Message::new(message.info, message.local, take::<T>(&mut message.msg));
    std::mem::swap(&mut boxed.header, &mut message.header);
    boxed
}

/// Takes the messages that are `wanted` out of a mailbox. The others keep their order.
pub(crate) fn take_out(
    returned: &mut VecDeque<Box<Message>>,
    queue: &mut Vec<Box<Message>>,
    wanted: &dyn Fn(&Header) -> bool,
) -> Vec<Box<Message>> {
    let is_wanted = |message: &Message| wanted(&message.header);
    let (mut taken, others): (VecDeque<_>, VecDeque<_>) =
        std::mem::take(returned).into_iter().partition(|message| is_wanted(message));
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
#[inline]
pub(crate) fn check_chain(chain: &Chain, ty: &GrainType, key: &Key, shared: bool) -> Result<(), ErrorKind> {
    let frames = chain.frames();
    let waits = frames.iter().any(|f| f.grain.key == *key && f.grain.ty == *ty && !(f.shared && shared));
    if !waits && frames.len() < limits::CHAIN_FRAMES { Ok(()) } else { Err(cycle(chain, ty, key, waits)) }
}

#[cold]
fn cycle(chain: &Chain, ty: &GrainType, key: &Key, waits: bool) -> ErrorKind {
    let mut shown: String = chain.frames().iter().map(|f| format!("{} -> ", f.grain)).collect();
    shown += &GrainId::new(ty.clone(), key.clone()).to_string();
    if !waits {
        shown += &format!(" (deeper than {} calls)", limits::CHAIN_FRAMES);
    }
    ErrorKind::CallCycle { chain: shown }
}

/// Whether this grain already waits in the chain. Such a shared call must not queue behind an exclusive one.
pub(crate) fn is_reentrant(chain: &Chain, ty: &str, key: &Key) -> bool {
    chain.frames().iter().any(|f| f.grain.key == *key && f.grain.ty.as_str() == ty)
}

#[cfg(test)]
mod tests {
    use super::*;
    use millet_core::Frame;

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
