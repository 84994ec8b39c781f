//! The state stores of a node as its directory sees them: a shard is opened in every one of them (R25). A store that
//! was left out would take the late writes of the shard's last owner. A node waits only for the built-in store: it
//! wraps the others in `LazyFloors`.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Commit, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, StateStore, StoreError, Stored,
        Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
    },
};

/// The methods of `StateStore` that need no floor, each handed to the store in this field.
macro_rules! forward_reads {
    ($field:ident) => {
        fn has_tables(&self) -> bool {
            self.$field.has_tables()
        }
        fn basis(&self, write: Write<'_>) -> u64 {
            self.$field.basis(write)
        }
        /// They would bypass the floors.
        fn shortcuts(&self) -> Option<&dyn millet_core::store::start::Shortcuts> {
            None
        }
        forward_reads!($field.look<'a>(grain: &'a GrainId, slot: &'a str) -> Stored);
        forward_reads!($field.rows<'a>(range: RowRange) -> RowPage);
        forward_reads!($field.inbox<'a>(grain: &'a GrainId, from: MessageId, limit: usize) -> Page<Incoming>);
        forward_reads!($field.due<'a>(now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
        forward_reads!($field.parked<'a>(after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
        forward_reads!($field.slots<'a>(ty: &'a GrainType) -> Vec<String>);
        forward_reads!($field.scan<'a>(scan: Scan) -> Page<Scanned>);
        forward_reads!($field.index<'a>(request: IndexRequest) -> IndexAnswer);
    };
    ($field:ident.$method:ident<$a:lifetime>($($name:ident: $ty:ty),*) -> $answer:ty) => {
        fn $method<$a>(&$a self, $($name: $ty),*) -> BoxFuture<$a, Result<$answer, StoreError>> {
            self.$field.$method($($name),*)
        }
    };
}
pub(super) use forward_reads;

/// All stores of a node; what concerns a single grain goes to the first.
pub struct ShardStores {
    first: Arc<dyn StateStore>,
    others: Vec<Arc<dyn StateStore>>,
}

impl ShardStores {
    /// `all` may name `first`, and any store twice.
    pub fn new(first: Arc<dyn StateStore>, all: impl IntoIterator<Item = Arc<dyn StateStore>>) -> Self {
        let mut others: Vec<Arc<dyn StateStore>> = Vec::new();
        for store in all {
            let known =
                others.iter().chain([&first]).any(|s| std::ptr::addr_eq(Arc::as_ptr(s), Arc::as_ptr(&store)));
            if !known {
                others.push(store);
            }
        }
        Self { first, others }
    }
}

#[deny(clippy::missing_trait_methods)]
impl StateStore for ShardStores {
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        self.first.open(grain, slot, token)
    }

    /// In all of them, side by side. Repeating it is harmless, so one error is enough to try all again.
    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        let all =
            self.others.iter().chain([&self.first]).map(move |s| s.open_shard(ty, shard, grant, session));
        let all = futures::future::try_join_all(all.map(|opening| async {
            match opening.await {
                // A sealed store takes no write of any owner. Grains that use it get this error.
                Err(StoreError::Moved(_)) => Ok(()),
                opened => opened,
            }
        }));
        Box::pin(async move { all.await.map(|_| ()) })
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        self.first.load(grain, slot, shard, token)
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        self.first.save(write, value)
    }

    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: millet_core::store::listing::Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        self.first.save_listed(write, value, entries)
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        self.first.clear(write)
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        self.first.commit(commit)
    }

    forward_reads!(first);
}
