//! A store that may be down while its node takes over a shard. The shard opens at once. Its floor is raised in the
//! background, and a grain that loads or writes here waits for that (R2, R25). Grains of other stores do not wait.

use std::{collections::BTreeMap, panic::AssertUnwindSafe, sync::Arc};

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, future::Shared, stream};
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Commit, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, StateStore, StoreError, Stored,
        Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
    },
    wait::Backoff,
};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::shard_stores::forward_reads;

/// The pauses of the background task while the store is down. Grains try by themselves meanwhile.
const BACKOFF: Backoff = Backoff::from_millis(100, 2_000);
/// How many floors the background task raises at once: enough for a store to batch them.
const AT_ONCE: usize = 256;

type ShardKey = (GrainType, ShardId);
/// One `open_shard`, shared by all who wait for it.
type Attempt = Shared<BoxFuture<'static, Result<(), StoreError>>>;

/// Wraps a store, so that `open_shard` does not wait for it.
pub(crate) struct LazyFloors {
    store: Arc<dyn StateStore>,
    /// One entry for each shard that this node has held, with its highest grant.
    floors: Mutex<BTreeMap<ShardKey, Floor>>,
    has_work: Notify,
}

struct Floor {
    grant: Grant,
    session: SessionId,
    attempt: Attempt,
}

impl LazyFloors {
    pub(crate) fn new(store: Arc<dyn StateStore>) -> Arc<Self> {
        Arc::new(Self { store, floors: Mutex::default(), has_work: Notify::new() })
    }

    pub(crate) fn wraps(&self, store: &Arc<dyn StateStore>) -> bool {
        Arc::ptr_eq(&self.store, store)
    }

    /// Raises the floors that no grain has needed yet. It never ends.
    pub(crate) async fn keep_raising(self: Arc<Self>) {
        let mut backoff = BACKOFF;
        loop {
            let attempts = self.unfinished();
            if attempts.is_empty() {
                backoff = BACKOFF;
                self.has_work.notified().await;
                continue;
            }
            let answers: Vec<_> = stream::iter(attempts).buffer_unordered(AT_ONCE).collect().await;
            if answers.iter().any(Result::is_err) {
                tokio::time::sleep(backoff.pause()).await;
            }
        }
    }

    /// The attempts that have no final answer. It renews those that have found the store down.
    fn unfinished(&self) -> Vec<Attempt> {
        let mut attempts = Vec::new();
        for (key, floor) in &mut *self.floors.lock() {
            match floor.attempt.peek() {
                None => {}
                Some(Err(StoreError::Unavailable(_))) => *floor = self.floor(key, floor.grant, floor.session),
                // After a refusal, the next grain tries again and reports it.
                Some(_) => continue,
            }
            attempts.push(floor.attempt.clone());
        }
        attempts
    }

    /// A floor with a new attempt, which starts when it is first awaited.
    fn floor(&self, key: &ShardKey, grant: Grant, session: SessionId) -> Floor {
        let (store, (ty, shard)) = (self.store.clone(), key.clone());
        let raising = async move { store.open_shard(&ty, shard, grant, session).await };
        let attempt = AssertUnwindSafe(raising).catch_unwind().map(|answer| match answer {
            // The load or write that waits for the floor was not sent.
            Ok(Err(StoreError::Unknown(why))) => Err(StoreError::Unavailable(why)),
            Ok(answer) => answer,
            Err(_) => Err(StoreError::Unavailable("the store panicked in `open_shard`".into())),
        });
        self.has_work.notify_one();
        Floor { grant, session, attempt: attempt.boxed().shared() }
    }

    /// The attempt that raises a floor to `grant` or higher. `None` if it is raised.
    fn attempt(&self, key: ShardKey, grant: Grant, session: SessionId) -> Option<Attempt> {
        let mut floors = self.floors.lock();
        let floor = floors.entry(key.clone()).or_insert_with(|| self.floor(&key, grant, session));
        if floor.grant < grant {
            *floor = self.floor(&key, grant, session);
        }
        match floor.attempt.peek() {
            Some(Ok(())) => return None,
            Some(Err(_)) => *floor = self.floor(&key, floor.grant, floor.session),
            None => {}
        }
        Some(floor.attempt.clone())
    }

    /// Waits until the floor of the grain's shard is raised, if it has one.
    async fn raised(&self, grain: &GrainId, shard: Option<ShardId>, token: Token) -> Result<(), StoreError> {
        let Some(shard) = shard.filter(|_| token != Token::ABOVE_ALL) else { return Ok(()) };
        match self.attempt((grain.ty.clone(), shard), token.epoch.grant, token.session) {
            Some(attempt) => attempt.await,
            None => Ok(()),
        }
    }
}

#[deny(clippy::missing_trait_methods)]
impl StateStore for LazyFloors {
    /// It raises the state's own floor, so it needs no shard's.
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        self.store.open(grain, slot, token)
    }

    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        self.attempt((ty.clone(), shard), grant, session);
        Box::pin(async { Ok(()) })
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move {
            self.raised(grain, Some(shard), token).await?;
            self.store.load(grain, slot, shard, token).await
        })
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move {
            self.raised(write.grain, write.shard, write.token).await?;
            self.store.save(write, value).await
        })
    }

    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: millet_core::store::listing::Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move {
            self.raised(write.grain, write.shard, write.token).await?;
            self.store.save_listed(write, value, entries).await
        })
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move {
            self.raised(write.grain, write.shard, write.token).await?;
            self.store.clear(write).await
        })
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            // A part that was handed over may be another node's. That node has raised a floor before it read the state.
            for part in commit.parts().iter().filter(|part| part.basis().is_none()) {
                let Write { grain, shard, token, .. } = part.write();
                self.raised(grain, shard, token).await?;
            }
            self.store.commit(commit).await
        })
    }

    forward_reads!(store);
}

#[cfg(test)]
mod tests {
    use millet_core::{
        Epoch, MemoryStore,
        store::{Change, Part},
    };

    use super::*;

    /// Without the background task, which would hide a missing wait.
    #[tokio::test]
    async fn r25_a_load_raises_its_shards_floor_first_and_a_look_raises_none() {
        let store = Arc::new(MemoryStore::new());
        let lazy = LazyFloors::new(store.clone());
        let grain = GrainId::new(GrainType::new("test.Ledger").expect("a name"), 7);
        let token = |index| Token {
            epoch: Epoch { grant: Grant { generation: 1, index }, activation: 1 },
            session: SessionId(1),
        };
        let is_fenced = async |index| store.load(&grain, "sum", ShardId(0), token(index)).await.is_err();
        for index in [5, 9] {
            lazy.load(&grain, "sum", ShardId(0), Token::ABOVE_ALL).await.expect("looked");
            assert!(!is_fenced(index - 1).await);
            lazy.load(&grain, "sum", ShardId(0), token(index)).await.expect("loaded");
            assert!(is_fenced(index - 1).await);
            assert!(lazy.unfinished().is_empty());
        }
        let (shard, version) = (Some(ShardId(1)), Version(0));
        let part =
            Part::new(Write { grain: &grain, slot: "sum", shard, token: token(12), version }, Change::Check);
        lazy.commit(Commit::new(vec![part.handed_over(&*store)]).expect("valid")).await.expect("current");
        assert_eq!(lazy.floors.lock().len(), 1, "another node's shard is left to that node");
    }
}
