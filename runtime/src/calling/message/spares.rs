//! Keeps the allocations of messages whose turns have run, for the next messages that this thread makes.
//!
//! Tells come in bursts, and glibc's allocator keeps only seven free blocks of a size at hand. Each further one costs a
//! quarter of a tell. With mimalloc this neither gains nor loses.

use std::cell::RefCell;

use super::Message;

/// A thread keeps as many as a full mailbox of the default size holds.
const MOST: usize = 1024;
/// Larger messages are freed, so a thread keeps at most 256 KiB.
const MOST_BYTES: usize = 256;

thread_local! {
    static SPARES: RefCell<Vec<Box<Message>>> = const { RefCell::new(Vec::new()) };
}

/// Keeps or frees a message whose header and contents have been taken out, so that it owns nothing.
#[inline]
pub(crate) fn keep(message: Box<Message>) {
    if size_of_val(&*message) <= MOST_BYTES {
        // A thread that is ending has no list any more, and the message is freed with the closure.
        let _ = SPARES.try_with(|spares| {
            let mut spares = spares.borrow_mut();
            if spares.len() < MOST {
                spares.push(message);
            }
        });
    }
}

/// The message that was kept last. It may be one of any service.
#[inline]
pub(super) fn take() -> Option<Box<Message>> {
    SPARES.try_with(|spares| spares.borrow_mut().pop()).ok().flatten()
}

#[cfg(test)]
mod tests {
    use millet_core::{MethodId, MethodInfo};

    use super::*;
    use crate::calling::erased;

    static FIRST: MethodInfo =
        MethodInfo { name: "a", id: MethodId::of("a"), shared: false, idempotent: false };
    static SECOND: MethodInfo = MethodInfo { name: "b", id: MethodId::of("b"), ..FIRST };

    fn spent<T: Send + 'static>(msg: T) -> Box<Message> {
        let mut message = Message::new(&FIRST, None, msg);
        erased::take::<T>(&mut message.msg);
        message
    }

    fn kept() -> usize {
        SPARES.with_borrow(Vec::len)
    }

    #[test]
    fn a_spare_is_used_again_by_its_own_service_only() {
        let spare = spent(1_u64);
        let address = (&raw const *spare).addr();
        keep(spare);
        assert_eq!(kept(), 1);
        let mut again = Message::new(&SECOND, None, 2_u64);
        assert_eq!((kept(), (&raw const *again).addr()), (0, address));
        assert_eq!((again.info.name, erased::take::<u64>(&mut again.msg)), ("b", 2));
        keep(again);
        assert_eq!(erased::take::<i64>(&mut Message::new(&FIRST, None, -3_i64).msg), -3);
    }

    #[test]
    fn a_thread_keeps_few_and_small_ones() {
        keep(spent([0_u8; MOST_BYTES]));
        assert_eq!(kept(), 0);
        Vec::from_iter((0..=MOST).map(spent)).into_iter().for_each(keep);
        assert_eq!(kept(), MOST);
    }
}
