//! Who held which grain and shard when, as the grains themselves saw it. For runs whose nodes share one process.
//!
//! An activation holds its grain from its first turn until it is dropped or its session was last valid, whichever is
//! first; and in any case until its last turn began.
//!
//! A shard's floor goes into the history as a state of its own, for I1a. The first turn under a grant says that the floor
//! must have risen, whether or not the node has told the store; every write to one of the shard's grains has to pass it.

use std::{collections::BTreeMap, sync::Arc};

use millet_core::{GrainId, hash, model::Ownership};
use millet_oracle::history::{Epoch, Micros, Observed, Served};
use parking_lot::Mutex;

use crate::Recorder;

/// The leases of one run.
pub struct Leases {
    recorder: Arc<Recorder>,
    /// By the number of the activation's life.
    held: Mutex<BTreeMap<u64, Held>>,
    valid_until: Mutex<BTreeMap<u64, Micros>>,
    /// The shard of each sharded grain that has run.
    shards: Mutex<BTreeMap<GrainId, String>>,
    /// The highest grant under which a shard has run a turn.
    floors: Mutex<BTreeMap<String, Epoch>>,
}

struct Held {
    grain: GrainId,
    ownership: Ownership,
    session: u64,
    first_turn: Micros,
    last_turn: Micros,
    dropped: Option<Micros>,
}

impl Leases {
    /// An empty record of leases.
    pub fn new(recorder: Arc<Recorder>) -> Arc<Self> {
        Arc::new(Self {
            recorder,
            held: Mutex::default(),
            valid_until: Mutex::default(),
            shards: Mutex::default(),
            floors: Mutex::default(),
        })
    }

    /// A node takes this session for valid now.
    pub fn session_is_valid(&self, session: u64) {
        self.valid_until.lock().insert(session, self.recorder.now());
    }

    /// The leased grains that are active under a session.
    pub fn active(&self, session: u64) -> Vec<GrainId> {
        let is_active = |held: &&Held| {
            held.session == session && held.dropped.is_none() && held.ownership == Ownership::Leased
        };
        self.held.lock().values().filter(is_active).map(|held| held.grain.clone()).collect()
    }

    /// Writes all sessions and leases into the history, at the end of the run.
    pub fn record(&self) {
        let sessions = self.valid_until.lock().clone();
        for (&session, &valid_until) in &sessions {
            self.recorder.observe(Observed::Session { session, valid_until });
        }
        for held in self.held.lock().values() {
            let of = self.shards.lock().get(&held.grain).cloned().unwrap_or_else(|| held.grain.to_string());
            let valid_until = sessions.get(&held.session).copied().unwrap_or(0);
            let until = held.dropped.unwrap_or(Micros::MAX).min(valid_until).max(held.last_turn);
            self.recorder.observe(Observed::Lease {
                of,
                session: held.session,
                from: held.first_turn,
                until,
            });
        }
    }

    /// The store has accepted a write of this grain.
    pub fn written(&self, grain: &GrainId, session: u64, epoch: Epoch) {
        if let Some(shard) = self.shards.lock().get(grain) {
            self.passed_floor(shard, session, epoch);
        }
    }

    fn passed_floor(&self, shard: &str, session: u64, epoch: Epoch) {
        let (grain, slot, epoch) = (shard.to_owned(), "floor".into(), Epoch { activation: 0, ..epoch });
        self.recorder.observe(Observed::Write {
            grain,
            slot,
            session,
            epoch,
            version: None,
            is_clear: false,
        });
    }

    pub(crate) fn turn_begins(&self, by: Served, grain: GrainId, ownership: Ownership) {
        if let Ownership::Sharded { shards } = ownership {
            let shard = format!("{}#{}", grain.ty, hash::shard_of(hash::grain_hash(&grain), shards).0);
            let (mut floors, grant) = (self.floors.lock(), Epoch { activation: 0, ..by.epoch });
            if floors.get(&shard) < Some(&grant) {
                floors.insert(shard.clone(), grant);
                self.passed_floor(&shard, by.session, grant);
            }
            self.shards.lock().insert(grain.clone(), shard);
        }
        let now = self.recorder.now();
        let first =
            Held { grain, ownership, session: by.session, first_turn: now, last_turn: now, dropped: None };
        self.held.lock().entry(by.life).or_insert(first).last_turn = now;
    }

    pub(crate) fn dropped(&self, life: u64) {
        self.held.lock().entry(life).and_modify(|held| held.dropped = Some(self.recorder.now()));
    }
}
