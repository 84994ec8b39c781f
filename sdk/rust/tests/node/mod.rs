//! A node by hand: HTTP/2 frames as no library would send them.

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

const PREFACE: usize = 24;
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const RESET: u8 = 3;
pub const PING: u8 = 6;
pub const SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// The next client, after its preface and ours.
pub async fn client(listener: &TcpListener) -> TcpStream {
    let (mut io, _) = listener.accept().await.expect("a client");
    io.read_exact(&mut [0; PREFACE]).await.expect("a preface");
    io.write_all(SETTINGS).await.expect("written");
    io
}

/// Reads a frame; its type and its stream. `None` at the end of the connection.
pub async fn next(io: &mut (impl AsyncRead + Unpin)) -> Option<(u8, u32)> {
    let mut head = [0; 9];
    io.read_exact(&mut head).await.ok()?;
    let [a, b, c, kind, _, stream @ ..] = head;
    io.read_exact(&mut vec![0; u32::from_be_bytes([0, a, b, c]) as usize]).await.ok()?;
    Some((kind, u32::from_be_bytes(stream)))
}

/// Reads a frame; its type.
pub async fn frame(io: &mut TcpStream) -> u8 {
    next(io).await.expect("a frame").0
}

/// The answer `{}` to the request of this stream.
pub fn answer(stream: u32) -> Vec<u8> {
    let frame = |kind, flags, payload: &[u8]| {
        [&[0, 0, payload.len() as u8, kind, flags], &stream.to_be_bytes()[..], payload].concat()
    };
    let field = |name: &str, value: &str| {
        [&[0, name.len() as u8], name.as_bytes(), &[value.len() as u8], value.as_bytes()].concat()
    };
    // :status 200 from the static table.
    let head = [vec![0x88], field("content-type", "application/grpc")].concat();
    [
        frame(HEADERS, END_HEADERS, &head),
        frame(DATA, 0, &[0, 0, 0, 0, 2, b'{', b'}']),
        frame(HEADERS, END_HEADERS | END_STREAM, &field("grpc-status", "0")),
    ]
    .concat()
}
