//! What the directory asks of the metadata store. Implemented over gRPC by the server's adapter, in
//! memory by the tests.

use futures::stream::BoxStream;
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, Revision, SessionId, ShardId,
    lease::{Acquired, Holder, MetaError},
    model::{Keepalive, KeepaliveAnswer, OpenSession, OpenedSession, Watched},
};

/// An owner's answer to the revoke of a shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardAck {
    /// The grain type that the shard belongs to.
    pub ty: GrainType,
    /// The shard that was asked back.
    pub shard: ShardId,
    /// Who gives it up.
    pub session: SessionId,
    /// The grant that is given up (R8).
    pub grant: Grant,
    /// False: "refused", turns did not end within the revoke bound; the leader leaves the shard here.
    pub given_up: bool,
}

/// The metadata store, as the directory sees it. All methods may be repeated after `Unavailable`.
///
/// Cancel safety: a dropped future leaves the outcome unknown; repeating is safe.
pub trait Meta: Send + Sync + 'static {
    /// Asks for a grain's lease. Adapters batch these.
    fn acquire<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
    ) -> BoxFuture<'a, Result<Acquired, MetaError>>;
    /// As `acquire`; a grant that came by a move also names the one that it replaced (R23).
    fn acquire_moved<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
    ) -> BoxFuture<'a, Result<(Acquired, Option<Grant>), MetaError>> {
        Box::pin(async move { Ok((self.acquire(grain, session).await?, None)) })
    }
    /// The activations that each session has reported with its last renewal.
    fn loads(&self) -> BoxFuture<'_, Result<Vec<(SessionId, u64)>, MetaError>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }
    /// Gives a lease back. The caller has marked the grant as given up before (R1).
    fn release<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
        grant: Grant,
    ) -> BoxFuture<'a, Result<(), MetaError>>;
    /// Moves a lease: gives `grant` up and grants the grain to `to` in one entry (R23).
    fn move_to<'a>(
        &'a self,
        grain: &'a GrainId,
        session: SessionId,
        grant: Grant,
        to: SessionId,
    ) -> BoxFuture<'a, Result<Option<Holder>, MetaError>>;
    /// Who holds the grain, by a read-index read.
    fn lookup<'a>(&'a self, grain: &'a GrainId) -> BoxFuture<'a, Result<Option<Holder>, MetaError>>;
    /// Answers a revoke.
    fn ack_shard(&self, ack: ShardAck) -> BoxFuture<'_, Result<(), MetaError>>;
    /// Says that the session is leaving: it is chosen for nothing new, its shards are handed over.
    fn drain(&self, session: SessionId) -> BoxFuture<'_, Result<(), MetaError>>;
    /// Takes a drain back: the session may be chosen again.
    fn undrain(&self, session: SessionId) -> BoxFuture<'_, Result<(), MetaError>>;
    /// Ends the caller's own session, after its last turn has ended and its fence is set (R18).
    fn close(&self, session: SessionId) -> BoxFuture<'_, Result<(), MetaError>>;
    /// Events after `from` (or a resync first). Ends when the connection does; the caller reconnects
    /// with the revision it has.
    fn watch(
        &self,
        from: Revision,
    ) -> BoxFuture<'_, Result<BoxStream<'static, Result<Watched, MetaError>>, MetaError>>;
}

/// The keeper's own, separate connection to the metadata members: nothing else may delay it (R5, R21).
pub trait KeeperLink: Send + Sync + 'static {
    /// How many members can be addressed.
    fn members(&self) -> usize;
    /// Opens a session through whichever member leads.
    fn open(&self, open: OpenSession) -> BoxFuture<'_, Result<OpenedSession, MetaError>>;
    /// Sends a keepalive to one member (by position); it is passed on to the leader that member knows.
    fn keepalive(
        &self,
        member: usize,
        keepalive: Keepalive,
    ) -> BoxFuture<'_, Result<KeepaliveAnswer, MetaError>>;
}
