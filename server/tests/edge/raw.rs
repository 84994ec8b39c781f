//! A client over plain TCP that says exactly what a test wants.

use std::assert_matches;

use bytes::BytesMut;
use millet::{
    Node,
    edge::wire::{self, Data, Kind},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
};

use crate::edge::town::{LIMIT, token};

pub struct Raw {
    socket: TcpStream,
    input: BytesMut,
    pub secret: Value,
    /// What has come while something else was awaited: an event's name or the kind of packet, and its body.
    pub passed: Vec<(String, Value)>,
}

impl Raw {
    pub async fn connect(node: &Node) -> Self {
        Self::from(node, 1).await
    }

    /// From the address 127.0.0.`host`.
    pub async fn from(node: &Node, host: u8) -> Self {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket
            .bind(([127, 0, 0, host], 0).into())
            .and_then(|()| socket.set_recv_buffer_size(64 * 1024))
            .expect("bound");
        let socket = socket.connect(node.client_address().expect("a gateway")).await.expect("it listens");
        socket.set_nodelay(true).expect("TCP");
        Self { socket, input: BytesMut::new(), secret: Value::Null, passed: Vec::new() }
    }

    /// A pomelo client that has logged in with its handshake.
    pub async fn plain(node: &Node, user: &str) -> Self {
        let mut raw = Self::connect(node).await;
        assert_eq!(raw.greet(json!({ "user": { "token": token(user) } })).await["user"]["user"], user);
        raw
    }

    /// A client with the extension, after its handshake.
    pub async fn ours(node: &Node) -> Self {
        let mut raw = Self::connect(node).await;
        raw.secret =
            raw.greet(json!({ "sys": { "millet": { "version": 1 } } })).await["sys"]["millet"]["secret"]
                .take();
        raw
    }

    /// The same after `millet.login`, with the answer or the farewell.
    pub async fn login(node: &Node, body: Value) -> (Self, Value) {
        let mut raw = Self::ours(node).await;
        let answer = raw.call("millet.login", body).await;
        (raw, answer)
    }

    pub async fn greet(&mut self, hello: Value) -> Value {
        self.packet(Kind::Handshake, hello.to_string().as_bytes()).await;
        let answer = self.until("Handshake").await;
        self.packet(Kind::Ack, &[]).await;
        answer
    }

    pub async fn write(&mut self, bytes: &[u8]) {
        // A gateway that has closed the connection has said why.
        let _closed = self.socket.write_all(bytes).await;
    }

    /// Ends what the client sends; it still reads.
    pub async fn finish(&mut self) {
        let _closed = self.socket.shutdown().await;
    }

    pub async fn packet(&mut self, kind: Kind, body: &[u8]) {
        let mut out = Vec::new();
        wire::put_packet(&mut out, kind, &[body]);
        self.write(&out).await;
    }

    pub async fn send(&mut self, route: &str, body: Value) {
        let mut out = Vec::new();
        Data::Request(1.into(), route.as_bytes()).put(&mut out, &body.to_string());
        self.write(&out).await;
    }

    pub async fn call(&mut self, route: &str, body: Value) -> Value {
        self.send(route, body).await;
        self.until("Response").await
    }

    /// The body of the next packet of this name, or of the farewell.
    pub async fn until(&mut self, wanted: &str) -> Value {
        loop {
            match self.next().await {
                (name, body) if name == wanted || name == "Kick" => return body,
                other => self.passed.push(other),
            }
        }
    }

    /// The body of the next packet of this type, as it is on the wire.
    pub async fn body_of(&mut self, kind: u8) -> Vec<u8> {
        loop {
            let end =
                self.input.first_chunk().map(|&[_, a, b, c]| 4 + u32::from_be_bytes([0, a, b, c]) as usize);
            match end.filter(|end| *end <= self.input.len()).map(|end| self.input.split_to(end)) {
                Some(packet) if packet[0] == kind => return packet[4..].to_vec(),
                Some(_) => {}
                None => self.read().await,
            }
        }
    }

    async fn read(&mut self) {
        self.input.reserve(64 * 1024);
        let read = tokio::time::timeout(LIMIT, self.socket.read_buf(&mut self.input)).await;
        assert_matches!(read, Ok(Ok(1..)), "{read:?} after {:?}", self.passed.last());
    }

    pub async fn next(&mut self) -> (String, Value) {
        let (kind, packet) = loop {
            if let Some(packet) = wire::take_packet(&mut self.input, usize::MAX).expect("a packet") {
                break packet;
            }
            self.read().await;
        };
        let (name, body) = match (kind, Data::read(&packet)) {
            (Kind::Data, Ok((Data::Push(name), body))) => (String::from_utf8_lossy(name).into_owned(), body),
            (Kind::Data, Ok((_, body))) => ("Response".into(), body),
            _ => (format!("{kind:?}"), &packet[..]),
        };
        (name, serde_json::from_slice(body).unwrap_or_default())
    }
}
