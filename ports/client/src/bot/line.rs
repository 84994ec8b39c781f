//! One connection of a bot: the handshake, heartbeats, and packets as values.

use std::{pin::Pin, sync::Arc, time::Duration};

use bytes::BytesMut;
use futures::{SinkExt as _, StreamExt as _};
use serde_json::{Value, json};
use tokio::time::{Sleep, sleep, timeout};
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{Message, protocol::WebSocketConfig},
};

use super::Options;
use crate::{
    Reason, Socket,
    stream::bytes_as_json,
    view::packet,
    wire::{self, Data, Id, Kind, block},
};

/// tungstenite's default takes 128 KiB for each connection.
const READ_BYTES: usize = 2048;

/// A packet from the gateway, or the end of the connection.
pub(super) enum Incoming {
    Handshake(Value),
    Answer(Id, Result<Value, Value>),
    /// The result of a binary call.
    Bytes(Id, Vec<u8>),
    Push(String, Value),
    Position(Value),
    View(BytesMut),
    Farewell(Value),
    /// The connection has ended without a farewell, or says what no gateway says.
    Broken,
}

/// What a bot says of itself in each handshake.
#[derive(Clone, Default)]
pub(super) struct Hello {
    pub(super) offers_lz4: bool,
    pub(super) version: Option<Arc<str>>,
}

pub(super) struct Line {
    socket: WebSocketStream<Box<dyn Socket>>,
    pub(super) secret: Value,
    /// The gateway has refused the bot's version.
    pub(super) is_too_old: bool,
    takes_binary: bool,
    input: BytesMut,
    output: Vec<u8>,
    requests: u32,
    /// Fires twice for each `patience`.
    timer: Pin<Box<Sleep>>,
    /// How often the timer has fired since the last input.
    silences: u8,
    patience: Duration,
}

impl Line {
    /// A connection whose handshake is done.
    pub(super) async fn open(options: Arc<Options>, Hello { offers_lz4, version }: Hello) -> Option<Self> {
        let patience = options.patience;
        let opening = async {
            let config = WebSocketConfig::default().read_buffer_size(READ_BYTES);
            let socket = (options.dial)().await.ok()?;
            let (socket, _) = client_async_with_config("ws://gateway/", socket, Some(config)).await.ok()?;
            let (input, output, timer) = (BytesMut::new(), Vec::new(), Box::pin(sleep(patience)));
            let mut line = Self {
                socket,
                secret: Value::Null,
                is_too_old: false,
                takes_binary: false,
                input,
                output,
                requests: 0,
                timer,
                silences: 0,
                patience,
            };
            let offers = json!({ "version": 1, "confirmed": true, "binary": true, "lz4": offers_lz4 });
            let hello =
                json!({ "sys": { "millet": offers }, "user": { "version": version.as_deref() } }).to_string();
            wire::put_packet(&mut line.output, Kind::Handshake, &[hello.as_bytes()]);
            let Incoming::Handshake(answer) = line.next().await else { return None };
            if answer["error"] == Reason::OldClient.name() {
                return Some(Self { is_too_old: true, ..line });
            }
            line.takes_binary = answer["sys"]["millet"]["binary"] == true;
            line.secret = answer.pointer("/sys/millet/secret")?.clone();
            wire::put_packet(&mut line.output, Kind::Ack, &[]);
            Some(line)
        };
        timeout(patience, opening).await.ok()?
    }

    /// The request leaves while [`Line::next`] is awaited.
    pub(super) fn request(&mut self, request: Option<&str>, route: &str, body: &str) -> Id {
        self.requests = self.requests.wrapping_add(1);
        let data = Data::Request(self.requests.into(), route.as_bytes());
        match request {
            Some(request) => wire::put_with_request_id(&mut self.output, request, data, body),
            None => data.put(&mut self.output, body),
        }
        self.requests.into()
    }

    /// `None` if the gateway takes only JSON.
    pub(super) fn binary_request(&mut self, route: &str, body: &[u8]) -> Option<Id> {
        self.requests = self.requests.wrapping_add(1);
        let id = self.takes_binary.then(|| self.requests.into())?;
        Data::Request(id, route.as_bytes()).put_binary(&mut self.output, body);
        Some(id)
    }

    /// Cancel safety: nothing is lost.
    pub(super) async fn next(&mut self) -> Incoming {
        loop {
            if let Some(&kind @ (packet::TYPE | block::TYPE)) = self.input.first() {
                match packet::take(&mut self.input) {
                    Some(body) if kind == block::TYPE => {
                        let Some(packets) = block::decompress(&body) else { return Incoming::Broken };
                        self.input = BytesMut::from(&[&packets, &self.input[..]].concat()[..]);
                        continue;
                    }
                    Some(body) => return Incoming::View(body),
                    None if self.exchange().await => continue,
                    None => return Incoming::Broken,
                }
            }
            match wire::take_packet(&mut self.input, usize::MAX) {
                Ok(Some((Kind::Heartbeat, body))) if body == wire::PING => {
                    wire::put_packet(&mut self.output, Kind::Heartbeat, &[])
                }
                Ok(Some((Kind::Heartbeat, _))) => {}
                Ok(Some((kind, body))) => return read(kind, &body).unwrap_or(Incoming::Broken),
                Ok(None) if self.exchange().await => {}
                Ok(None) | Err(_) => return Incoming::Broken,
            }
        }
    }

    /// Writes, and waits for bytes or the timer. False if the connection is dead.
    async fn exchange(&mut self) -> bool {
        let Self { socket, output, timer, silences, .. } = self;
        let reading = std::future::poll_fn(|cx| {
            // A write that fails shows in the read, after what the gateway has still said.
            if !output.is_empty() && socket.poll_ready_unpin(cx).is_ready() {
                let _failed = socket.start_send_unpin(Message::binary(std::mem::take(output)));
            }
            let _unfinished = socket.poll_flush_unpin(cx);
            socket.poll_next_unpin(cx)
        });
        tokio::select! {
            biased;
            message = reading => {
                let Some(Ok(Message::Binary(bytes))) = message else { return false };
                self.input.extend_from_slice(&bytes);
                *silences = 0;
            }
            () = &mut *timer => {
                timer.set(sleep(self.patience / 2));
                *silences += 1;
                if *silences == 2 {
                    wire::put_packet(output, Kind::Heartbeat, &[wire::PING]);
                }
            }
        }
        *silences < 4
    }
}

fn read(kind: Kind, packet: &[u8]) -> Option<Incoming> {
    if let Some(read) = Data::read_binary(packet).filter(|_| kind == Kind::Data) {
        return match read.ok()? {
            (Data::Response(id), body) => Some(Incoming::Bytes(id, body.into())),
            (Data::Push(name), body) => {
                Some(Incoming::Push(str::from_utf8(name).ok()?.into(), bytes_as_json(body).parse().ok()?))
            }
            (Data::Request(..) | Data::Notify(_) | Data::Failure(_), _) => None,
        };
    }
    let json = |body| serde_json::from_slice(body).ok();
    Some(match kind {
        Kind::Handshake => Incoming::Handshake(json(packet)?),
        Kind::Position => Incoming::Position(json(packet)?),
        Kind::Kick => Incoming::Farewell(json(packet)?),
        Kind::Data => match Data::read(packet).ok()? {
            (Data::Response(id), body) => Incoming::Answer(id, Ok(json(body)?)),
            (Data::Failure(id), body) => Incoming::Answer(id, Err(json(body)?)),
            (Data::Push(name), body) => Incoming::Push(str::from_utf8(name).ok()?.into(), json(body)?),
            (Data::Request(..) | Data::Notify(_), _) => return None,
        },
        Kind::Ack | Kind::Heartbeat => return None,
    })
}
