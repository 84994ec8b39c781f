//! Calls that a peer has sent on a lane and that have no answer yet. Pure.

use millet_core::map::HashMap;
use millet_core::{BootTime, GrainId};

/// The unanswered calls of one lane, by their ids.
#[derive(Debug)]
pub(super) struct UnderWay {
    calls: HashMap<u64, Call>,
    /// Of the calls whose grains want to know when their callers go.
    presences: HashMap<u64, Presence>,
    bytes: usize,
    /// No call has a deadline before this.
    earliest: BootTime,
}

/// A call that was delivered to the runtime.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) grain: GrainId,
    /// On our clock.
    pub(super) deadline: BootTime,
    /// When the call arrived.
    pub(super) since: BootTime,
    /// Estimated bytes of memory.
    pub(super) held: usize,
}

/// Dropping it tells the runtime that a call's caller has gone (W14).
struct Presence(#[expect(dead_code, reason = "it is only dropped")] Box<dyn Send>);

impl std::fmt::Debug for Presence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Presence")
    }
}

impl Default for UnderWay {
    fn default() -> Self {
        Self { calls: HashMap::default(), presences: HashMap::default(), bytes: 0, earliest: BootTime::NEVER }
    }
}

impl UnderWay {
    /// Notes a call; false if one with its id is under way.
    pub(super) fn begin(&mut self, id: u64, call: Call) -> bool {
        let (held, deadline) = (call.held, call.deadline);
        if self.calls.try_insert(id, call).is_err() {
            return false;
        }
        self.bytes += held;
        self.earliest = self.earliest.min(deadline);
        true
    }

    /// Takes out a call that has ended; `None` if it had ended before.
    pub(super) fn end(&mut self, id: u64) -> Option<Call> {
        let call = self.calls.remove(&id)?;
        self.bytes -= call.held;
        self.hang_up(id);
        Some(call)
    }

    /// Keeps `presence` until the call ends, or its caller goes.
    pub(super) fn keep(&mut self, id: u64, presence: Box<dyn Send>) {
        if self.calls.contains_key(&id) {
            self.presences.insert(id, Presence(presence));
        }
    }

    /// The call's caller has gone. The call stays until it is answered.
    pub(super) fn hang_up(&mut self, id: u64) {
        if !self.presences.is_empty() {
            self.presences.remove(&id);
        }
    }

    /// The id, grain and arrival time of each overdue call. The calls stay until [`UnderWay::end`].
    pub(super) fn overdue(&mut self, now: BootTime) -> Vec<(u64, GrainId, BootTime)> {
        if now < self.earliest {
            return Vec::new();
        }
        // This scan is rare: most calls end long before their deadline.
        let late = self.calls.iter().filter(|(_, call)| call.deadline <= now);
        let late = late.map(|(id, call)| (*id, call.grain.clone(), call.since)).collect();
        let left = self.calls.values().map(|call| call.deadline).filter(|deadline| *deadline > now);
        self.earliest = left.min().unwrap_or(BootTime::NEVER);
        late
    }

    /// Whether a call to a grain is among them. A call to a node's address may wait for that node's end.
    pub(super) fn has_grain_call(&self) -> bool {
        self.calls.values().any(|call| call.grain.addressed().is_none())
    }

    /// No deadline comes before this.
    pub(super) fn earliest(&self) -> BootTime {
        self.earliest
    }
    pub(super) fn len(&self) -> usize {
        self.calls.len()
    }
    /// The calls' estimated memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use millet_core::GrainType;

    use super::*;

    fn call(deadline: u64) -> Call {
        let grain = GrainId::new(GrainType::new("t.A").expect("a good name"), deadline);
        Call { grain, deadline: BootTime(deadline), since: BootTime(1), held: 10 }
    }

    #[test]
    fn a_call_ends_once_and_its_memory_with_it() {
        let mut calls = UnderWay::default();
        assert!(calls.begin(1, call(5)) && calls.begin(2, call(6)));
        assert!(!calls.begin(2, call(7)), "its id is taken");
        assert_eq!((calls.len(), calls.bytes()), (2, 20));
        assert_eq!(calls.end(2).map(|call| call.deadline), Some(BootTime(6)));
        assert!(calls.end(2).is_none());
        assert_eq!((calls.len(), calls.bytes()), (1, 10));
    }

    #[test]
    fn g5_every_deadline_is_found_once() {
        let mut calls = UnderWay::default();
        (5..9).for_each(|n| assert!(calls.begin(n, call(n))));
        calls.end(5).expect("is there");
        let late = |calls: &mut UnderWay, now| {
            let mut late: Vec<_> = calls.overdue(BootTime(now)).into_iter().map(|(id, ..)| id).collect();
            late.sort_unstable();
            late.iter().for_each(|id| drop(calls.end(*id)));
            late
        };
        assert_eq!((late(&mut calls, 5), calls.earliest()), (vec![], BootTime(6)));
        assert_eq!((late(&mut calls, 7), calls.earliest()), (vec![6, 7], BootTime(8)));
        assert_eq!((late(&mut calls, 9), calls.earliest()), (vec![8], BootTime::NEVER));
    }
}
