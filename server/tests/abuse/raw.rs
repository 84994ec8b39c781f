//! HTTP/2 by hand: frames as no library would send them.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::watch,
    task::JoinHandle,
};

use crate::abuse::timing::{LIMIT, SILENCE, despite};

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const PRIORITY: u8 = 2;
pub const RST: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW: u8 = 8;
pub const CONTINUATION: u8 = 9;
pub const END_STREAM: u8 = 1;
pub const END_HEADERS: u8 = 4;
const ACK: u8 = 1;
/// The payload of the ping of [`Raw::is_kept`].
const PROBE: &[u8] = b"is kept?";

/// Encodes one HTTP/2 frame.
pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let [_, a, b, c] = u32::try_from(payload.len()).expect("small").to_be_bytes();
    let mut out = vec![a, b, c, kind, flags];
    out.extend(stream.to_be_bytes());
    out.extend(payload);
    out
}

/// The header block of a gRPC request, without compression of any kind.
pub fn request(path: &str, headers: &[(&str, &str)]) -> Vec<u8> {
    // :method POST, :scheme http from the static table.
    let mut out = vec![0x83, 0x86];
    let text = |out: &mut Vec<u8>, text: &str| {
        length(out, text.len());
        out.extend(text.as_bytes());
    };
    let all =
        [(":path", path), (":authority", "abuse"), ("te", "trailers"), ("content-type", "application/grpc")];
    for (name, value) in all.iter().chain(headers) {
        out.push(0);
        text(&mut out, name);
        text(&mut out, value);
    }
    out
}

fn length(out: &mut Vec<u8>, n: usize) {
    if n < 127 {
        out.push(n as u8);
        return;
    }
    out.push(127);
    let mut rest = n - 127;
    while rest >= 128 {
        out.push((rest % 128 + 128) as u8);
        rest /= 128;
    }
    out.push(rest as u8);
}

/// What the other side said so far.
#[derive(Clone, Debug, Default)]
pub struct Heard {
    /// Frames by kind.
    pub frames: BTreeMap<u8, u64>,
    /// RST_STREAM by code.
    pub resets: BTreeMap<u32, u64>,
    /// The code and text of GOAWAY.
    pub goaway: Option<(u32, String)>,
    /// The connection has ended, and how.
    pub closed: Option<String>,
    /// The streams on which a message came.
    pub answered: BTreeSet<u32>,
    /// The payloads of its pings.
    pings: Vec<Vec<u8>>,
    probes_answered: usize,
}

impl Heard {
    /// A short description, for reports.
    pub fn short(&self) -> String {
        let goaway = self.goaway.as_ref().map(|(code, text)| format!("GOAWAY {code} {text} "));
        let end = self.closed.as_deref().unwrap_or("open");
        format!("{}{end}", goaway.unwrap_or_default())
    }

    fn note(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        *self.frames.entry(kind).or_default() += 1;
        match (kind, payload) {
            (RST, &[a, b, c, d]) => {
                *self.resets.entry(u32::from_be_bytes([a, b, c, d])).or_default() += 1;
            }
            (GOAWAY, [_, _, _, _, a, b, c, d, text @ ..]) => {
                let code = u32::from_be_bytes([*a, *b, *c, *d]);
                self.goaway = Some((code, String::from_utf8_lossy(text).into_owned()));
            }
            (DATA, [_, ..]) => {
                self.answered.insert(stream);
            }
            (PING, _) if flags & ACK == 0 => self.pings.push(payload.to_vec()),
            (PING, PROBE) => self.probes_answered += 1,
            _ => {}
        }
    }
}

/// A connection after its preface.
pub struct Raw {
    write: OwnedWriteHalf,
    heard: watch::Receiver<Heard>,
    pings_answered: usize,
    reader: JoinHandle<()>,
}

impl Drop for Raw {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Raw {
    /// Connects, and waits until the node has read the preface and empty settings.
    pub async fn open(addr: SocketAddr) -> Result<Self, String> {
        despite(SILENCE, || async move {
            let mut raw = Self::bare(addr).await?;
            raw.send(&[PREFACE, &frame(SETTINGS, 0, 0, &[])].concat()).await?;
            if raw.is_kept().await { Ok(raw) } else { Err(format!("{} at its preface", raw.heard().short())) }
        })
        .await
    }

    /// Connects and says nothing.
    pub async fn bare(addr: SocketAddr) -> Result<Self, String> {
        let io = TcpStream::connect(addr).await.map_err(|e| e.to_string())?;
        drop(io.set_nodelay(true));
        let (read, write) = io.into_split();
        let (notes, heard) = watch::channel(Heard::default());
        let reader = tokio::spawn(listen(read, notes));
        Ok(Self { write, heard, pings_answered: 0, reader })
    }

    /// Sends bytes as they are.
    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), String> {
        let sending = tokio::time::timeout(LIMIT, self.write.write_all(bytes));
        sending.await.map_err(|_| "nobody reads".to_owned())?.map_err(|e| e.to_string())
    }

    /// Sends `count` pieces until the other side closes; returns how many went out.
    pub async fn flood(&mut self, count: usize, mut piece: impl FnMut(usize) -> Vec<u8>) -> usize {
        let mut buffer = Vec::new();
        for n in 0..count {
            buffer.extend(piece(n));
            if buffer.len() >= 8 * 1024 || n + 1 == count {
                if self.heard().closed.is_some() || self.send(&buffer).await.is_err() {
                    return n;
                }
                buffer.clear();
            }
        }
        count
    }

    pub fn heard(&self) -> Heard {
        self.heard.borrow().clone()
    }

    /// Waits until the other side has closed, or the time is over. Answers no ping.
    pub async fn closed(&self, within: Duration) -> Heard {
        let mut heard = self.heard.clone();
        drop(tokio::time::timeout(within, heard.wait_for(|heard| heard.closed.is_some())).await);
        self.heard()
    }

    /// Answers pings until enough was heard, the other side has closed, or [`LIMIT`] is over.
    pub async fn until(&mut self, enough: impl Fn(&Heard) -> bool) -> Heard {
        let waiting = async {
            loop {
                let heard = self.heard.borrow_and_update().clone();
                for ping in &heard.pings[self.pings_answered..] {
                    drop(self.send(&frame(PING, ACK, 0, ping)).await);
                }
                self.pings_answered = heard.pings.len();
                if heard.closed.is_some() || enough(&heard) || self.heard.changed().await.is_err() {
                    return;
                }
            }
        };
        drop(tokio::time::timeout(LIMIT, waiting).await);
        self.heard()
    }

    /// Whether the node keeps the connection after all that was sent: it answers a ping behind that, or never closes.
    pub async fn is_kept(&mut self) -> bool {
        let before = self.heard().probes_answered;
        drop(self.send(&frame(PING, 0, 0, PROBE)).await);
        let heard = self.until(|heard| heard.probes_answered > before).await;
        heard.probes_answered > before || heard.closed.is_none()
    }
}

async fn listen(read: OwnedReadHalf, heard: watch::Sender<Heard>) {
    let mut read = BufReader::new(read);
    let ended = async {
        loop {
            let mut head = [0; 9];
            read.read_exact(&mut head).await?;
            let [a, b, c, kind, flags, stream @ ..] = head;
            let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
            read.read_exact(&mut payload).await?;
            heard.send_modify(|heard| heard.note(kind, flags, u32::from_be_bytes(stream), &payload));
        }
    };
    let result: std::io::Result<()> = ended.await;
    let why = match result {
        Err(e) if e.kind() == std::io::ErrorKind::ConnectionReset => "reset",
        _ => "closed",
    };
    heard.send_modify(|heard| heard.closed = Some(why.to_owned()));
}
