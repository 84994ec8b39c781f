//! The default store as an operator's command writes to it: each write to the grain gets its entry in the history (H1),
//! and brings its index entries (K3).

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Change, Commit, Page, Part, RowPage, RowRange, Scan, Scanned, StateStore, StoreError, Stored, Token,
        Version, Write,
        index::{IndexAnswer, IndexRequest},
    },
};

use crate::{
    Active,
    history::{Cause, Entry, entry::OTHERS, journal::next_versions, recorder::Recorder},
    indexes::Entries,
};

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

/// A command that writes between two activations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OperatorWrite {
    /// Sets or clears one state.
    State,
    /// Stores what a file has.
    Import,
    /// Puts the grain back. It is refused if it could not be undone (H4).
    Restore,
}

struct Recording {
    active: Active,
    store: Arc<dyn StateStore>,
    command: OperatorWrite,
    publishes: bool,
    partners: Vec<String>,
    recorder: tokio::sync::Mutex<Option<Recorder>>,
}

impl Active {
    /// The default store for one command, before the grain loads its states. `None` for a type without history or indexes.
    pub fn recording(&self, command: OperatorWrite) -> Option<Arc<dyn StateStore>> {
        self.recording_except(command, &[])
    }

    /// As [`recording`](Self::recording), but it publishes nothing to these topics.
    pub fn recording_except(&self, command: OperatorWrite, topics: &[String]) -> Option<Arc<dyn StateStore>> {
        self.recording_with(command, topics, &[])
    }

    /// The same for a restore that undoes changes which it shares with `others`. Its entry names them as its partners, so
    /// that `milletctl` can tell whether they went back together (H5).
    pub fn recording_restore(&self, others: &[String]) -> Option<Arc<dyn StateStore>> {
        self.recording_with(OperatorWrite::Restore, &[], others)
    }

    fn recording_with(
        &self,
        command: OperatorWrite,
        topics: &[String],
        others: &[String],
    ) -> Option<Arc<dyn StateStore>> {
        let own = self.owner().grain().to_string();
        let partners = others.iter().filter(|other| **other != own && !other.starts_with("millet."));
        let history = self.resident.history();
        if history.is_none() && self.resident.slots().iter().all(|slot| slot.indexes().is_none()) {
            return None;
        }
        let (topic, store) = (history.and_then(|terms| terms.topic), self.node().store().ok()?.clone());
        let publishes = topic.is_some_and(|own| topics.iter().all(|name| name != own.topic_name()));
        Some(Arc::new(Recording {
            active: self.clone(),
            store,
            command,
            publishes,
            partners: partners.take(OTHERS).cloned().collect(),
            recorder: Default::default(),
        }))
    }
}

impl Recording {
    async fn record(&self, parts: Vec<Part>) -> Result<(), StoreError> {
        let resident = &*self.active.resident;
        Entries::of(parts, &resident.slots())?.store(resident, |parts| self.store_with_history(parts)).await
    }

    async fn store_with_history(&self, mut parts: Vec<Part>) -> Result<(), StoreError> {
        let Some(mut terms) = self.active.resident.history() else {
            return self.store.commit(Commit::new(parts)?).await;
        };
        let (resident, source, mut held) =
            (&self.active.resident, self.active.source()?, self.recorder.lock().await);
        let recorder = match &mut *held {
            Some(recorder) => recorder,
            closed => closed.insert(Recorder::open(&source, &resident.slots()).await?),
        };
        let cause = Cause::named(match self.command {
            OperatorWrite::State => "(operator)",
            OperatorWrite::Import => "(import)",
            OperatorWrite::Restore => "(restore)",
        });
        let entry = Entry { causes: vec![cause], partners: self.partners.clone(), ..Entry::default() };
        terms.topic = terms.topic.filter(|_| self.publishes);
        let mut draft = recorder.draft(&source, terms, (&parts, &BTreeMap::new()), entry).await?;
        if self.command == OperatorWrite::Restore && draft.as_ref().is_some_and(|draft| draft.is_gap) {
            let why = "what the restore replaces is too large for the history, so it could not be undone; choose a later time";
            return Err(StoreError::Invalid(why.into()));
        }
        parts.extend(draft.as_mut().map(|draft| recorder.part(&source, draft)));
        let commit = Commit::new(parts)?;
        self.store.commit(commit.clone()).await?;
        commit
            .parts()
            .iter()
            .flat_map(Part::sent)
            .for_each(|sent| self.active.node().wake_at(&sent.to, sent.due_ms));
        if let Some(draft) = draft {
            recorder.accept(draft, &next_versions(commit.parts()));
        }
        Ok(())
    }

    fn write<'a>(&'a self, write: Write<'a>, change: Change) -> Answer<'a, Version> {
        Box::pin(
            async move { self.record(vec![Part::new(write, change)]).await.map(|()| write.version.next()) },
        )
    }
}

impl StateStore for Recording {
    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> Answer<'a, Version> {
        self.write(write, Change::Save(value))
    }
    fn clear<'a>(&'a self, write: Write<'a>) -> Answer<'a, Version> {
        self.write(write, Change::Clear)
    }
    fn commit(&self, commit: Commit) -> Answer<'_, ()> {
        Box::pin(self.record(commit.into_parts()))
    }
    fn open<'a>(&'a self, grain: &'a GrainId, slot: &'a str, token: Token) -> Answer<'a, Stored> {
        self.store.open(grain, slot, token)
    }
    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> Answer<'a, ()> {
        self.store.open_shard(ty, shard, grant, session)
    }
    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> Answer<'a, Stored> {
        self.store.load(grain, slot, shard, token)
    }
    fn look<'a>(&'a self, grain: &'a GrainId, slot: &'a str) -> Answer<'a, Stored> {
        self.store.look(grain, slot)
    }
    fn has_tables(&self) -> bool {
        true
    }
    fn rows(&self, range: RowRange) -> Answer<'_, RowPage> {
        self.store.rows(range)
    }
    fn slots<'a>(&'a self, ty: &'a GrainType) -> Answer<'a, Vec<String>> {
        self.store.slots(ty)
    }
    fn scan(&self, scan: Scan) -> Answer<'_, Page<Scanned>> {
        self.store.scan(scan)
    }
    fn index(&self, request: IndexRequest) -> Answer<'_, IndexAnswer> {
        self.store.index(request)
    }
}
