//! A peer that answers every call twice, and one that nobody made. Its credit has no end.

use std::{io, net::SocketAddr};

use bytes::Bytes;
use futures::{StreamExt as _, stream::BoxStream};
use millet_proto::wire::{CallReply, Outcome, PeerFrame, Ping, Pong, outcome::Kind, peer_server::Peer};
use prost::Message as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tonic::{Request, Response, Status, Streaming};

const PREFACE: &[u8; 15] = b"MILLET LANE\r\n\r\n";

fn answer(frame: PeerFrame) -> PeerFrame {
    if let Some(mut hello) = frame.hello {
        (hello.credit, hello.target_session, hello.session) = (u32::MAX, hello.session, hello.target_session);
        let pings = if hello.lane == 0 { vec![Ping { nonce: 1 }] } else { Vec::new() };
        return PeerFrame { hello: Some(hello), pings, ..PeerFrame::default() };
    }
    let reply = |id| CallReply { id, outcome: Some(Outcome { kind: Some(Kind::Ok(Bytes::new())) }) };
    let replies = frame.calls.iter().flat_map(|c| [reply(c.id + 1000), reply(c.id), reply(c.id)]).collect();
    let pongs = frame.pings.iter().map(|p| Pong { nonce: p.nonce, now_ms: 1 }).collect();
    PeerFrame { replies, pongs, credit: u32::MAX, ..PeerFrame::default() }
}

/// Serves the control lane.
pub struct Liar;

#[tonic::async_trait]
impl Peer for Liar {
    type LaneStream = BoxStream<'static, Result<PeerFrame, Status>>;

    async fn lane(
        &self,
        request: Request<Streaming<PeerFrame>>,
    ) -> Result<Response<Self::LaneStream>, Status> {
        Ok(Response::new(request.into_inner().map(|frame| frame.map(answer)).boxed()))
    }
}

/// Serves call lanes on a new port, and passes other connections on to `control`. Returns the port's address.
pub async fn in_front_of(control: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(socket, control));
        }
    });
    address
}

async fn serve(mut socket: TcpStream, control: SocketAddr) -> io::Result<()> {
    let mut first = [0; PREFACE.len()];
    socket.read_exact(&mut first).await?;
    if first != *PREFACE {
        let mut behind = TcpStream::connect(control).await?;
        behind.write_all(&first).await?;
        return tokio::io::copy_bidirectional(&mut socket, &mut behind).await.map(drop);
    }
    loop {
        let mut frame = vec![0; socket.read_u32().await? as usize];
        socket.read_exact(&mut frame).await?;
        let frame = answer(PeerFrame::decode(&frame[..])?).encode_to_vec();
        socket.write_all(&[&(frame.len() as u32).to_be_bytes(), &frame[..]].concat()).await?;
    }
}
