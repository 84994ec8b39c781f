//! The `Raft` service: checks the envelope, then hands the payload to the group it is for.

use std::sync::Arc;

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use millet_proto::wire::{self, RaftMessage, SnapshotChunk, raft_server::Raft};
use tonic::{Request, Response, Status, Streaming};

use super::running;
use crate::{
    member::{Running, STATE, Shared},
    raft::{AdmittedStarts, Inbound, LEFT_HEADER, wrong_receiver},
};

/// Serves `Raft` for this member.
pub(super) struct Service(pub(super) Arc<Shared>);

/// The envelope, apart from its payload.
#[derive(Clone, PartialEq, Eq)]
struct Envelope {
    cluster: String,
    from: u64,
    to: u64,
    group: u32,
    start: Option<wire::Start>,
    to_start: Option<wire::Start>,
}

impl Envelope {
    fn split(message: RaftMessage) -> (Self, Bytes) {
        let RaftMessage { cluster, from, to, group, payload, start, to_start, .. } = message;
        (Self { cluster, from, to, group, start, to_start }, payload)
    }

    fn answer(&self, payload: Bytes) -> RaftMessage {
        RaftMessage {
            cluster: self.cluster.clone(),
            from: self.to,
            to: self.from,
            group: self.group,
            payload,
            ..RaftMessage::default()
        }
    }

    /// Whether the sender is its member's admitted start. Older builds name no start, and are accepted.
    fn is_heard(&self, admitted: &AdmittedStarts) -> bool {
        self.start.is_none_or(|start| admitted.accepts(self.from, start.into()))
    }
}

/// The running member, if the message is meant for it and its sender has not left.
fn receiver(shared: &Shared, envelope: &Envelope) -> Result<Arc<Running>, Status> {
    let running: Arc<Running> = running(shared, &envelope.cluster)?;
    if envelope.to != running.member {
        let text = format!(
            "this is member {}, the message is for member {}; its address has moved",
            running.member, envelope.to
        );
        return Err(wrong_receiver(text));
    }
    if running.machine.read().has_left(envelope.from) {
        return Err(has_left(envelope));
    }
    Ok(running)
}

fn checked_inbound(shared: &Shared, envelope: &Envelope) -> Result<Arc<dyn Inbound>, Status> {
    let running = receiver(shared, envelope)?;
    let is_meant = envelope.to_start.map(|meant| running.admitted.is_meant(meant.into()));
    if let Some(why) = running.presence_state.waits_for() {
        // A sender that names this start has admitted it. An older build accepts every start.
        if is_meant == Some(true) || envelope.start.is_none() {
            running.presence_state.is_reached();
        }
        return Err(Status::unavailable(format!("this member does not take part yet: {why}")));
    }
    // For legitimate starts, both errors end with the next `Greet` call between the two members.
    if !envelope.is_heard(&running.admitted) {
        let text = format!("this start of member {} has not been met here yet", envelope.from);
        return Err(Status::unavailable(text));
    }
    if is_meant == Some(false) {
        let text = format!("this is another start of member {} than the one that is meant", running.member);
        return Err(Status::unavailable(text));
    }
    running
        .inbound(envelope.group)
        .ok_or_else(|| Status::failed_precondition(format!("no group {} here", envelope.group)))
}

/// The refusal for a member that was removed while it was away, so that it stops requesting votes.
fn has_left(envelope: &Envelope) -> Status {
    let text = format!("member {} has left cluster {} for good", envelope.from, envelope.cluster);
    let mut status = Status::failed_precondition(text);
    status.metadata_mut().insert(LEFT_HEADER, envelope.from.into());
    status
}

async fn appends(
    shared: Arc<Shared>,
    mut input: Streaming<RaftMessage>,
) -> BoxStream<'static, Result<RaftMessage, Status>> {
    let one = |status: Status| stream::iter([Err(status)]).boxed();
    let (places, (envelope, first)) = match input.next().await {
        None => return stream::empty().boxed(),
        Some(Err(status)) => return one(status),
        Some(Ok(mut message)) => (std::mem::take(&mut message.places), Envelope::split(message)),
    };
    let inbound = match checked_inbound(&shared, &envelope) {
        Ok(inbound) => inbound,
        Err(status) => return one(status),
    };
    // Accept addresses only after the envelope has been checked.
    let book = shared.dial().book();
    book.heard(&places);
    let Some(admitted) = shared.running().map(|running| Arc::clone(&running.admitted)) else {
        return one(Status::unavailable("this member is stopping"));
    };
    // The stream ends at a different envelope, a broken connection, or the admission of another start of the sender.
    let (same, book) = (envelope.clone(), book.clone());
    let rest = input
        .take_while(|m| std::future::ready(m.is_ok()))
        .filter_map(|m| std::future::ready(m.ok()))
        .inspect(move |m| book.heard(&m.places))
        .map(Envelope::split)
        .take_while(move |(e, _)| std::future::ready(*e == same && e.is_heard(&admitted)));
    let payloads = stream::iter([first]).chain(rest.map(|(_, payload)| payload));
    inbound.append(payloads.boxed()).map(move |answer| answer.map(|payload| envelope.answer(payload))).boxed()
}

#[tonic::async_trait]
impl Raft for Service {
    type AppendStream = BoxStream<'static, Result<RaftMessage, Status>>;
    type FetchStream = BoxStream<'static, Result<SnapshotChunk, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<RaftMessage>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let answers = stream::once(appends(Arc::clone(&self.0), request.into_inner())).flatten();
        Ok(Response::new(answers.boxed()))
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let (envelope, payload) = Envelope::split(request.into_inner());
        let answer = checked_inbound(&self.0, &envelope)?.vote(payload).await?;
        Ok(Response::new(envelope.answer(answer)))
    }

    async fn transfer_leader(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let (envelope, payload) = Envelope::split(request.into_inner());
        let answer = checked_inbound(&self.0, &envelope)?.transfer(payload).await?;
        Ok(Response::new(envelope.answer(answer)))
    }

    /// The sender has not been admitted, and need not be: it only reads what is committed.
    async fn fetch(&self, request: Request<RaftMessage>) -> Result<Response<Self::FetchStream>, Status> {
        let (envelope, payload) = Envelope::split(request.into_inner());
        let running = receiver(&self.0, &envelope)?;
        if envelope.group != STATE.0 {
            return Err(Status::invalid_argument("only the group `state` can be fetched"));
        }
        let busy = |_| Status::unavailable("it is making other copies");
        let one = Arc::clone(&running.fetches).try_acquire_owned().map_err(busy)?;
        let chunks = running.state.copy_for(envelope.from, &payload)?.take_until(running.stopped());
        let holding = chunks.map(move |chunk| {
            let _one = &one;
            Ok(chunk)
        });
        Ok(Response::new(holding.boxed()))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<SnapshotChunk>>,
    ) -> Result<Response<RaftMessage>, Status> {
        let mut chunks = request.into_inner();
        let header =
            chunks.next().await.ok_or_else(|| Status::invalid_argument("a snapshot without a header"))??;
        let is_checkpoint = header.is_checkpoint;
        let header = header.header.ok_or_else(|| Status::invalid_argument("a snapshot without a header"))?;
        let (envelope, payload) = Envelope::split(header);
        let answer =
            checked_inbound(&self.0, &envelope)?.snapshot(payload, is_checkpoint, chunks.boxed()).await?;
        Ok(Response::new(envelope.answer(answer)))
    }
}
