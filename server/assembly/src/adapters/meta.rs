//! The directory's [`Meta`], the grains' [`StateStore`] and the keeper's [`KeeperLink`] over the members'
//! clients.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::stream::BoxStream;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, Revision, SessionId, ShardId,
    model::{Keepalive, KeepaliveAnswer, OpenSession, OpenedSession, Watched},
    store::{
        Commit, Floors, Incoming, MessageId, MoveSource, Page, RowPage, RowRange, Scan, Scanned, StateStore,
        StoreError, Stored, Token, Version, Write,
        index::{IndexAnswer, IndexRequest},
        start::Shortcuts,
    },
};
use millet_directory::{Acquired, Holder, KeeperLink, Meta, MetaError, ShardAck};
use millet_raft_meta::client::{ClientOptions, KeeperClient, MetaClient, OwnMember, StateClient};

/// The clients of a cluster whose id a fresh node learns only when the cluster is made. Until then
/// everything is `Unavailable`.
#[derive(Default)]
pub struct Clients(OnceLock<(MetaClient, StateClient)>);

impl Clients {
    /// The cluster is known. The first call counts.
    pub fn join(&self, options: &ClientOptions) {
        self.join_beside(options, None);
    }

    /// The same, for a node that may be a member.
    pub(crate) fn join_beside(&self, options: &ClientOptions, own: Option<Arc<OwnMember>>) {
        self.0.get_or_init(|| (MetaClient::beside(options, own.clone()), StateClient::beside(options, own)));
    }

    /// How long the requests to each of the two groups have taken.
    pub fn latencies(&self) -> impl Iterator<Item = (&'static str, millet_core::Distribution)> {
        self.0
            .get()
            .into_iter()
            .flat_map(|(meta, state)| [("meta", meta.latency()), ("state", state.latency())])
    }

    pub(crate) fn meta(&self) -> Result<&MetaClient, MetaError> {
        let unknown = || MetaError::Unavailable(NO_CLUSTER.to_owned());
        self.0.get().map(|(meta, _)| meta).ok_or_else(unknown)
    }

    fn state(&self) -> Result<&StateClient, StoreError> {
        let unknown = || StoreError::Unavailable(NO_CLUSTER.to_owned());
        self.0.get().map(|(_, state)| state).ok_or_else(unknown)
    }
}

const NO_CLUSTER: &str = "this node belongs to no cluster yet; run `millet init` once";

/// [`Meta`] over the members.
pub struct ClusterMeta(pub Arc<Clients>);

/// [`StateStore`] over the members.
pub struct ClusterStore(pub Arc<Clients>);

/// [`KeeperLink`] over the members.
pub struct ClusterKeeper(pub KeeperClient);

impl Meta for ClusterMeta {
    fn acquire<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
    ) -> BoxFuture<'a, Result<Acquired, MetaError>> {
        Box::pin(async move { self.0.meta()?.acquire(grain, session).await })
    }

    fn acquire_moved<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(Acquired, Option<Grant>), MetaError>> {
        Box::pin(async move { self.0.meta()?.acquire_moved(grain, session).await })
    }

    fn loads(&self) -> BoxFuture<'_, Result<Vec<(SessionId, u64)>, MetaError>> {
        Box::pin(async move { self.0.meta()?.loads().await })
    }

    fn release<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
        grant: Grant,
    ) -> BoxFuture<'a, Result<(), MetaError>> {
        Box::pin(async move { self.0.meta()?.release(grain, session, grant).await })
    }

    fn move_to<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
        grant: Grant,
        to: SessionId,
    ) -> BoxFuture<'a, Result<Option<Holder>, MetaError>> {
        Box::pin(async move { self.0.meta()?.move_to(grain, session, grant, to).await })
    }

    fn lookup<'a>(&'a self, grain: &'a GrainId) -> BoxFuture<'a, Result<Option<Holder>, MetaError>> {
        Box::pin(async move { self.0.meta()?.lookup(grain).await })
    }

    fn ack_shard(&self, ack: ShardAck) -> BoxFuture<'_, Result<(), MetaError>> {
        Box::pin(async move {
            let ShardAck { ty, shard, session, grant, given_up } = ack;
            self.0.meta()?.ack_shard(&ty, shard, session, grant, given_up).await
        })
    }

    fn drain(&self, session: SessionId) -> BoxFuture<'_, Result<(), MetaError>> {
        Box::pin(async move { self.0.meta()?.drain(session).await })
    }

    fn undrain(&self, session: SessionId) -> BoxFuture<'_, Result<(), MetaError>> {
        Box::pin(async move { self.0.meta()?.undrain(session).await })
    }

    fn close(&self, session: SessionId) -> BoxFuture<'_, Result<(), MetaError>> {
        Box::pin(async move { self.0.meta()?.close(session).await })
    }

    fn watch(
        &self,
        from: Revision,
    ) -> BoxFuture<'_, Result<BoxStream<'static, Result<Watched, MetaError>>, MetaError>> {
        Box::pin(async move { self.0.meta()?.watch(from).await })
    }
}

impl StateStore for ClusterStore {
    fn open<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move { self.0.state()?.open(grain, slot, token).await })
    }

    fn open_shard<'a>(
        &'a self,
        ty: &'a GrainType,
        shard: ShardId,
        grant: Grant,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move { self.0.state()?.open_shard(ty, shard, grant, session).await })
    }

    fn load<'a>(
        &'a self,
        grain: &'a GrainId,
        slot: &'a str,
        shard: ShardId,
        token: Token,
    ) -> BoxFuture<'a, Result<Stored, StoreError>> {
        Box::pin(async move { self.0.state()?.load(grain, slot, shard, token).await })
    }

    fn save<'a>(&'a self, write: Write<'a>, value: Bytes) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.0.state()?.save(write, value).await })
    }

    fn save_listed<'a>(
        &'a self,
        write: Write<'a>,
        value: Bytes,
        entries: millet_core::store::listing::Brought,
    ) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.0.state()?.save_listed(write, value, entries).await })
    }

    fn clear<'a>(&'a self, write: Write<'a>) -> BoxFuture<'a, Result<Version, StoreError>> {
        Box::pin(async move { self.0.state()?.clear(write).await })
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move { self.0.state()?.commit(commit).await })
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn rows(&self, range: RowRange) -> BoxFuture<'_, Result<RowPage, StoreError>> {
        Box::pin(async move { self.0.state()?.rows(range).await })
    }

    fn inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        from: MessageId,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<Incoming>, StoreError>> {
        Box::pin(async move { self.0.state()?.inbox(grain, from, limit).await })
    }

    fn due<'a>(
        &'a self,
        now_ms: u64,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(async move { self.0.state()?.due(now_ms, after, limit).await })
    }

    fn parked<'a>(
        &'a self,
        after: Option<&'a GrainId>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page<GrainId>, StoreError>> {
        Box::pin(async move { self.0.state()?.parked(after, limit).await })
    }

    fn slots<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Vec<String>, StoreError>> {
        Box::pin(async move { self.0.state()?.slots(ty).await })
    }

    fn scan(&self, scan: Scan) -> BoxFuture<'_, Result<Page<Scanned>, StoreError>> {
        Box::pin(async move { self.0.state()?.scan(scan).await })
    }

    fn index(&self, request: IndexRequest) -> BoxFuture<'_, Result<IndexAnswer, StoreError>> {
        Box::pin(async move { self.0.state()?.index(request).await })
    }

    fn shortcuts(&self) -> Option<&dyn Shortcuts> {
        self.0.state().ok()?.shortcuts()
    }
}

impl MoveSource for ClusterStore {
    fn seal<'a>(
        &'a self,
        target: &'a str,
        only_if_empty: bool,
    ) -> BoxFuture<'a, Result<Option<String>, StoreError>> {
        Box::pin(async move { self.0.state()?.seal(target, only_if_empty).await })
    }

    fn type_ids(&self) -> BoxFuture<'_, Result<Vec<u64>, StoreError>> {
        Box::pin(async move { self.0.state()?.type_ids().await })
    }

    fn floors<'a>(&'a self, ty: &'a GrainType) -> BoxFuture<'a, Result<Floors, StoreError>> {
        Box::pin(async move { self.0.state()?.floors(ty).await })
    }
}

impl KeeperLink for ClusterKeeper {
    fn members(&self) -> usize {
        self.0.members()
    }

    fn open(&self, open: OpenSession) -> BoxFuture<'_, Result<OpenedSession, MetaError>> {
        Box::pin(self.0.open(open))
    }

    fn keepalive(
        &self,
        member: usize,
        keepalive: Keepalive,
    ) -> BoxFuture<'_, Result<KeepaliveAnswer, MetaError>> {
        Box::pin(self.0.keepalive(member, keepalive))
    }
}
