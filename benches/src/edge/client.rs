//! One client in each server's protocol: it enters the room, answers heartbeats, and takes packets.

use anyhow::{Result, bail, ensure};
use bytes::BytesMut;

use super::{
    Kind, Setup, Work,
    socket::{BINARY, Socket, TEXT, find},
};

/// Types of Millet's packets (docs/clients/protocol.md).
const HANDSHAKE: u8 = 1;
const ACK: u8 = 2;
const HEARTBEAT: u8 = 3;
const DATA: u8 = 4;
const FAREWELL: u8 = 5;
/// The type of a view's packet.
pub const VIEW: u8 = 7;
/// Flags of its data packets.
const RESPONSE: u8 = 0x04;
const FAILURE: u8 = 0x24;
/// Colyseus sends it, and the client repeats it.
const JOIN_ROOM: u8 = 10;
/// The grains that let users into the room.
const DOORS: u64 = 16;

/// A member of the room.
pub struct Client {
    kind: Kind,
    /// Its connection.
    pub socket: Socket,
    /// Millet and NATS cut their frames without regard to packets.
    rest: BytesMut,
}

impl Client {
    /// Returns when the server has confirmed the membership.
    pub async fn enter(setup: &Setup, socket: Socket, user: u64) -> Result<Self> {
        let mut client = Self { kind: setup.kind, socket, rest: BytesMut::new() };
        match setup.kind {
            Kind::Bare => {}
            Kind::Millet => client.join_room(user, setup.work).await?,
            Kind::SocketIo => {
                client.expect(b"0").await?;
                client.socket.send(TEXT, b"40").await?;
                client.expect(b"40").await?;
            }
            Kind::Colyseus => {
                client.expect(&[JOIN_ROOM]).await?;
                client.socket.send(BINARY, &[JOIN_ROOM]).await?;
            }
            Kind::Nats => {
                client.expect(b"INFO").await?;
                client.socket.send(BINARY, b"CONNECT {\"verbose\":false}\r\nSUB m 1\r\nPING\r\n").await?;
                client.expect(b"PONG").await?;
            }
        }
        Ok(client)
    }

    /// The next packet that is no heartbeat. For NATS, a packet is a line.
    pub async fn next(&mut self) -> Result<BytesMut> {
        loop {
            let Some(length) = self.whole_packet() else {
                self.rest.unsplit(self.socket.next().await?);
                continue;
            };
            let packet = self.rest.split_to(length);
            if self.rest.is_empty() {
                // The socket can then reuse its buffer.
                self.rest = BytesMut::new();
            }
            match (self.kind, &packet[..]) {
                (Kind::Millet, [HEARTBEAT, ..]) => self.send(HEARTBEAT, &[]).await?,
                (Kind::Millet, [FAREWELL, ..] | [DATA, _, _, _, FAILURE, ..]) => bail!("refused: {packet:?}"),
                (Kind::SocketIo, b"2") => self.socket.send(TEXT, b"3").await?,
                (Kind::Nats, b"PING\r\n") => self.socket.send(BINARY, b"PONG\r\n").await?,
                _ => return Ok(packet),
            }
        }
    }

    fn whole_packet(&self) -> Option<usize> {
        let length = match self.kind {
            Kind::Millet => 4 + (u32::from_be_bytes(*self.rest.first_chunk()?) & 0xff_ffff) as usize,
            Kind::Nats => 1 + find(&self.rest, b"\n")?,
            Kind::Bare | Kind::SocketIo | Kind::Colyseus => self.rest.len(),
        };
        (1..=self.rest.len()).contains(&length).then_some(length)
    }

    async fn expect(&mut self, start: &[u8]) -> Result<()> {
        let packet = self.next().await?;
        ensure!(packet.starts_with(start), "the server says {packet:?}");
        Ok(())
    }

    /// A client of Millet that has made the handshake, and is not logged in.
    pub async fn greet(socket: Socket) -> Result<Self> {
        let mut client = Self { kind: Kind::Millet, socket, rest: BytesMut::new() };
        client.shake_hands().await.map(|()| client)
    }

    async fn shake_hands(&mut self) -> Result<()> {
        self.send(HANDSHAKE, br#"{"sys":{"millet":{"version":1,"pieces":true}}}"#).await?;
        self.expect(&[HANDSHAKE]).await?;
        self.send(ACK, &[]).await
    }

    async fn join_room(&mut self, user: u64, work: Work) -> Result<()> {
        self.shake_hands().await?;
        self.call("bench.Door.enter", &format!(r#"{{"user":{user}}}"#)).await?;
        self.call(&format!("bench.Door/{}.join", 1 + user % DOORS), "{}").await?;
        let view = match work {
            Work::Room | Work::Flood => return Ok(()),
            Work::View => "bench.Stage/0.scene",
            Work::Near { .. } => "bench.Zone/0.near",
        };
        self.call("millet.watch", &format!(r#"{{"id":1,"view":"{view}"}}"#)).await.map(drop)
    }

    /// Makes a call on Millet, and returns its answer. Pushes that come before it are dropped.
    pub async fn call(&mut self, route: &str, body: &str) -> Result<BytesMut> {
        self.send(DATA, &[&[0, 1, route.len() as u8], route.as_bytes(), body.as_bytes()].concat()).await?;
        loop {
            let mut packet = self.next().await?;
            if let [DATA, _, _, _, RESPONSE, _id, ..] = packet[..] {
                return Ok(packet.split_off(6));
            }
        }
    }

    async fn send(&mut self, kind: u8, body: &[u8]) -> Result<()> {
        let [high, low] = u16::try_from(body.len())?.to_be_bytes();
        self.socket.send(BINARY, &[&[kind, 0, high, low], body].concat()).await
    }
}
