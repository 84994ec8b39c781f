//! A memory budget in bytes, which many buffers of one node share (C5).
//!
//! It only counts. Each holder reports its size, gets the [`Pressure`] back, and decides what to drop.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// A limit on the bytes that all its shares hold together.
#[derive(Debug)]
pub struct Budget {
    limit: usize,
    used: AtomicUsize,
}

/// How much of a [`Budget`] is used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pressure {
    /// At most half is used.
    Low,
    /// Up to three quarters.
    Medium,
    /// More than three quarters, up to the limit.
    High,
    /// More than the limit is used.
    Over,
}

impl Budget {
    /// Of `limit` bytes, all free.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, used: AtomicUsize::new(0) })
    }

    /// The bytes that may be held.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// The bytes held now.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    /// A part of it, empty so far.
    pub fn share(self: &Arc<Self>) -> Share {
        Share { budget: self.clone(), bytes: 0 }
    }
}

/// What one holder counts against a [`Budget`], until it is dropped.
#[derive(Debug)]
pub struct Share {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Share {
    /// Sets the holder's size, and returns the pressure on the whole budget.
    pub fn hold(&mut self, bytes: usize) -> Pressure {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if bytes != before {
            self.budget.used.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        }
        match self.budget.used() {
            used if used > self.budget.limit => Pressure::Over,
            used if used > self.budget.limit / 4 * 3 => Pressure::High,
            used if used > self.budget.limit / 2 => Pressure::Medium,
            _ => Pressure::Low,
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.hold(0);
    }
}
