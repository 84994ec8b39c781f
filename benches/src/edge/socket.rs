//! As much of a WebSocket client as the load needs. It copies no payload, and counts the bytes that it reads.

use anyhow::{Result, bail, ensure};
use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The opcode of a text frame.
pub const TEXT: u8 = 1;
/// The opcode of a binary frame.
pub const BINARY: u8 = 2;
/// The opcode of a last frame.
pub const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
/// The least room for one read.
const READ_BYTES: usize = 4096;

/// TCP or TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// An open WebSocket.
pub struct Socket {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// The bytes of the frames that were taken, with their headers.
    pub bytes: u64,
}

impl Socket {
    /// Asks for a WebSocket at this path.
    pub async fn open(mut stream: Box<dyn Stream>, path: &str) -> Result<Self> {
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
             Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut input = BytesMut::new();
        let head = http_head(&mut stream, &mut input).await?;
        ensure!(head.starts_with(b"HTTP/1.1 101"), "the server answers {head:?}");
        Ok(Self { stream, input, bytes: 0 })
    }

    /// Sends one frame.
    pub async fn send(&mut self, opcode: u8, payload: &[u8]) -> Result<()> {
        self.stream.write_all(&frame(opcode, &[0; 4], payload)).await?;
        Ok(self.stream.flush().await?)
    }

    /// The payload of the next data frame. Pings are answered.
    pub async fn next(&mut self) -> Result<BytesMut> {
        loop {
            match self.take_frame() {
                None => read(&mut self.stream, &mut self.input).await?,
                Some((PING, payload)) => self.send(PONG, &payload).await?,
                Some((CLOSE, payload)) => bail!("the server has closed the connection: {payload:?}"),
                Some((_, payload)) => return Ok(payload),
            }
        }
    }

    fn take_frame(&mut self) -> Option<(u8, BytesMut)> {
        let (&[first, length], rest) = self.input.split_first_chunk()?;
        let (head, length) = match length {
            126 => (4, u16::from_be_bytes(*rest.first_chunk()?).into()),
            127 => (10, u64::from_be_bytes(*rest.first_chunk()?) as usize),
            _ => (2, length.into()),
        };
        (self.input.len() >= head + length).then(|| {
            self.bytes += (head + length) as u64;
            self.input.advance(head);
            (first & 0x0f, self.input.split_to(length))
        })
    }
}

/// A frame of under 64 KiB. `mask` is empty for a server, and zeros for a client.
pub fn frame(opcode: u8, mask: &[u8], payload: &[u8]) -> Vec<u8> {
    let (masked, [.., high, low]) = (if mask.is_empty() { 0 } else { 0x80 }, payload.len().to_be_bytes());
    let length: &[u8] = if payload.len() < 126 { &[masked | low] } else { &[masked | 126, high, low] };
    [&[0x80 | opcode], length, mask, payload].concat()
}

/// Reads the head of a request or an answer. What follows it stays in `input`.
pub async fn http_head(stream: &mut Box<dyn Stream>, input: &mut BytesMut) -> Result<BytesMut> {
    loop {
        match find(input, b"\r\n\r\n") {
            Some(at) => return Ok(input.split_to(at + 4)),
            None => read(stream, input).await?,
        }
    }
}

/// Where `part` begins.
pub fn find<const N: usize>(bytes: &[u8], part: &[u8; N]) -> Option<usize> {
    bytes.windows(N).position(|window| window == part)
}

async fn read(stream: &mut Box<dyn Stream>, input: &mut BytesMut) -> Result<()> {
    input.reserve(READ_BYTES);
    ensure!(stream.read_buf(input).await? > 0, "the connection has ended");
    Ok(())
}
