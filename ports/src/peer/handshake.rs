//! The listener's side of a lane's handshake: reads the hello, then accepts the lane or refuses it with a reason.

use std::{
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{Stream, StreamExt as _, stream};
use millet_core::{ErrorKind, PlatformError};
use millet_proto::{
    frame::{Frame, peer_server::Peer},
    peer::{Hello, PROTOCOL},
    wire,
};
use millet_world::Accepted;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming, transport::server::Connected as _};

use super::{
    Transport,
    framed::{self, FEATURE, Frames, Reader},
    hello::{LocalNode, Refusal, Refused, check},
    inbound::{AcceptedLane, CREDIT, Inbound, lane_task},
    writer::{Lane, Writer},
};

/// The first frame must come within this, or the lane is closed (a silent connection holds memory).
const HELLO: Duration = Duration::from_secs(5);

/// The gRPC service of the peer listener.
pub struct Service {
    transport: Arc<Transport>,
}

impl Service {
    pub(super) fn new(transport: Arc<Transport>) -> Self {
        Self { transport }
    }
}

/// A lane's outgoing frames, and the token that is cancelled when the lane ends.
type Outgoing = (Pin<Box<dyn Stream<Item = Frame> + Send>>, CancellationToken);

#[tonic::async_trait]
impl Peer for Service {
    type LaneStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

    async fn lane(&self, request: Request<Streaming<Frame>>) -> Result<Response<Self::LaneStream>, Status> {
        // Omit the port, so that a peer's repeated attempts are logged once.
        let from = request.extensions().get::<std::net::SocketAddr>();
        let from = from.map_or_else(String::new, |addr| addr.ip().to_string());
        let (outgoing, _) = self.transport.handshake(Frames::Grpc(request.into_inner()), &from).await?;
        Ok(Response::new(Box::pin(outgoing.map(Ok))))
    }
}

impl Transport {
    /// Serves a lane that has a connection of its own; returns once it is open.
    pub(super) async fn take_lane(self: Arc<Self>, accepted: Accepted) {
        let from = accepted.connect_info().ip().to_string();
        let Ok((reader, to)) = accepted.moved_here().map(Reader::accepted) else { return };
        match self.handshake(Frames::Framed(reader), &from).await {
            Ok((outgoing, ended)) => {
                self.world
                    .spawner
                    .spawn("peer lane writer", Box::pin(framed::write_until_ended(outgoing, to, ended)));
            }
            Err(status) => self.log_refusal(&from, status.message()),
        }
    }

    /// Reads a hello, and starts the lane's task or refuses the lane. Returns the frames to send in either case.
    async fn handshake(self: &Arc<Self>, mut frames: Frames, from: &str) -> Result<Outgoing, Status> {
        let first = tokio::time::timeout(HELLO, frames.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded(format!("no hello within {HELLO:?}")))??;
        let bytes = first.as_ref().map_or(0, Frame::encoded_len);
        let hello = first
            .and_then(|f| f.head.hello)
            .ok_or_else(|| Status::invalid_argument("the first frame must be a hello"))?;
        let hello = Hello::try_from(hello).map_err(|e| Status::invalid_argument(e.to_string()))?;
        self.counters.received(hello.lane).add(bytes);
        match self.accept(&hello).await {
            Ok((peer, taken)) => {
                let outgoing = (Box::pin(Writer::new(taken.lane.clone())) as _, taken.ended.clone());
                // Call lanes run on the grains' threads. The control lane runs where no turn can block it.
                let spawner = if hello.lane == 0 { &self.world.io } else { &self.world.spawner };
                spawner.spawn("peer inbound lane", lane_task(self.clone(), peer, taken, hello, frames));
                Ok(outgoing)
            }
            Err((refusal, why)) => {
                self.counters.refuse(refusal);
                self.log_refusal(&format!("{} from {from}", hello.node), &why);
                let refused = PlatformError::new(ErrorKind::Unavailable { what: why });
                let mut answer = self.hello(&hello);
                answer.refused = Some(refused.into());
                let head = wire::PeerFrame { hello: Some(answer), ..Default::default() };
                let frame = Frame { head, ..Frame::default() };
                self.counters.sent(hello.lane).add(frame.encoded_len());
                let ended = CancellationToken::new();
                ended.cancel();
                Ok((Box::pin(stream::iter([frame])), ended))
            }
        }
    }

    /// Our hello in answer to theirs.
    fn hello(&self, theirs: &Hello) -> wire::Hello {
        Hello {
            cluster: self.cluster().to_owned(),
            protocol: PROTOCOL,
            node: self.config.node,
            session: theirs.target_session,
            target_node: theirs.node,
            target_session: theirs.session,
            lane: theirs.lane,
            features: vec![FEATURE.to_owned()],
            credit: CREDIT,
            link: 0,
        }
        .into()
    }

    async fn accept(&self, hello: &Hello) -> Result<(Arc<Inbound>, AcceptedLane), Refused> {
        let away = |why: &str| (Refusal::Away, why.to_owned());
        let leaving = || away("this node is leaving");
        if self.leaving.load(Ordering::Acquire) {
            return Err(leaving());
        }
        let identity = self.identity().ok_or_else(|| away("this node is starting; retry"))?;
        let lease = identity.session();
        let us = LocalNode {
            cluster: self.cluster(),
            node: self.config.node,
            session: lease.as_ref().map(|l| l.id()),
        };
        check(us, hello)?;
        let lease = lease.ok_or_else(|| away("this node has no session yet; retry"))?;
        if !identity.accepts_from(hello.session).await {
            let why = format!("session {} has ended, or is not known here yet; retry", hello.session);
            return Err((Refusal::Session, why));
        }
        let peer = if hello.lane == 0 {
            let peer = Arc::new(Inbound {
                link: self.world.entropy.next_u64() | 1,
                lease: lease.clone(),
                bound: Mutex::default(),
                ended: CancellationToken::new(),
                lanes: Mutex::default(),
            });
            // A second control lane means that the peer has given the first one up.
            if let Some(old) = self.inbound.lock().insert(hello.session, peer.clone()) {
                old.close();
            }
            peer
        } else {
            let peer = self.inbound.lock().get(&hello.session).cloned();
            let peer = peer.ok_or_else(|| (Refusal::Lane, "open the control lane first".to_owned()))?;
            // A delayed hello of an old link must not replace a lane of the current link.
            if hello.link != 0 && hello.link != peer.link {
                return Err((Refusal::Lane, "its link was given up".to_owned()));
            }
            peer
        };
        let taken = AcceptedLane {
            number: hello.lane,
            lane: Lane::new(
                wire::Hello { link: peer.link, ..self.hello(hello) },
                lease,
                self.world.clock.clone(),
                self.counters.clone(),
                None,
            ),
            ended: peer.ended.child_token(),
            done: CancellationToken::new(),
        };
        let mut lanes = peer.lanes.lock();
        // Checked under the lock that `farewell` takes: a lane either gets the farewell or is refused.
        if self.leaving.load(Ordering::Acquire) {
            return Err(leaving());
        }
        if taken.number > 0 {
            // The peer has abandoned any older lane of this number. Ending it keeps the count within `LANES`.
            for old in lanes.extract_if(.., |old| old.number == taken.number) {
                old.ended.cancel();
            }
            lanes.push(taken.clone());
        }
        drop(lanes);
        Ok((peer, taken))
    }
}
