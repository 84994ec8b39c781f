//! Limits the open connections of a port. At the limit, a port either rejects a new connection or closes the one that
//! has been idle longest. The second policy keeps silent connections from blocking the port.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::Context,
};

use futures::task::AtomicWaker;

/// The connection limit of one port. Each open connection holds a seat.
pub struct Seats {
    most: usize,
    evicts: bool,
    /// A logical clock that orders connections and requests.
    clock: AtomicU64,
    taken: Mutex<HashMap<u64, Arc<SeatState>>>,
}

/// Sorts connections that have sent a request after all that have not, so they are evicted last.
const HAS_ASKED: u64 = 1 << 63;

#[derive(Default)]
struct SeatState {
    /// The logical time of the accept, or of the last activity with [`HAS_ASKED`] set.
    last_active: AtomicU64,
    evicted: AtomicBool,
    waker: AtomicWaker,
}

impl Seats {
    /// Allows `most` connections, and rejects further ones.
    pub fn new(most: usize) -> Arc<Self> {
        Self::of(most, false)
    }

    /// Allows `most` connections. A further one closes the connection that has been idle longest.
    pub fn giving_way(most: usize) -> Arc<Self> {
        Self::of(most, true)
    }

    fn of(most: usize, evicts: bool) -> Arc<Self> {
        Arc::new(Self { most, evicts, clock: AtomicU64::new(0), taken: Mutex::default() })
    }

    /// Returns a seat, and whether another connection was evicted for it. `None` if the port is full.
    pub(crate) fn take(self: &Arc<Self>) -> Option<(Seat, bool)> {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let is_full = taken.len() >= self.most;
        // Checked before the search: a rejection must be cheap.
        if is_full && !self.evicts {
            return None;
        }
        if is_full {
            let idle = taken.iter().min_by_key(|(_, state)| state.last_active.load(Ordering::Relaxed));
            let idle = idle.map(|(id, _)| *id)?;
            if let Some(state) = taken.remove(&idle) {
                state.evicted.store(true, Ordering::Release);
                state.waker.wake();
            }
        }
        let id = self.next();
        let state = Arc::new(SeatState { last_active: AtomicU64::new(id), ..SeatState::default() });
        taken.insert(id, state.clone());
        debug_assert!(taken.len() <= self.most, "the seats taken stay within the limit");
        Some((Seat { id, state, seats: self.clone() }, is_full))
    }

    fn next(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::Relaxed)
    }
}

/// One connection's share of the limit, released on drop.
pub struct Seat {
    id: u64,
    state: Arc<SeatState>,
    seats: Arc<Seats>,
}

impl Seat {
    pub(crate) fn note_request(&self) {
        if self.seats.evicts {
            self.state.last_active.store(self.seats.next() | HAS_ASKED, Ordering::Relaxed);
        }
    }

    /// A response counts as activity, so that a connection is not idle during a long one.
    pub(crate) fn note_response(&self) {
        if self.state.last_active.load(Ordering::Relaxed) & HAS_ASKED != 0 {
            self.note_request();
        }
    }

    /// Whether this connection was evicted. Registers the task to be woken on eviction.
    pub(crate) fn is_evicted(&self, cx: &Context<'_>) -> bool {
        if !self.seats.evicts {
            return false;
        }
        self.state.waker.register(cx.waker());
        self.state.evicted.load(Ordering::Acquire)
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.seats.taken.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_takes_as_many_connections_as_it_has_seats() {
        let seats = Seats::new(1);
        let first = seats.take().expect("a seat is free");
        assert!(seats.take().is_none());
        drop(first);
        assert!(seats.take().is_some(), "given back");
    }

    #[test]
    fn silent_connections_give_way_first_and_then_whoever_asked_longest_ago() {
        let seats = Seats::giving_way(3);
        let cx = Context::from_waker(std::task::Waker::noop());
        let take = || seats.take().expect("always");
        let (old, silent, young) = (take().0, take().0, take().0);
        old.note_request();
        let (next, has_cost_one) = take();
        assert!(has_cost_one);
        assert_eq!(
            [&old, &silent, &young, &next].map(|seat| seat.is_evicted(&cx)),
            [false, true, false, false]
        );
        drop(silent);
        assert!(take().1, "what was lost is not given back once more");
        assert_eq!([&old, &young, &next].map(|seat| seat.is_evicted(&cx)), [false, true, false]);
        let last = take().0;
        next.note_request();
        last.note_request();
        assert!(take().1 && old.is_evicted(&cx), "all have asked");
    }
}
