//! What a member remembers of its greetings (`greet`).

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::identity::{Met, Starts};

/// What a member knows of the others' starts, and whether it takes part itself.
pub(crate) struct Greetings {
    pub(super) starts: Mutex<Starts>,
    /// By member, the mark of a start that has said that it has stopped.
    pub(super) ended: Mutex<BTreeMap<u64, u64>>,
    /// What this member waits for before it takes part.
    pub(super) waits: watch::Sender<Option<String>>,
    /// The addresses of the cluster's first members.
    pub(super) founders: Vec<String>,
    /// Its own start is noted.
    pub(super) settled: AtomicBool,
    /// Another member reaches it at the address that it calls itself.
    pub(super) is_found: AtomicBool,
    /// Another member that lets this start speak has sent something meanwhile.
    pub(super) is_reached: AtomicBool,
    /// One claim at a time for each member.
    pub(super) claims: Mutex<BTreeMap<u64, Arc<tokio::sync::Mutex<()>>>>,
    /// What is known has changed since it was written.
    pub(super) unwritten: AtomicBool,
}

impl Greetings {
    /// `first`: of a data directory that has never taken part and holds nothing, which has nothing to forget.
    pub(super) fn new(starts: Starts, first: bool, founders: Vec<String>) -> Self {
        let waits = (!first).then(|| "it has not asked the others yet".to_owned());
        Self {
            starts: Mutex::new(starts),
            ended: Mutex::default(),
            waits: watch::Sender::new(waits),
            founders,
            settled: AtomicBool::new(false),
            is_found: AtomicBool::new(false),
            is_reached: AtomicBool::new(false),
            claims: Mutex::default(),
            unwritten: AtomicBool::new(false),
        }
    }

    /// What this member waits for before it takes part; `None`: it does.
    pub(crate) fn waits_for(&self) -> Option<String> {
        self.waits.borrow().clone()
    }

    /// Another member that lets this start speak has reached it.
    pub(crate) fn is_reached(&self) {
        self.is_reached.store(true, Ordering::Relaxed);
    }

    pub(super) fn known(&self, member: u64) -> Option<Met> {
        self.starts.lock().others.get(&member).cloned()
    }
}
