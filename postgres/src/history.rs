//! Detects failovers and lost writes, and fences the activations that they affect (P6). Pure.
//!
//! A promoted replica may lack acknowledged writes, and an activation may have read or written exactly those. So a
//! change of timeline, system or era causes a *reset*, and so does a proven loss. The store then refuses every
//! activation that it has served so far, and raises the floors of this node's shards again.
//!
//! The proof of a loss is a [`Mark`]: the server counts each connection's write transactions, and this node remembers
//! the counts. A stored count below the remembered one shows that transactions are gone.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use millet_core::{
    BootTime, Epoch, GrainType, Grant, ShardId, sabotage,
    store::{MovePhase, StoreError, Token},
};

use crate::{error::Error, schema::Facts, stats::Stats};

/// The most marks kept. A server loses the end of its log, so the latest are enough.
const MARKS: usize = 256;
/// The sweep removes a mark after seven days.
const MARK_LIFE: Duration = Duration::from_secs(6 * 24 * 3600);
/// Each major upgrade or move to a new server adds a system. The oldest are forgotten.
const SYSTEMS: usize = 16;

#[derive(Default)]
pub(crate) struct History {
    pub(crate) stats: Stats,
    /// What the database said last.
    pub(crate) facts: Option<Facts>,
    /// The last facts of the database to which a link was started. Those of a wrong database never get here.
    pub(crate) linked: Option<Facts>,
    /// Lost transactions that a write has found, and that the next refresh must act on.
    pub(crate) lost_count: i64,
    /// The floors that this node has raised. The cluster's limit of shards bounds them.
    pub(crate) shards: BTreeMap<(GrainType, ShardId), Grant>,
    /// The highest activation number of each type that was served. A node counts them up for each type (R3).
    served: BTreeMap<GrainType, u32>,
    /// `served` at the last reset.
    ended: BTreeMap<GrainType, u32>,
    marks: VecDeque<Mark>,
    /// The last timeline of each system that the data has left, newest first.
    former_systems: VecDeque<(Option<i64>, Option<i64>)>,
}

/// The number of write transactions that the server has acknowledged on one connection.
pub(crate) struct Mark {
    pub(crate) connection: i64,
    pub(crate) count: i64,
    pub(crate) at: BootTime,
}

impl History {
    /// Takes what the database says now. Returns whether all activations must end.
    pub(crate) fn observe(&mut self, now: &Facts) -> Result<bool, Error> {
        let must_reset = match &mut self.linked {
            None => false,
            // Without a move, the floors that activations have raised in the built-in store stay behind.
            Some(last) if last.progress.phase == MovePhase::Waiting => {
                let is_sealed_empty = now.progress.phase == MovePhase::Done && !now.has_moved;
                is_sealed_empty && now.cluster == last.cluster && self.served != self.ended
            }
            Some(last) if last.id != now.id => return Err(Error::OtherDatabase(last.target())),
            Some(last) => {
                let is_new_system = last.system_id.zip(now.system_id).is_some_and(|(last, now)| last != now);
                let former = self.former_systems.iter().find(|(id, _)| *id == now.system_id);
                let highest = if is_new_system { former.and_then(|it| it.1) } else { last.timeline };
                if let Some((own, highest)) = now.timeline.zip(highest).filter(|(own, highest)| own < highest)
                {
                    return Err(Error::Down(format!(
                        "the server is on timeline {own}, which {highest} has replaced; stop it, or, if it is the right one, restart the nodes"
                    )));
                }
                let last = std::mem::replace(last, now.clone());
                if is_new_system {
                    self.former_systems.push_front((last.system_id, last.timeline));
                    self.former_systems.truncate(SYSTEMS);
                }
                // Without a timeline, a restart cannot be told from a failover.
                let may_be_failover = now.timeline.is_none() && last.started != now.started;
                is_new_system || may_be_failover || (last.timeline, last.era) != (now.timeline, now.era)
            }
        };
        self.stats.phase = now.progress.phase;
        self.facts = Some(now.clone());
        Ok(must_reset)
    }

    /// Refuses all activations that were served so far.
    pub(crate) fn reset(&mut self) {
        self.stats.resets += 1;
        sabotage!(P6, self.shards.clear());
        sabotage!(P6, return);
        self.ended.clone_from(&self.served);
    }

    pub(crate) fn admit(&self, ty: &GrainType, token: Token) -> Result<(), StoreError> {
        let given = token.epoch;
        match self.ended.get(ty) {
            Some(last) if given.activation <= *last => Err(StoreError::Fenced {
                given,
                floor: Epoch { activation: last.saturating_add(1), ..given },
            }),
            _ => Ok(()),
        }
    }

    pub(crate) fn note_served(&mut self, ty: &GrainType, token: Token) {
        let highest = self.served.entry(ty.clone()).or_default();
        *highest = token.epoch.activation.max(*highest);
    }

    pub(crate) fn note_shard(&mut self, ty: &GrainType, shard: ShardId, grant: Grant) {
        let highest = self.shards.entry((ty.clone(), shard)).or_default();
        *highest = grant.max(*highest);
    }

    /// A count that has not risen proves a loss. Behind a pooler, a connection outlives the server's crash.
    pub(crate) fn note_mark(&mut self, mark: Mark) {
        let at = self.marks.iter().position(|old| old.connection == mark.connection);
        if let Some(old) = at.and_then(|at| self.marks.remove(at)) {
            self.lost_count += (old.count + 1 - mark.count).max(0);
        }
        self.marks.push_front(mark);
        self.marks.truncate(MARKS);
    }

    /// The connections and counts that the database must have.
    pub(crate) fn marks(&self, now: BootTime) -> (Vec<i64>, Vec<i64>) {
        let recent = self.marks.iter().filter(|mark| now.since(mark.at) < MARK_LIFE);
        recent.map(|mark| (mark.connection, mark.count)).unzip()
    }

    pub(crate) fn note_loss(&mut self) {
        self.stats.losses += 1;
        self.lost_count = 0;
        self.marks.clear();
    }
}
