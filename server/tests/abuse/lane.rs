//! A lane between nodes by hand, on a connection of its own. It answers the node's pings while it is read.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use millet_proto::wire::{self, PeerFrame};
use prost::Message as _;

use crate::abuse::{
    call::{Connection, framed},
    timing::LIMIT,
};

pub const LANE: &str = "/millet.v1.Peer/Lane";
/// Our clock in every pong. It stands still, so a call's deadline counts from the latest ping.
pub const NOW_MS: u64 = 1_000_000;

/// An open lane; it ends with the value.
pub struct Lane {
    send: h2::SendStream<Bytes>,
    answers: h2::RecvStream,
    unread: BytesMut,
    has_answered_ping: bool,
    /// Of our latest ping. It counts down, away from the nonces of the rows.
    nonce: u64,
    _connection: Connection,
}

impl Lane {
    /// Says `hello`; returns the node's too.
    pub async fn open(addr: SocketAddr, hello: wire::Hello) -> Result<(Self, wire::Hello), String> {
        let connection = Connection::open(addr).await?;
        let (response, mut send) = connection.begin(LANE, &[], false).await.map_err(|e| e.to_string())?;
        send.send_data(framed(&greeting(hello).encode_to_vec()), false).map_err(|e| e.to_string())?;
        let response = tokio::time::timeout(LIMIT, response).await.map_err(|_| "no answer")?;
        let mut lane = Self {
            send,
            answers: response.map_err(|e| e.to_string())?.into_body(),
            unread: BytesMut::new(),
            has_answered_ping: false,
            nonce: u64::MAX,
            _connection: connection,
        };
        let first = lane.next().await?.ok_or("the lane ended before its hello")?;
        Ok((lane, first.hello.ok_or("no hello")?))
    }

    /// Queues a frame. If the lane has ended, the next read says so.
    pub fn say(&mut self, frame: PeerFrame) {
        self.say_encoded(&frame.encode_to_vec());
    }

    pub fn say_encoded(&mut self, frame: &[u8]) {
        drop(self.send.send_data(framed(frame), false));
    }

    /// The next frame; `None` when the lane has ended.
    ///
    /// Cancel safety: nothing is lost.
    pub async fn next(&mut self) -> Result<Option<PeerFrame>, String> {
        loop {
            if let Some(message) = self.take_message() {
                let frame = PeerFrame::decode(message).map_err(|e| e.to_string())?;
                for ping in &frame.pings {
                    let pongs = vec![wire::Pong { nonce: ping.nonce, now_ms: NOW_MS }];
                    self.say(PeerFrame { pongs, ..PeerFrame::default() });
                    self.has_answered_ping = true;
                }
                return Ok(Some(frame));
            }
            let piece = tokio::time::timeout(LIMIT, self.answers.data()).await;
            let Some(Ok(piece)) = piece.map_err(|_| "the lane is open and silent")? else { return Ok(None) };
            drop(self.answers.flow_control().release_capacity(piece.len()));
            self.unread.extend_from_slice(&piece);
        }
    }

    /// Reads until the lane ends.
    pub async fn ended(&mut self) -> Result<(), String> {
        let ending = async {
            while self.next().await?.is_some() {}
            Ok(())
        };
        tokio::time::timeout(LIMIT, ending).await.map_err(|_| "the lane is kept")?
    }

    /// Waits until the node has read a pong on this control lane, and all that was said. Returns the count of its pongs.
    pub async fn round_trip(&mut self) -> Result<usize, String> {
        const ENDED: &str = "the control lane ended";
        self.nonce -= 1;
        let (nonce, mut pongs) = (self.nonce, 0);
        let asking = async {
            while !self.has_answered_ping {
                self.next().await?.ok_or(ENDED)?;
            }
            // Surplus pings are dropped, so this one is sent until it is answered.
            loop {
                self.say(PeerFrame { pings: vec![wire::Ping { nonce }], ..PeerFrame::default() });
                let heard = self.next().await?.ok_or(ENDED)?;
                pongs += heard.pongs.len();
                if heard.pongs.iter().any(|pong| pong.nonce == nonce) {
                    return Ok(pongs);
                }
            }
        };
        tokio::time::timeout(LIMIT, asking).await.map_err(|_| "pings are not answered")?
    }

    fn take_message(&mut self) -> Option<Bytes> {
        const PREFIX: usize = 5;
        let [_, length @ ..] = *self.unread.first_chunk::<PREFIX>()?;
        let end = PREFIX + u32::from_be_bytes(length) as usize;
        (self.unread.len() >= end).then(|| self.unread.split_to(end).freeze().slice(PREFIX..))
    }
}

pub fn greeting(hello: wire::Hello) -> PeerFrame {
    PeerFrame { hello: Some(hello), ..PeerFrame::default() }
}
