//! The pool and the queues for one stamp. A change of server, owner or phase starts a new link.
//!
//! The server refuses the statements of an outdated link, so what a link has cached is never used wrongly.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::AtomicBool},
};

use futures::future::join_all;
use millet_core::{
    Epoch, GrainId, GrainType, ShardId, hash, limits, sabotage,
    store::{Commit, MovePhase, MoveSource, RowRange, StoreError, Stored, Token},
};
use parking_lot::Mutex;

use crate::{
    groups::{CopyPage, InboxRange, Queue, RaiseFloor, Read, Save},
    pool::Pool,
};

pub(crate) struct Link {
    pub(crate) pool: Arc<Pool>,
    /// A hash of the stamp, and never 0. A transaction's parts carry it between nodes (P6).
    pub(crate) basis: u64,
    pub(crate) source: Arc<dyn MoveSource>,
    pub(crate) raises: Queue<RaiseFloor>,
    pub(crate) copies: Queue<CopyPage>,
    pub(crate) tables: Queue<RowRange>,
    pub(crate) inboxes: Queue<InboxRange>,
    commits: Queue<Commit>,
    saves: Queue<Save>,
    opens: Queue<Read<true>>,
    loads: Queue<Read<false>>,
    /// The schema is known to have the routines of indexes.
    pub(crate) is_lifted: AtomicBool,
    /// States and inboxes (no name) that the move has copied already.
    pub(crate) copied: Mutex<BTreeSet<(GrainId, Option<String>)>>,
    /// Types whose floors are copied. It is locked during such a copy, so that only one caller makes it.
    pub(crate) copied_types: tokio::sync::Mutex<BTreeSet<GrainType>>,
}

impl Link {
    pub(crate) fn start(pool: Pool, source: Arc<dyn MoveSource>) -> Self {
        let pool = Arc::new(pool);
        Self {
            basis: hash::type_id(&pool.facts.stamp).max(1),
            tables: Queue::start(&pool),
            inboxes: Queue::start(&pool),
            raises: Queue::start(&pool),
            commits: Queue::start(&pool),
            saves: Queue::start(&pool),
            copies: Queue::start(&pool),
            opens: Queue::start(&pool),
            loads: Queue::start(&pool),
            is_lifted: AtomicBool::default(),
            copied: Mutex::default(),
            copied_types: tokio::sync::Mutex::default(),
            pool,
            source,
        }
    }

    pub(crate) fn phase(&self) -> MovePhase {
        self.pool.facts.progress.phase
    }

    /// Loads a state under a shard's floor, or opens it if there is no shard.
    pub(crate) async fn read(
        &self,
        grain: &GrainId,
        slot: &str,
        shard: Option<ShardId>,
        token: Token,
    ) -> Result<Stored, StoreError> {
        let (grain, slot) = (grain.clone(), slot.to_owned());
        // After a crash, a worker of Citus may finish a commit whose locks on the coordinator are gone. Only a write of
        // the same row waits for that (P1).
        match shard.is_none() || (self.pool.facts.is_spread && token != Token::ABOVE_ALL) {
            true => self.opens.submit(Read { grain, slot, shard, token }).await,
            false => self.loads.submit(Read { grain, slot, shard, token }).await,
        }
    }

    /// Stores a commit: by the fast path if it fits, or else by the general one.
    pub(crate) async fn commit(&self, commit: Commit) -> Result<(), StoreError> {
        self.check_bases(&commit)?;
        if !self.pool.facts.is_spread && self.saves.submit(Save(commit.clone())).await? {
            return Ok(());
        }
        self.commits.submit(commit).await
    }

    /// Refuses a part whose node has handed it over under another stamp. What it has read may be lost, even where its
    /// version is the stored one (P6). The server then checks this link's stamp for all of them.
    fn check_bases(&self, commit: &Commit) -> Result<(), StoreError> {
        sabotage!(P6, return Ok(()));
        let other = commit.parts().iter().find(|part| part.basis().is_some_and(|basis| basis != self.basis));
        other.map(|part| part.write().token.epoch).map_or(Ok(()), |given| {
            Err(StoreError::Fenced {
                given,
                floor: Epoch { activation: given.activation.saturating_add(1), ..given },
            })
        })
    }

    /// Raises those of the floors that are not higher already.
    pub(crate) async fn raise_all(&self, mut floors: Vec<RaiseFloor>) -> Result<(), StoreError> {
        while !floors.is_empty() {
            let some = floors.split_off(floors.len().saturating_sub(limits::BATCH_OPS));
            let answers = join_all(some.into_iter().map(|floor| self.raises.submit(floor))).await;
            answers
                .into_iter()
                .filter(|it| !matches!(it, Err(StoreError::Fenced { .. })))
                .collect::<Result<(), _>>()?;
        }
        Ok(())
    }
}
