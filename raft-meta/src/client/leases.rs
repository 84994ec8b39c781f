//! The metadata store as a node's directory uses it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, stream, stream::BoxStream};
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, Revision, SessionId, ShardId,
    lease::{Acquired, Holder, Op, OpResult},
    model::Watched,
};
use millet_proto::{wire, wire::meta_client::MetaClient as Wire};

use super::{
    ClientOptions, MetaError,
    batch::{Batcher, Request},
    channels::{ATTEMPT, Channels, Failure},
    own::{OwnMember, call},
};
use crate::{AddressBook, headers::BEHIND_HEADER, raft::connection::now, status::ClusterStatus};

/// A watch that is silent for this long has lost its member. Members send progress every second.
const WATCH_SILENCE: Duration = Duration::from_secs(3);
/// A watch message: a resync of 65,536 shards and a thousand nodes is below this.
const WATCH_BYTES: usize = 64 * 1024 * 1024;
/// Once a lagging member has accepted a watch, each other member gets this long to accept it instead.
const FOR_BETTER: Duration = Duration::from_millis(100);

/// A stream of changes; see [`MetaClient::watch`].
pub type Watch = BoxStream<'static, Result<Watched, MetaError>>;

/// The metadata store. Cheap to clone; its tasks end with the last clone.
///
/// Every operation is repeated until it is answered, for at most ten seconds. Cancel safety: a dropped
/// future leaves the outcome unknown; repeating is safe.
#[derive(Clone)]
pub struct MetaClient {
    channels: Arc<Channels>,
    ops: Arc<Batcher<Ops>>,
    lookups: Arc<Batcher<Lookups>>,
    /// Watches begun: each begins at the next member.
    watches: Arc<AtomicUsize>,
}

impl MetaClient {
    /// Starts the client's tasks; connects when first used.
    pub fn new(options: &ClientOptions) -> Self {
        Self::beside(options, None)
    }

    /// As [`new`](Self::new), for a node that may be a member.
    #[doc(hidden)]
    pub fn beside(options: &ClientOptions, own: Option<Arc<OwnMember>>) -> Self {
        let channels =
            Arc::new(Channels::new(&options.cluster, &options.members, options.dial.clone()).beside(own));
        let ops = Arc::new(Batcher::start(Ops(Arc::clone(&channels)), "meta-batch", &options.spawner));
        let lookups =
            Arc::new(Batcher::start(Lookups(Arc::clone(&channels)), "meta-lookup", &options.spawner));
        Self { channels, ops, lookups, watches: Arc::default() }
    }

    /// How long this client's requests have taken.
    #[doc(hidden)]
    pub fn latency(&self) -> millet_core::Distribution {
        self.channels.latency.read()
    }

    async fn done(&self, op: Op) -> Result<(), MetaError> {
        match self.ops.ask(op).await?.accepted()? {
            OpResult::Retry => {
                Err(MetaError::Unavailable("metadata store: busy with this grain, repeat".into()))
            }
            _ => Ok(()),
        }
    }

    /// Asks for a grain's lease.
    pub async fn acquire(&self, grain: &GrainId, session: SessionId) -> Result<Acquired, MetaError> {
        self.ops.ask(Op::Acquire { grain: grain.clone(), session }).await?.acquired()
    }

    /// As [`MetaClient::acquire`], with the grant that a move has replaced (R23).
    pub async fn acquire_moved(
        &self,
        grain: &GrainId,
        session: SessionId,
    ) -> Result<(Acquired, Option<Grant>), MetaError> {
        self.ops.ask(Op::Acquire { grain: grain.clone(), session }).await?.acquired_moved()
    }

    /// The activations that each session has reported with its last renewal, from the first member that answers.
    pub async fn loads(&self) -> Result<Vec<(SessionId, u64)>, MetaError> {
        let mut why = Failure::NotDone("no metadata members are configured".into());
        for member in self.channels.around(self.channels.leader()) {
            let request = wire::LoadsRequest { cluster: self.channels.cluster.to_string() };
            match tokio::time::timeout(ATTEMPT, Wire::new(self.channels.channel(member)?).loads(request))
                .await
            {
                Ok(Ok(answer)) => {
                    return Ok(answer
                        .into_inner()
                        .by_session
                        .into_iter()
                        .map(|(s, n)| (SessionId(s), n))
                        .collect());
                }
                Ok(Err(status)) => why = Failure::of(&status),
                Err(_) => why = Failure::late(),
            }
        }
        Err(why.into())
    }

    /// Gives a lease back; the caller has marked the grant as given up (R1). Done also if it was gone.
    pub async fn release(&self, grain: &GrainId, session: SessionId, grant: Grant) -> Result<(), MetaError> {
        self.done(Op::Release { grain: grain.clone(), session, grant }).await
    }

    /// Releases `grant` and grants the grain to `to`, in one entry (R23). Returns the holder afterwards: `to`, or the
    /// current holder if `grant` was no longer in force, or `None` if it is unknown.
    pub async fn move_to(
        &self,
        grain: &GrainId,
        session: SessionId,
        grant: Grant,
        to: SessionId,
    ) -> Result<Option<Holder>, MetaError> {
        // Match the raw result: `NotAlive` may name either the caller's session or the receiver's.
        match self.ops.ask(Op::Move { grain: grain.clone(), session, grant, to }).await? {
            OpResult::NotAlive(ended) if ended == session => Err(MetaError::SessionNotAlive(ended)),
            OpResult::Refused(why) => Err(MetaError::Refused(why)),
            OpResult::Held(held) => Ok(Some(held)),
            // The grant names no node: the lookup does.
            OpResult::Granted { .. } => self.lookup(grain).await,
            OpResult::Retry => {
                Err(MetaError::Unavailable("metadata store: busy with this grain, repeat".into()))
            }
            OpResult::Done | OpResult::NotAlive(_) => Ok(None),
        }
    }

    /// The grain's holder, by a read-index read.
    pub async fn lookup(&self, grain: &GrainId) -> Result<Option<Holder>, MetaError> {
        self.lookups.ask(grain.clone()).await
    }

    /// Answers a revoke of a shard (R8).
    pub async fn ack_shard(
        &self,
        ty: &GrainType,
        shard: ShardId,
        session: SessionId,
        grant: Grant,
        given_up: bool,
    ) -> Result<(), MetaError> {
        self.done(Op::AckShard { ty: ty.clone(), shard, session, grant, given_up }).await
    }

    /// Says that the session is leaving.
    pub async fn drain(&self, session: SessionId) -> Result<(), MetaError> {
        self.done(Op::Drain { session }).await
    }

    /// Takes [`MetaClient::drain`] back: the session may be chosen again.
    pub async fn undrain(&self, session: SessionId) -> Result<(), MetaError> {
        self.done(Op::Undrain { session }).await
    }

    /// Ends the caller's own session, after its last turn has ended and its fence is set (R18).
    pub async fn close(&self, session: SessionId) -> Result<(), MetaError> {
        self.done(Op::Close { session, died: false }).await
    }

    /// Ends the session of a process that is proven dead (R18). Its node counts as one that died (R27).
    pub async fn close_dead(&self, session: SessionId) -> Result<(), MetaError> {
        self.done(Op::Close { session, died: true }).await
    }

    /// Changes after `from` from any one member, or a resync first. Revisions never go back, also over
    /// several calls with the revision held. Ends with an error when the member is lost or falls silent:
    /// call again with the revision held. Every call begins at another member: the last one may answer and
    /// yet be cut off from the others.
    ///
    /// Cancel safety: dropping the future or the stream ends the watch.
    pub async fn watch(&self, from: Revision) -> Result<Watch, MetaError> {
        let mut why = Failure::NotDone("no metadata members are configured".into());
        let begun = self.watches.fetch_add(1, Ordering::Relaxed);
        let mut behind = None;
        let begin =
            |answer: tonic::Response<_>| rising(answer.into_inner(), from, self.channels.dial.book().clone());
        // Not the leader first: watches are served by all.
        for member in self.channels.around(self.channels.leader().wrapping_add(1).wrapping_add(begun)) {
            let mut client = Wire::new(self.channels.channel(member)?).max_decoding_message_size(WATCH_BYTES);
            let request = wire::WatchRequest { cluster: self.channels.cluster.to_string(), from: from.0 };
            let (limit, sent) = (if behind.is_some() { FOR_BETTER } else { ATTEMPT }, now());
            match tokio::time::timeout(limit, client.watch(request)).await {
                // Prefer another member: shards handed to this node would wait until this one has caught up.
                Ok(Ok(answer)) if answer.metadata().contains_key(BEHIND_HEADER) => {
                    behind = behind.or(Some(answer))
                }
                Ok(Ok(answer)) => return Ok(begin(answer)),
                Ok(Err(status)) => why = Failure::of(&status),
                Err(_) => {
                    why = Failure::late();
                    self.channels.replace_silent(sent);
                }
            }
        }
        behind.map(begin).ok_or_else(|| why.into())
    }

    /// The cluster's status, from the first member that answers.
    pub async fn status(&self) -> Result<ClusterStatus, MetaError> {
        let mut why = Failure::NotDone("no metadata members are configured".into());
        for member in self.channels.around(self.channels.leader()) {
            match status_of(&self.channels, member).await {
                Ok(status) => return Ok(status),
                Err(f) => why = f,
            }
        }
        Err(why.into())
    }

    /// The cluster's status, from one member, by position.
    pub async fn status_of(&self, member: usize) -> Result<ClusterStatus, MetaError> {
        Ok(status_of(&self.channels, member).await?)
    }
}

async fn status_of(channels: &Channels, member: usize) -> Result<ClusterStatus, Failure> {
    let request = wire::MetaStatusRequest { cluster: channels.cluster.to_string() };
    let mut client = Wire::new(channels.channel(member)?);
    let answer = tokio::time::timeout(ATTEMPT, client.status(request)).await.map_err(|_| Failure::late())?;
    let s = answer.map_err(|status| Failure::of(&status))?.into_inner();
    channels.dial.book().heard(&s.places);
    channels.dial.book().members_are(s.members.iter().map(|m| (m.id, m.addr.clone())));
    Ok(ClusterStatus { cluster: s.cluster, member: s.member, groups: s.groups, members: s.members })
}

/// Filters a watch so that its revision never falls, and records reported addresses. Ends at an error or silence.
fn rising(answers: tonic::Streaming<wire::WatchResponse>, from: Revision, book: AddressBook) -> Watch {
    let next = |state: Option<(tonic::Streaming<wire::WatchResponse>, Revision, AddressBook)>| async move {
        let (mut answers, mut at, book) = state?;
        let failed = |f: Failure| Some((Err(f.into()), None));
        loop {
            let Ok(answer) = tokio::time::timeout(WATCH_SILENCE, answers.next()).await else {
                return failed(Failure::NotDone(format!(
                    "the watch was silent for {} s",
                    WATCH_SILENCE.as_secs()
                )));
            };
            let watched = match answer? {
                Ok(message) => {
                    // Record addresses before the watcher learns of the sessions that use them.
                    book.heard(&message.places);
                    book.members_are(message.members.iter().map(|m| (m.id, m.addr.clone())));
                    Watched::try_from(message)
                }
                Err(status) => return failed(Failure::of(&status)),
            };
            let (revision, equal_passes) = match &watched {
                Ok(Watched::Event(e)) => (e.revision, false),
                Ok(Watched::Resync(v)) => (v.revision, true),
                Ok(Watched::Progress(r)) => (*r, true),
                Err(e) => return failed(Failure::unreadable(e)),
            };
            if revision > at || (equal_passes && revision == at) {
                at = revision;
                let watched = watched.map_err(|e| Failure::unreadable(e).into());
                return Some((watched, Some((answers, at, book))));
            }
        }
    };
    stream::unfold(Some((answers, from, book)), next).boxed()
}

/// Operations that are sent together through `Meta.Batch`.
struct Ops(Arc<Channels>);

impl Request for Ops {
    type Op = Op;
    type Answer = Result<OpResult, MetaError>;

    fn weight(_: &Op) -> usize {
        0
    }

    fn attempt(&self, ops: Vec<Op>, limit: Duration) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(async move {
            let ops = ops.into_iter().map(Into::into).collect();
            let request =
                wire::MetaBatchRequest { cluster: self.0.cluster.to_string(), ops, forwarded: false };
            let answer = self.0.ask(limit, async |way| call!(way, Wire::new, meta.batch(request))).await?;
            Ok(answer
                .results
                .into_iter()
                .map(|r| OpResult::try_from(r).map_err(|e| Failure::unreadable(e).into()))
                .collect())
        })
    }

    fn given_up(_: &Op, why: Failure) -> Self::Answer {
        Err(why.into())
    }
}

/// Look-ups of holders that are sent together through `Meta.Lookup`.
struct Lookups(Arc<Channels>);

impl Request for Lookups {
    type Op = GrainId;
    type Answer = Result<Option<Holder>, MetaError>;

    fn weight(_: &GrainId) -> usize {
        0
    }

    fn attempt(
        &self,
        grains: Vec<GrainId>,
        limit: Duration,
    ) -> BoxFuture<'_, Result<Vec<Self::Answer>, Failure>> {
        Box::pin(async move {
            let grains = grains.into_iter().map(Into::into).collect();
            let request =
                wire::LookupRequest { cluster: self.0.cluster.to_string(), grains, forwarded: false };
            let answer = self.0.ask(limit, async |way| call!(way, Wire::new, meta.lookup(request))).await?;
            let held = |r: wire::LookupResult| {
                r.held.map(Holder::try_from).transpose().map_err(|e| Failure::unreadable(e).into())
            };
            Ok(answer.results.into_iter().map(held).collect())
        })
    }

    fn given_up(_: &GrainId, why: Failure) -> Self::Answer {
        Err(why.into())
    }
}
