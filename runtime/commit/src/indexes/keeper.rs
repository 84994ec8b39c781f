//! The job that looks after the indexes of one type, on each node that hosts it: registers them, fills them, replaces marks
//! with entries, and drops what no build has used for a day (K3).
//!
//! It is no grain, because only a node whose build has the function can do this, and a grain might be placed on another.
//! Several keepers at once do no harm. So that they do not repeat each other, the registration names the one that fills.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{
    BootTime, GrainType,
    store::{
        StateStore, StoreError,
        index::{EntryRange, IndexId, IndexStore, IndexUpdate, Phase, Registration},
        listing::{MARK, MARKED, VOID},
    },
};

use super::{
    fill::{Filler, SOURCES},
    notes::Notes,
};
use crate::{
    Node,
    fields::{retry::catch_store_panic, slots::Slot},
};

/// How often it looks for marks. A query on this node wakes it sooner.
const PERIOD: Duration = Duration::from_secs(2);
/// The pause after the first failure. Until the store has answered once, this node's commits bring no entries.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
/// So many failures in a row take ten seconds.
const LOGGED_FAILURE: u32 = 32;
/// How often the keeper of a type without indexes looks for those of earlier builds.
const IDLE_PERIOD: Duration = Duration::from_secs(3600);
/// Another node goes on with a fill that has stood still for so long.
const TAKE_OVER_AFTER: Duration = Duration::from_secs(3);
/// How often it notes that a build has the index, and for how long that keeps the index.
const NOTE_USE_MS: u64 = 3_600_000;
const UNUSED_MS: u64 = 24 * NOTE_USE_MS;

struct Keeper {
    ty: GrainType,
    slots: Vec<Arc<Slot>>,
    /// Names it in a registration.
    id: u64,
    progress: BTreeMap<IndexId, Progress>,
    /// A keeper drops nothing in its first hour, so that others can note their use after an outage of the cluster.
    began: BootTime,
    /// The rounds that have failed in a row.
    failures: u32,
}

/// What a keeper remembers of one index.
#[derive(Default)]
struct Progress {
    /// A revision of another node's fill, and when it was first seen.
    seen: Option<(u64, BootTime)>,
    /// The last mark that a repair has tried.
    after: Option<Bytes>,
    /// What was logged last.
    problem: Option<String>,
}

/// Keeps the indexes of a type's `slots` until the node is dropped. `id` must differ from that of other nodes.
pub async fn keep(node: Weak<Node>, ty: GrainType, mut slots: Vec<Arc<Slot>>, id: u64) {
    slots.retain(|slot| slot.indexes().is_some());
    let Some((began, wakeup)) = node.upgrade().map(|node| (node.clock.boottime(), node.index_wakeup.clone()))
    else {
        return;
    };
    let is_idle = slots.is_empty();
    let mut keeper = Keeper { ty, slots, id, progress: BTreeMap::new(), began, failures: 0 };
    let mut pause = if is_idle { IDLE_PERIOD } else { Duration::ZERO };
    loop {
        match (pause, is_idle) {
            (Duration::ZERO, _) => tokio::task::yield_now().await,
            (_, true) => tokio::time::sleep(pause).await,
            (_, false) => drop(tokio::time::timeout(pause, wakeup.notified()).await),
        }
        let Some(node) = node.upgrade() else { return };
        let Ok(store) = node.store() else { return };
        pause = match catch_store_panic(keeper.round(&node, &**store)).await {
            Ok(true) => Duration::ZERO,
            _ if is_idle => IDLE_PERIOD,
            Ok(false) => PERIOD,
            Err(error) => keeper.note_failure(&error),
        };
    }
}

impl Keeper {
    /// Does one step for each index that needs one. Returns whether any has more to do.
    async fn round(&mut self, node: &Node, store: &dyn StateStore) -> Result<bool, StoreError> {
        let (store, slots, ty, mut has_more) =
            (IndexStore(store), self.slots.clone(), self.ty.clone(), false);
        let mut others = match store.list(&ty).await {
            // The first registration makes the built-in store ready for indexes.
            Err(StoreError::Unsupported(_)) if !slots.is_empty() => Vec::new(),
            all => all?,
        };
        for slot in &slots {
            let Some(indexes) = slot.indexes() else { continue };
            for index in &indexes.all {
                let filler = Filler { ty: &ty, slot, indexes, index };
                let stored =
                    others.iter().position(|stored| stored.id == index.id).map(|at| others.swap_remove(at));
                if stored.is_some() {
                    indexes.note_known();
                }
                has_more |= match stored {
                    None => self.register(node, store, filler).await?,
                    Some(stored) if stored.phase == Phase::Dropping => {
                        store.purge(&ty, stored.id).await.map(|_| true)?
                    }
                    Some(stored) if stored.phase == Phase::Filling => {
                        self.fill(node, store, filler, stored).await?
                    }
                    Some(stored) => self.repair(node, store, filler, stored).await?,
                };
            }
        }
        for stored in others {
            has_more |= self.drop_if_unused(node, store, stored).await?;
        }
        self.failures = 0;
        Ok(has_more)
    }

    async fn register(
        &self,
        node: &Node,
        store: IndexStore<'_>,
        filler: Filler<'_>,
    ) -> Result<bool, StoreError> {
        let (name, id, now_ms) = (filler.index.name, filler.index.id, node.clock.wall_ms());
        let notes = Notes {
            name: name.name.into(),
            version: name.version,
            is_unique: name.is_unique,
            used_ms: now_ms,
            filler: self.id,
            ..Notes::default()
        };
        // A random first revision, so that no update of an earlier registration fits this one.
        let revision = self.id.wrapping_add(now_ms) >> 2;
        let new = Registration {
            id,
            slot: name.state.into(),
            phase: Phase::Filling,
            revision,
            notes: notes.encode(),
        };
        let update =
            IndexUpdate { ty: self.ty.clone(), id, registration: Some((None, new)), sources: Vec::new() };
        if store.update(update).await? {
            tracing::info!(ty = %self.ty, index = name.name, version = name.version, "an index is being filled");
        }
        filler.indexes.note_known();
        Ok(true)
    }

    async fn fill(
        &mut self,
        node: &Node,
        store: IndexStore<'_>,
        filler: Filler<'_>,
        stored: Registration,
    ) -> Result<bool, StoreError> {
        let (mut notes, now) = (Notes::of(&stored), node.clock.boottime());
        let progress = self.progress.entry(stored.id).or_default();
        if ![0, self.id].contains(&notes.filler) {
            progress.seen.take_if(|(revision, _)| *revision != stored.revision);
            if now.since(progress.seen.get_or_insert((stored.revision, now)).1) < TAKE_OVER_AFTER {
                return Ok(false);
            }
        }
        let (batch, reached) = filler.next(notes.after.take()).await?;
        progress.note_problem(filler, batch.problem);
        let phase = if reached.is_some() { Phase::Filling } else { Phase::Ready };
        (notes.after, notes.filler, notes.used_ms) = (reached, self.id, node.clock.wall_ms());
        notes.read_count += batch.sources.len() as u64;
        if store.update(notes.update((&self.ty, &stored), phase, batch.sources)).await?
            && phase == Phase::Ready
        {
            tracing::info!(ty = %self.ty, index = notes.name, values = notes.read_count, "an index is filled");
        }
        Ok(true)
    }

    async fn repair(
        &mut self,
        node: &Node,
        store: IndexStore<'_>,
        filler: Filler<'_>,
        stored: Registration,
    ) -> Result<bool, StoreError> {
        let (ty, id, mut notes, now_ms) =
            (self.ty.clone(), stored.id, Notes::of(&stored), node.clock.wall_ms());
        if now_ms.saturating_sub(notes.used_ms) >= NOTE_USE_MS {
            (notes.used_ms, notes.is_unique) = (now_ms, filler.index.name.is_unique);
            store.update(notes.update((&ty, &stored), Phase::Ready, Vec::new())).await?;
        }
        let progress = self.progress.entry(id).or_default();
        let start = progress.after.take().map_or(vec![MARK], |after| [&after[..], &[0]].concat()).into();
        let end = Bytes::from_static(&[VOID]);
        let page = store
            .read(EntryRange { ty: ty.clone(), id, start, end, is_reverse: false, limit: SOURCES })
            .await?;
        let marks = Vec::from_iter(page.entries.items.into_iter().map(|(mark, _)| mark));
        let (mut batch, count) = filler.marked(&marks).await?;
        progress.note_problem(filler, batch.problem);
        batch.sources.retain(|source| source.listing != MARKED);
        let has_more = page.entries.has_more || count < marks.len();
        progress.after = marks[..count].last().filter(|_| has_more).cloned();
        if batch.sources.is_empty() {
            // Marks that cannot be repaired are passed at a slow pace.
            return Ok(false);
        }
        store.update(IndexUpdate { ty, id, registration: None, sources: batch.sources }).await?;
        Ok(has_more)
    }

    async fn drop_if_unused(
        &self,
        node: &Node,
        store: IndexStore<'_>,
        stored: Registration,
    ) -> Result<bool, StoreError> {
        if stored.phase == Phase::Dropping {
            return Ok(!store.purge(&self.ty, stored.id).await?);
        }
        let notes = Notes::of(&stored);
        if node.clock.boottime().since(self.began) < IDLE_PERIOD
            || node.clock.wall_ms().saturating_sub(notes.used_ms) < UNUSED_MS
        {
            return Ok(false);
        }
        tracing::info!(ty = %self.ty, index = notes.name, version = notes.version, "no build uses an index; it is dropped");
        store.update(notes.update((&self.ty, &stored), Phase::Dropping, Vec::new())).await
    }

    /// Returns the pause. A store that is starting or electing a leader is not worth a line in the log.
    fn note_failure(&mut self, error: &StoreError) -> Duration {
        self.failures = self.failures.saturating_add(1);
        if self.failures.is_multiple_of(LOGGED_FAILURE) && (self.failures / LOGGED_FAILURE).is_power_of_two()
        {
            tracing::warn!(ty = %self.ty, %error, "the indexes of a type cannot be kept; their queries may be refused");
        }
        PERIOD.min(FIRST_PAUSE.saturating_mul(self.failures))
    }
}

impl Progress {
    fn note_problem(&mut self, filler: Filler<'_>, problem: Option<String>) {
        if let Some(why) = problem.filter(|why| self.problem.as_ref() != Some(why)) {
            tracing::warn!(
                index = filler.index.name.name,
                why,
                "a stored value gets no entries, so queries are refused; change the value, or the index's function"
            );
            self.problem = Some(why);
        }
    }
}
