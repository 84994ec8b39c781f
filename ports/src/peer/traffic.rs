//! The transport's relaxed counters. Frame counters are updated once per frame, however many calls it carries.

use std::sync::atomic::{AtomicU64, Ordering};

use super::hello::Refusal;

/// Frames of one kind of lane, in one direction.
#[derive(Debug, Default)]
pub struct Traffic {
    /// How many frames there were.
    pub frames: AtomicU64,
    /// Their bytes on the wire.
    pub bytes: AtomicU64,
}

impl Traffic {
    pub(super) fn add(&self, bytes: usize) {
        self.frames.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

/// The transport's counters, for metrics and tests.
#[derive(Debug, Default)]
pub struct Counters {
    /// Links to peers that we dialled.
    pub links_opened: AtomicU64,
    /// Links that ended, for whatever reason.
    pub links_closed: AtomicU64,
    /// Answers that arrived after their caller had stopped waiting.
    pub late_replies: AtomicU64,
    /// Hellos refused by our listener, by [`Refusal`].
    hellos_refused: [AtomicU64; Refusal::ALL.len()],
    /// Frames dropped because their session has ended (G1c).
    pub frames_from_ended: AtomicU64,
    /// Calls and tells that were written to peers.
    pub calls_sent: AtomicU64,
    /// Calls and tells that came from peers.
    pub calls_taken: AtomicU64,
    /// Calls refused because too many were under way to one peer, or too much waited to be written to it.
    pub overloaded: AtomicU64,
    /// Frames that we wrote: on control lanes, then on lanes for calls.
    sent: [Traffic; 2],
    /// Frames that we read, likewise.
    received: [Traffic; 2],
}

impl Counters {
    /// Traffic written on control lanes if `lane` is 0, otherwise on call lanes.
    pub(super) fn sent(&self, lane: u32) -> &Traffic {
        &self.sent[usize::from(lane > 0)]
    }

    /// As [`Counters::sent`], for traffic read.
    pub(super) fn received(&self, lane: u32) -> &Traffic {
        &self.received[usize::from(lane > 0)]
    }

    /// Each kind of lane, with its sent and received traffic.
    pub fn traffic(&self) -> [(&'static str, &Traffic, &Traffic); 2] {
        [("control", self.sent(0), self.received(0)), ("calls", self.sent(1), self.received(1))]
    }

    pub(super) fn refuse(&self, why: Refusal) {
        self.hellos_refused[why as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Hellos refused by our listener for this reason.
    pub fn refused(&self, why: Refusal) -> u64 {
        self.hellos_refused[why as usize].load(Ordering::Relaxed)
    }
}
