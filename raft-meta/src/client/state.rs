//! The built-in state store as grains use it, through [`StateStore`].

pub(super) mod link;
mod requests;

use std::sync::{Arc, atomic::Ordering};

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId, limits,
    store::{
        Commit, Floors, Incoming, MessageId, MoveSource, Page, RowPage, RowRange, Scan, Scanned, StateStore,
        StoreError, Stored, Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
        listing::Brought,
        start::{Access, Shortcuts, Start, Started},
    },
};
use millet_proto::state::{Done, Found, Op, Query};

use self::{
    link::Link,
    requests::{Indexes, Ops, Queries, Seals, Starts},
};
use super::{ClientOptions, OwnMember, batch::Batcher, channels::Channels};
use crate::state::indexes;

/// The state store. Cheap to clone; its tasks end with the last clone.
///
/// Every operation is idempotent by its token (and version), so it is repeated for up to ten seconds.
/// After that: `Unknown` if any attempt may have been carried out, `Unavailable` if surely none was.
#[derive(Clone)]
pub struct StateClient(Arc<Batchers>);

struct Batchers {
    ops: Batcher<Ops>,
    /// Batched separately, because a read-only batch needs no log entry.
    loads: Batcher<Ops>,
    /// Batched separately until one has been answered, because a cluster in an upgrade refuses their whole batch.
    commits: Batcher<Ops>,
    /// The same, for an upgrade from a build that has commits of fewer parts.
    wide_commits: Batcher<Ops>,
    loading_starts: Batcher<Starts>,
    opening_starts: Batcher<Starts>,
    /// Batched separately, because their batch waits for leases.
    early_starts: Batcher<Starts>,
    queries: Batcher<Queries>,
    indexes: Batcher<Indexes>,
    seals: Batcher<Seals>,
    link: Arc<Link>,
}

impl StateClient {
    /// Starts the client's tasks; connects when first used.
    pub fn new(options: &ClientOptions) -> Self {
        Self::beside(options, None)
    }

    /// As [`new`](Self::new), for a node that may be a member.
    #[doc(hidden)]
    pub fn beside(options: &ClientOptions, own: Option<Arc<OwnMember>>) -> Self {
        let channels = Channels::new(&options.cluster, &options.members, options.dial.clone()).beside(own);
        let (link, spawner) = (Arc::new(Link::new(channels)), &options.spawner);
        let ops = |name| Batcher::start(Ops(Arc::clone(&link)), name, spawner);
        let starts = |name| Batcher::start(Starts(Arc::clone(&link)), name, spawner);
        Self(Arc::new(Batchers {
            loads: ops("state-load"),
            ops: ops("state-batch"),
            commits: ops("state-commit"),
            wide_commits: ops("state-wide-commit"),
            loading_starts: starts("state-start-load"),
            opening_starts: starts("state-start-open"),
            early_starts: starts("state-start-early"),
            queries: Batcher::start(Queries(Arc::clone(&link)), "state-query", spawner),
            indexes: Batcher::start(Indexes(Arc::clone(&link)), "state-index", spawner),
            seals: Batcher::start(Seals(Arc::clone(&link)), "state-seal", spawner),
            link,
        }))
    }

    /// How long this client's requests have taken.
    #[doc(hidden)]
    pub fn latency(&self) -> millet_core::Distribution {
        self.0.link.channels.latency.read()
    }

    async fn stored(&self, by: &Batcher<Ops>, op: Op) -> Result<Stored, StoreError> {
        match by.ask(op).await? {
            Done::Stored(stored) => Ok(stored),
            Done::Written(_) | Done::Opened | Done::Committed => Err(unfit()),
        }
    }

    async fn messages(&self, query: Query) -> Result<Page<Incoming>, StoreError> {
        let Found::Inbox(page) = self.0.queries.ask(query).await? else { return Err(unfit()) };
        Ok(page)
    }

    /// Fills a page from as many answers as it takes.
    async fn receivers(
        &self,
        after: Option<&GrainId>,
        limit: usize,
        query: impl Fn(Option<GrainId>, usize) -> Query,
    ) -> Result<Page<GrainId>, StoreError> {
        // One more than the page takes, to know whether the list goes on.
        let (wanted, mut due, mut after) =
            (limit.clamp(1, limits::PAGE_ITEMS) + 1, Vec::new(), after.cloned());
        loop {
            let query = query(after, wanted - due.len());
            let Found::Due { grains, resume_after } = self.0.queries.ask(query).await? else {
                return Err(unfit());
            };
            due.extend(grains);
            if due.len() >= wanted || resume_after.is_none() {
                return Ok(Page::first(due, limit, |_| 0));
            }
            after = resume_after;
        }
    }

    async fn write(
        &self,
        write: Write<'_>,
        value: Option<Bytes>,
        entries: Option<Brought>,
    ) -> Result<Version, StoreError> {
        let bytes = value.as_ref().map_or(0, Bytes::len);
        if bytes > limits::STATE_BYTES {
            return Err(StoreError::TooLarge { bytes, limit: limits::STATE_BYTES });
        }
        let op = Op::Write {
            grain: write.grain.clone(),
            slot: write.slot.to_owned(),
            shard: write.shard,
            token: write.token,
            version: write.version,
            value,
            entries,
        };
        match self.0.ops.ask(op).await? {
            Done::Written(version) => Ok(version),
            Done::Stored(_) | Done::Opened | Done::Committed => Err(unfit()),
        }
    }
}

fn unfit() -> StoreError {
    StoreError::Unknown("state store: an answer that does not fit the question".into())
}

impl StateStore for StateClient {
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(self.stored(&self.0.ops, Op::Open { grain: grain.clone(), slot: slot.to_owned(), token }))
    }

    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            self.0.ops.ask(Op::OpenShard { ty: ty.clone(), shard, grant, session }).await.map(|_| ())
        })
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(
            self.stored(
                &self.0.loads,
                Op::Load { grain: grain.clone(), slot: slot.to_owned(), shard, token },
            ),
        )
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(self.write(write, Some(value), None))
    }

    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(self.write(write, Some(value), Some(entries)))
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(self.write(write, None, None))
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let batcher = match commit.is_wide() {
                true => &self.0.wide_commits,
                false if self.0.link.has_commits.load(Ordering::Relaxed) => &self.0.ops,
                false => &self.0.commits,
            };
            match batcher.ask(Op::Commit(commit)).await? {
                Done::Committed => Ok(()),
                Done::Stored(_) | Done::Written(_) | Done::Opened => Err(unfit()),
            }
        })
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn rows(&self, range: RowRange) -> BoxFuture<'_, Result<RowPage, StoreError>> {
        Box::pin(async move {
            // Further bytes change no comparison with a key, and could make the whole batch too large.
            let cut = |bound: Bytes| bound.slice(..bound.len().min(limits::ROW_KEY_BYTES + 1));
            let range = RowRange { start: cut(range.start), end: range.end.map(cut), ..range };
            let Found::Rows(page) = self.0.queries.ask(Query::Rows(range)).await? else {
                return Err(unfit());
            };
            Ok(page)
        })
    }

    fn inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        from: MessageId,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>> {
        Box::pin(self.messages(Query::Inbox { grain: grain.clone(), from, limit, known: None }))
    }

    fn due<'a>(
        &'a self,
        now_ms: u64,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(self.receivers(after, limit, move |after, limit| Query::Due { now_ms, after, limit }))
    }

    fn parked<'a>(
        &'a self,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(self.receivers(after, limit, |after, limit| Query::Parked { after, limit }))
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Vec<String>, StoreError>> {
        Box::pin(async move {
            let mut names = Vec::new();
            loop {
                let query = Query::Slots { ty: ty.clone(), after: names.last().cloned() };
                let Found::Slots(page) = self.0.queries.ask(query).await? else { return Err(unfit()) };
                names.extend(page.items);
                if !page.has_more {
                    names.sort_unstable();
                    return Ok(names);
                }
            }
        })
    }

    fn scan(&self, scan: Scan) -> BoxFuture<'_, Result<Page<Scanned>, StoreError>> {
        Box::pin(async move {
            let Found::Scan(page) = self.0.queries.ask(Query::Scan(scan)).await? else { return Err(unfit()) };
            Ok(page)
        })
    }

    fn index(&self, request: IndexRequest) -> BoxFuture<'_, Result<IndexAnswer, StoreError>> {
        Box::pin(self.0.indexes.ask(indexes::encode_request(request)))
    }

    fn shortcuts(&self) -> Option<&dyn Shortcuts> {
        Some(self)
    }
}

impl Shortcuts for StateClient {
    fn start(&self, start: Start) -> BoxFuture<'_, Result<Started, StoreError>> {
        Box::pin(async move {
            let batcher = match start.access {
                _ if self.0.link.lacks_start() => return Ok(Started::default()),
                Access::Load(..) => &self.0.loading_starts,
                Access::Open(_) => &self.0.opening_starts,
                Access::OpenWhenLeased { .. } => &self.0.early_starts,
            };
            batcher.ask(start).await
        })
    }

    fn own_inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        known: Version,
        from: MessageId,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>> {
        Box::pin(self.messages(Query::Inbox { grain: grain.clone(), from, limit, known: Some(known) }))
    }
}

impl MoveSource for StateClient {
    fn seal<'a>(
        &'a self,
        target: &'a str,
        only_if_empty: bool,
    ) -> BoxFuture<'a, Result<Option<String>, StoreError>> {
        Box::pin(async move { self.0.seals.ask((target.to_owned(), only_if_empty)).await })
    }

    fn type_ids(&self) -> BoxFuture<'_, Result<Vec<u64>, StoreError>> {
        Box::pin(async move {
            let Found::TypeIds(ids) = self.0.queries.ask(Query::TypeIds).await? else { return Err(unfit()) };
            Ok(ids)
        })
    }

    fn floors<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Floors, StoreError>> {
        Box::pin(async move {
            let Found::Floors(floors) = self.0.queries.ask(Query::Floors(ty.clone())).await? else {
                return Err(unfit());
            };
            Ok(floors)
        })
    }
}
