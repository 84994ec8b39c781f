//! Limits the memory of request messages. Bytes count as they arrive, before they are validated.

use std::time::Duration;

use millet_core::ErrorKind;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The most bytes of messages over 16 KiB in flight on one API listener; more are `Overloaded`. Under a memory limit,
/// the budget is at most an eighth of that limit.
pub const API_BYTES: usize = 256 * 1024 * 1024;
/// The budget is at most the process's memory limit divided by this.
pub(crate) const MEMORY_DIVISOR: u64 = 8;
/// Messages up to this size are bounded by [`API_CALLS`](crate::api::API_CALLS) alone.
pub(crate) const SMALL_BYTES: usize = 16 * 1024;

/// The retry delay in an `Overloaded` error.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// One message's share of [`API_BYTES`], held until its call ends. Only received bytes count, so a client cannot
/// exhaust the budget by announcing a large message.
pub(crate) struct Reservation<'a> {
    of: &'a Semaphore,
    taken: Option<SemaphorePermit<'a>>,
}

impl<'a> Reservation<'a> {
    pub(crate) fn of(all: &'a Semaphore) -> Self {
        Self { of: all, taken: None }
    }

    /// Grows the reservation to `bytes` in total, or fails with `Overloaded`.
    pub(crate) fn hold(&mut self, bytes: usize) -> Result<(), ErrorKind> {
        let taken = self.taken.as_ref().map_or(0, SemaphorePermit::num_permits);
        if bytes <= SMALL_BYTES.max(taken) {
            return Ok(());
        }
        let missing = u32::try_from(bytes - taken).unwrap_or(u32::MAX);
        let more = self.of.try_acquire_many(missing);
        let more = more.map_err(|_| overloaded("bytes of messages under way"))?;
        match &mut self.taken {
            Some(taken) => taken.merge(more),
            None => self.taken = Some(more),
        }
        Ok(())
    }
}

pub(crate) fn overloaded(what: &str) -> ErrorKind {
    ErrorKind::Overloaded { retry_after: RETRY_AFTER, what: what.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn what_has_come_takes_room_and_gives_it_back() {
        let all = Semaphore::new(3 * SMALL_BYTES);
        let mut first = Reservation::of(&all);
        for bytes in [1, SMALL_BYTES, SMALL_BYTES + 1, 2 * SMALL_BYTES] {
            assert_eq!(first.hold(bytes), Ok(()), "{bytes}");
        }
        assert_eq!(all.available_permits(), SMALL_BYTES);
        let mut second = Reservation::of(&all);
        assert_eq!(second.hold(SMALL_BYTES), Ok(()), "a small one needs none");
        assert_matches!(second.hold(SMALL_BYTES + 1), Err(ErrorKind::Overloaded { .. }));
        drop(first);
        assert_eq!(second.hold(SMALL_BYTES + 1), Ok(()));
    }
}
