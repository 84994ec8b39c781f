//! Sends Raft messages over tonic: one bidirectional call per append stream, and chunked snapshots. Every message names
//! its cluster, group and receiver. `inbound` is the receiving end.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, StreamExt, channel::mpsc, stream};
use millet_core::wait::Backoff;
use millet_proto::wire::{RaftMessage, SnapshotChunk, Whereabouts, raft_client::RaftClient};
use openraft::{
    AnyError, BasicNode, OptionalSend,
    base::{BoxFuture, BoxStream},
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable},
    network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2},
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
        VoteRequest, VoteResponse,
    },
};
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::{Code, Status, metadata::MetadataValue, transport::Channel};

use super::{
    admitted::AdmittedStarts,
    chunks::{self, SILENCE},
    codec,
    commit_notices::coalesced,
    machine::OurSnapshot,
    snapshots::{SnapshotData, SnapshotReader, Snapshots, Transfer},
    types::{Cfg, Vote},
};
use crate::{
    AddressBook, Dial,
    log::GroupId,
    raft::connection::{Connection, now},
};

/// The lowest assumed rate at which a receiver fills sled from a snapshot file, in bytes per second.
const SLOWEST: u64 = 4 << 20;
/// A follower that has not answered an append for so long is taken for gone; the stream starts anew.
const APPEND_ANSWER: Duration = Duration::from_secs(2);
/// Messages of a stream may be this long: a batch of entries, the longest of which is one state value.
pub(crate) const MESSAGE_BYTES: usize = 16 * 1024 * 1024;

/// On a refusal: the sender, by id, has left the cluster for good.
pub(crate) const LEFT_HEADER: &str = "millet-left";
/// On a refusal: the request reached the wrong member or cluster.
const OTHER_HEADER: &str = "millet-other";

/// Refuses a request that is meant for another member or cluster.
pub(crate) fn wrong_receiver(text: String) -> Status {
    let mut status = Status::failed_precondition(text);
    status.metadata_mut().insert(OTHER_HEADER, MetadataValue::from_static("1"));
    status
}

/// Whether the wrong member or cluster answered: the address is at fault, not the request.
pub(crate) fn is_wrong_receiver(status: &Status) -> bool {
    status.metadata().contains_key(OTHER_HEADER)
}

/// Set when another member says that this one has left.
pub(crate) type Left = Arc<watch::Sender<bool>>;

/// The sender: the part of the envelope that never changes.
#[derive(Clone)]
pub(crate) struct Origin {
    pub(crate) cluster: Arc<str>,
    pub(crate) member: u64,
    pub(crate) group: GroupId,
    pub(crate) admitted: Arc<AdmittedStarts>,
}

impl Origin {
    pub(crate) fn message(&self, to: u64, payload: Bytes) -> RaftMessage {
        RaftMessage {
            cluster: self.cluster.to_string(),
            from: self.member,
            to,
            group: self.group.0,
            payload,
            start: Some(self.admitted.own().into()),
            to_start: self.admitted.of(to).map(Into::into),
            places: Vec::new(),
        }
    }
}

/// Makes the connections of one group.
pub(crate) struct Factory {
    pub(crate) origin: Origin,
    pub(crate) dial: Dial,
    pub(crate) left: Left,
    pub(crate) snapshots: Arc<Snapshots>,
}

impl RaftNetworkFactory<Cfg> for Factory {
    type Network = MemberConnection;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> MemberConnection {
        MemberConnection {
            origin: self.origin.clone(),
            to: target,
            addr: node.addr.clone(),
            dial: self.dial.clone(),
            connection: Connection::new(node.addr.as_str().into()),
            refused: 0,
            snapshots: Arc::clone(&self.snapshots),
            left: Arc::clone(&self.left),
            told: Arc::default(),
            kept: Mutex::default(),
        }
    }
}

/// The connection to one member.
pub(crate) struct MemberConnection {
    origin: Origin,
    to: u64,
    /// The address in the group's membership, which may be outdated.
    addr: String,
    dial: Dial,
    /// To the address that was dialled last.
    connection: Connection,
    /// Append streams in a row that could not be opened.
    refused: u32,
    snapshots: Arc<Snapshots>,
    left: Left,
    /// The address book's version last sent to the member. 0: nothing was sent, or it may have been lost.
    told: Arc<AtomicU64>,
    /// Never locked: openraft requires this type to be `Sync`.
    kept: Mutex<Option<IdleStream>>,
}

/// An append stream on which every request has been answered.
struct IdleStream {
    requests: mpsc::Sender<AppendEntriesRequest<Cfg>>,
    answers: BoxStream<'static, Answer>,
}

/// The pauses before an append stream is opened again.
const REOPEN_BACKOFF: Backoff = Backoff::from_millis(10, 200);

type Rpc<T> = Result<T, RPCError<Cfg>>;
type Answer = Rpc<AppendResult<Cfg>>;

fn failed(status: &Status) -> RPCError<Cfg> {
    match status.code() {
        // openraft backs off before it tries an unreachable member again.
        Code::Unavailable | Code::FailedPrecondition | Code::Unimplemented => {
            RPCError::Unreachable(Unreachable::new(status))
        }
        _ => RPCError::Network(NetworkError::new(status)),
    }
}

/// Acts on refusals which say that this member was removed, or that the wrong process answered.
#[derive(Clone)]
struct RefusalHandler {
    left: Left,
    own: u64,
    book: AddressBook,
    /// The dialled address.
    addr: String,
}

impl RefusalHandler {
    fn heard(&self, status: &Status) -> RPCError<Cfg> {
        let who = status.metadata().get(LEFT_HEADER).and_then(|who| who.to_str().ok());
        if who.and_then(|who| who.parse().ok()) == Some(self.own) {
            self.left.send_replace(true);
        } else if is_wrong_receiver(status) {
            self.book.wrong(&self.addr);
        }
        failed(status)
    }
}

fn broken(error: &std::io::Error) -> RPCError<Cfg> {
    RPCError::Network(NetworkError::new(error))
}

impl MemberConnection {
    /// The client for the member's current address.
    fn client(&mut self) -> RaftClient<Channel> {
        let addr = self.dial.book().member(self.to).unwrap_or_else(|| self.addr.clone());
        if *self.connection.addr != *addr {
            (self.connection, *self.kept.get_mut()) = (Connection::new(addr.into()), None);
        }
        RaftClient::new(self.connection.channel(&self.dial))
            .max_decoding_message_size(MESSAGE_BYTES)
            .max_encoding_message_size(MESSAGE_BYTES)
    }

    fn refusal_handler(&self) -> RefusalHandler {
        let addr = self.connection.addr.to_string();
        let (left, own, book) = (Arc::clone(&self.left), self.origin.member, self.dial.book().clone());
        RefusalHandler { left, own, book, addr }
    }

    fn late(&self, action: RPCTypes, timeout: Duration) -> RPCError<Cfg> {
        RPCError::Timeout(Timeout { action, id: self.origin.member, target: self.to, timeout })
    }

    /// Backs off after a stream failed to open. openraft's own backoff is inside the request stream, which is never
    /// polled in that case. Without this pause, a leader tries a dead member some 50,000 times a second.
    async fn pause(&mut self) {
        let pause = REOPEN_BACKOFF.after(self.refused);
        self.refused = self.refused.saturating_add(1);
        tokio::time::sleep(pause).await;
    }

    /// Sends a single request, such as a heartbeat, on a reused stream. A new stream would cost headers and trailers.
    async fn alone(&mut self, request: AppendEntriesRequest<Cfg>, option: RPCOption) -> Rpc<Option<Answer>> {
        // Forgets the stream if the member has moved.
        self.client();
        // Take the stream out, so that a cancelled call's answer is not mistaken for the next call's.
        if let Some(mut kept) = self.kept.get_mut().take()
            && kept.requests.try_send(request.clone()).is_ok()
            && let answer @ Some(Ok(_)) = self.answer(kept).await
        {
            return Ok(answer);
        }
        let (mut requests, input) = mpsc::channel(1);
        requests.try_send(request).expect("a new channel has room");
        let answers = self.open(input, option).await?;
        Ok(self.answer(IdleStream { requests, answers }).await)
    }

    /// Reads one answer. Keeps the stream only if the request was accepted, because a rejection ends it.
    async fn answer(&mut self, mut kept: IdleStream) -> Option<Answer> {
        let answer = kept.answers.next().await;
        *self.kept.get_mut() = matches!(answer, Some(Ok(Ok(_)))).then_some(kept);
        answer
    }

    /// Opens an append stream.
    async fn open(
        &mut self,
        input: impl Stream<Item = AppendEntriesRequest<Cfg>> + Send + 'static,
        option: RPCOption,
    ) -> Rpc<BoxStream<'static, Answer>> {
        let (origin, to, waiting) = (self.origin.clone(), self.to, Arc::new(AtomicU64::new(0)));
        let sent = Arc::clone(&waiting);
        let (book, told) = (self.dial.book().clone(), Arc::clone(&self.told));
        let requests = input.map(move |rpc| {
            sent.fetch_add(1, Ordering::Relaxed);
            // An empty payload is refused by the receiver; encoding to memory does not fail.
            let message = origin.message(to, codec::put(&rpc).unwrap_or_default());
            RaftMessage { places: news(&book, &told), ..message }
        });
        let setup = option.hard_ttl().max(Duration::from_millis(500));
        let (mut client, sent) = (self.client(), now());
        let call = tokio::time::timeout(setup, client.append(requests)).await;
        match call {
            Ok(Ok(_)) => self.connection.answered(sent),
            Ok(Err(_)) => {}
            Err(_) => _ = self.connection.replace_if_silent(sent, &self.dial),
        }
        let refusal_handler = self.refusal_handler();
        let opened = match call {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(refusal_handler.heard(&status)),
            Err(_) => Err(self.late(RPCTypes::AppendEntries, setup)),
        };
        if opened.is_err() {
            self.told.store(0, Ordering::Relaxed);
            self.pause().await;
        } else {
            self.refused = 0;
        }
        let answers = opened?;
        let late = self.late(RPCTypes::AppendEntries, APPEND_ANSWER);
        let told = Arc::clone(&self.told);
        let out =
            stream::unfold(Some((answers, waiting, late, refusal_handler, told)), move |state| async move {
                let (mut answers, waiting, late, refusal_handler, told) = state?;
                let answer = loop {
                    match tokio::time::timeout(APPEND_ANSWER, answers.next()).await {
                        Ok(answer) => break answer?,
                        // No request is pending, so silence is normal.
                        Err(_) if waiting.load(Ordering::Relaxed) == 0 => {}
                        Err(_) => {
                            told.store(0, Ordering::Relaxed);
                            return Some((Err(late), None));
                        }
                    }
                };
                waiting.fetch_sub(1, Ordering::Relaxed);
                let result = match answer {
                    Ok(message) => codec::append_answer(&message.payload).map_err(|e| broken(&e)),
                    Err(status) => Err(refusal_handler.heard(&status)),
                };
                if result.is_err() {
                    told.store(0, Ordering::Relaxed);
                }
                let go_on = matches!(&result, Ok(Ok(_)));
                Some((result, go_on.then_some((answers, waiting, late, refusal_handler, told))))
            });
        Ok(out.boxed())
    }

    async fn ask_vote(
        &mut self,
        pre: bool,
        rpc: VoteRequest<Cfg>,
        option: RPCOption,
    ) -> Rpc<VoteResponse<Cfg>> {
        let payload = codec::put(&(pre, rpc)).map_err(|e| broken(&e))?;
        let message = self.origin.message(self.to, payload);
        let answer = tokio::time::timeout(option.hard_ttl(), self.client().vote(message)).await;
        let answer = answer
            .map_err(|_| self.late(RPCTypes::Vote, option.hard_ttl()))?
            .map_err(|s| self.refusal_handler().heard(&s))?;
        codec::read(&answer.into_inner().payload).map_err(|e| broken(&e))
    }

    /// The chunks of a snapshot: a header, then pieces read as the stream asks for them.
    fn chunks(
        &self,
        header: Bytes,
        data: SnapshotData,
        transfer: &Arc<Transfer>,
    ) -> impl Stream<Item = SnapshotChunk> + Send + use<> {
        let header = Some(self.origin.message(self.to, header));
        let file = if let SnapshotData::File(file) = data { Some(file) } else { None };
        let is_checkpoint = file.is_none();
        let open =
            move |snapshots: &Snapshots| file.as_ref().map_or_else(|| snapshots.pin(), SnapshotReader::of);
        let rest = chunks::send(Arc::clone(&self.snapshots), transfer, open);
        stream::iter([SnapshotChunk { header, is_checkpoint, ..SnapshotChunk::default() }]).chain(rest)
    }
}

/// The address book's entries that the member has not been sent yet.
fn news(book: &AddressBook, told: &AtomicU64) -> Vec<Whereabouts> {
    let version = book.version();
    match told.swap(version, Ordering::Relaxed) {
        before if before == version => Vec::new(),
        before => book.since(before),
    }
}

/// Ends when the receiver has taken no chunk for longer than it could need to install all that it has.
async fn stalled(transfer: &Transfer) {
    loop {
        let sent = transfer.sent_bytes.load(Ordering::Relaxed);
        tokio::time::sleep(SILENCE + Duration::from_secs(sent / SLOWEST)).await;
        if transfer.sent_bytes.load(Ordering::Relaxed) == sent {
            return;
        }
    }
}

impl RaftNetworkV2<Cfg> for MemberConnection {
    type SnapshotData = SnapshotData;

    async fn append_entries(&mut self, rpc: AppendEntriesRequest<Cfg>, option: RPCOption) -> Answer {
        let mut answers = self.stream_append(stream::iter([rpc]), option).await?;
        match answers.next().await {
            Some(answer) => answer,
            None => {
                Err(RPCError::Network(NetworkError::from_string("the append stream ended without an answer")))
            }
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Answer>>>
    where
        S: Stream<Item = AppendEntriesRequest<Cfg>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            if input.size_hint() == (1, Some(1))
                && let Some(request) = input.next().await
            {
                return Ok(stream::iter(self.alone(request, option).await?).boxed());
            }
            self.open(coalesced(input), option).await
        })
    }

    async fn vote(&mut self, rpc: VoteRequest<Cfg>, option: RPCOption) -> Rpc<VoteResponse<Cfg>> {
        self.ask_vote(false, rpc, option).await
    }

    async fn pre_vote(&mut self, rpc: VoteRequest<Cfg>, option: RPCOption) -> Rpc<VoteResponse<Cfg>> {
        self.ask_vote(true, rpc, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: OurSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Cfg>, StreamingError<Cfg>> {
        let unreachable = |e: AnyError| StreamingError::Unreachable(Unreachable::new(&e));
        let header = codec::put(&(vote, snapshot.meta)).map_err(|e| unreachable(AnyError::new(&e)))?;
        let transfer = self.snapshots.lend(self.to);
        let (chunks, mut client) = (self.chunks(header, snapshot.snapshot, &transfer), self.client());
        let answer = tokio::select! {
            closed = cancel => return Err(closed.into()),
            () = stalled(&transfer) => return Err(unreachable(AnyError::error("the snapshot is not being taken"))),
            answer = client.snapshot(chunks) => answer,
        };
        let answer = answer.map_err(|s| unreachable(AnyError::new(&s)))?;
        codec::read(&answer.into_inner().payload).map_err(|e| unreachable(AnyError::new(&e)))
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Cfg>,
        option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<Cfg>> {
        let payload = codec::put(&req).map_err(|e| broken(&e))?;
        let message = self.origin.message(self.to, payload);
        let answer = tokio::time::timeout(option.hard_ttl(), self.client().transfer_leader(message)).await;
        let answer = answer
            .map_err(|_| self.late(RPCTypes::TransferLeader, option.hard_ttl()))?
            .map_err(|s| failed(&s))?;
        codec::read(&answer.into_inner().payload).map_err(|e| broken(&e))
    }
}
