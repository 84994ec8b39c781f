//! The wire format of a call lane: the dialler's preface, then frames both ways, each after a big-endian `u32` length.
//! A lane needs no multiplexing, and HTTP/2 would add much to a lone caller's latency (docs/performance.md).

use std::{io, time::Duration};

use bytes::{Buf as _, BufMut as _, BytesMut};
use futures::{Stream, StreamExt as _};
use millet_proto::frame::Frame;
use millet_world::{Accepted, Reading, Writing, busy_poll};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use super::lane::FRAME_LIMIT;

/// The first bytes of a call lane's connection.
pub(super) const PREFACE: &[u8] = b"MILLET LANE\r\n\r\n";
/// The listener's hello names this. Without it, 0.1.0 would send its calls over gRPC.
pub(super) const FEATURE: &str = "framed-lanes";

/// The smallest read buffer. Smaller frames are copied out, so a grain that keeps their bytes does not pin the buffer.
const CHUNK: usize = 16 * 1024;
/// A lane frees its write buffer after a frame larger than this.
const KEPT: usize = 256 * 1024;
/// How long the last frames may take to be written after a lane ends.
const GRACE: Duration = Duration::from_secs(1);
/// Bytes of a frame's length.
pub(super) const LENGTH: usize = 4;

/// The incoming frames of a lane.
pub(super) enum Frames {
    /// On a gRPC stream: the control lane.
    Grpc(Streaming<Frame>),
    /// On a connection of its own.
    Framed(Reader),
}

impl Frames {
    /// The next frame; `None` at the end.
    ///
    /// Cancel safety: nothing is lost.
    pub(super) async fn message(&mut self) -> Result<Option<Frame>, Status> {
        match self {
            Self::Grpc(stream) => stream.message().await,
            Self::Framed(reader) => reader.message().await,
        }
    }
}

/// Reads frames off a connection.
pub(super) struct Reader {
    from: Reading,
    read: BytesMut,
}

impl Reader {
    /// Reads from a connection that we dialled.
    pub(super) fn new(from: Reading) -> Self {
        Self { from, read: BytesMut::new() }
    }

    /// Both directions of a connection whose preface was read ahead.
    pub(super) fn accepted(accepted: Accepted) -> (Self, Writing) {
        let (mut read, from, to) = accepted.into_parts();
        read.advance(PREFACE.len().min(read.len()));
        (Self { from, read }, to)
    }

    async fn message(&mut self) -> Result<Option<Frame>, Status> {
        loop {
            let missing = match self.read.first_chunk::<LENGTH>() {
                None => LENGTH,
                Some(length) => {
                    let length = u32::from_be_bytes(*length) as usize;
                    if length > FRAME_LIMIT {
                        let why = format!("a frame of {length} bytes is over the limit of {FRAME_LIMIT}");
                        return Err(Status::out_of_range(why));
                    }
                    let whole = LENGTH + length;
                    if self.read.len() >= whole {
                        return Frame::read(self.take(length)).map(Some);
                    }
                    whole - self.read.len()
                }
            };
            // The buffer grows with the bytes received, not with the announced length.
            self.read.reserve(missing.clamp(CHUNK, CHUNK.max(self.read.len())));
            match self.from.read_buf(&mut self.read).await {
                Ok(0) if self.read.is_empty() => return Ok(None),
                Ok(0) => return Err(Status::unavailable("the connection ended within a frame")),
                Ok(_) => {}
                Err(e) => return Err(Status::unavailable(e.to_string())),
            }
        }
    }

    /// Removes a complete frame from the front of the buffer.
    fn take(&mut self, length: usize) -> bytes::Bytes {
        self.read.advance(LENGTH);
        if length < CHUNK {
            let frame = bytes::Bytes::copy_from_slice(&self.read[..length]);
            self.read.advance(length);
            return frame;
        }
        let frame = self.read.split_to(length).freeze();
        // Copy the remainder, so that it does not pin the large frame's allocation.
        self.read = BytesMut::from(&self.read[..]);
        frame
    }
}

/// Writes a lane's frames until [`GRACE`] after `ended`, so a peer that does not read cannot keep the connection.
/// Ignores write errors: the lane's reader detects a broken connection.
pub(super) async fn write_until_ended(
    frames: impl Stream<Item = Frame> + Unpin,
    to: Writing,
    ended: CancellationToken,
) {
    let late = async {
        ended.cancelled().await;
        tokio::time::sleep(GRACE).await;
    };
    tokio::select! {
        written = write(frames, to) => drop(written),
        () = late => {}
    }
}

/// Writes frames until there are no more, and closes its direction.
async fn write(mut frames: impl Stream<Item = Frame> + Unpin, mut to: Writing) -> io::Result<()> {
    let mut bytes = BytesMut::new();
    while let Some(frame) = frames.next().await {
        let length = frame.encoded_len();
        bytes.reserve(LENGTH + length);
        bytes.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        frame.write(&mut bytes);
        to.write_all_buf(&mut bytes).await?;
        to.flush().await?;
        if frame.calls.len() != 1 {
            busy_poll::skip();
        }
        if length > KEPT {
            bytes = BytesMut::new();
        }
    }
    to.shutdown().await
}

#[cfg(test)]
mod tests {
    use millet_proto::wire;

    use super::*;

    fn pings(count: u64) -> Frame {
        let pings = (0..count).map(|nonce| wire::Ping { nonce }).collect();
        Frame { head: wire::PeerFrame { pings, ..Default::default() }, ..Frame::default() }
    }

    async fn reader(bytes: &[u8]) -> Reader {
        let (mut here, there) = tokio::io::duplex(1 << 20);
        here.write_all(bytes).await.expect("room");
        Reader::new(Box::new(there))
    }

    /// However small the pieces are in which they come.
    #[tokio::test]
    async fn frames_are_read_as_they_were_written() {
        let (here, there) = tokio::io::duplex(7);
        let sent = [pings(0), pings(3), pings(60_000), pings(1)];
        let writing = write(futures::stream::iter(sent.clone()), Box::new(here));
        let reading = async {
            let (mut reader, mut frames) = (Reader::new(Box::new(there)), Vec::new());
            while let Some(frame) = reader.message().await.expect("a frame") {
                frames.push(frame);
            }
            frames
        };
        let (written, frames) = tokio::join!(writing, reading);
        written.expect("open");
        assert_eq!(frames, sent);
    }

    /// The connection of a peer that reads nothing goes with its lane.
    #[tokio::test(start_paused = true)]
    async fn g6_a_writer_that_waits_for_room_ends_with_its_lane() {
        let (here, mut there) = tokio::io::duplex(7);
        let ended = CancellationToken::new();
        let saying = tokio::spawn(write_until_ended(
            futures::stream::iter([pings(100)]),
            Box::new(here),
            ended.clone(),
        ));
        assert_eq!(there.read_u8().await.expect("begins"), 0);
        ended.cancel();
        saying.await.expect("ends");
        assert!(there.read_to_end(&mut Vec::new()).await.is_ok(), "closed");
    }

    #[tokio::test]
    async fn what_is_kept_of_a_small_frame_keeps_no_more() {
        let mut bytes = BytesMut::new();
        for frame in [pings(1), pings(20_000), pings(2)] {
            bytes.put_u32(frame.encoded_len() as u32);
            frame.write(&mut bytes);
        }
        let mut reader = reader(&bytes).await;
        for count in [1, 20_000, 2] {
            let frame = reader.message().await.expect("a frame").expect("one more");
            assert_eq!(frame, pings(count));
        }
        assert!(reader.read.capacity() <= 4 * CHUNK, "{}", reader.read.capacity());
    }

    #[tokio::test]
    async fn g6_a_length_over_the_limit_is_refused_and_one_within_it_takes_no_memory_ahead() {
        let refused = reader(&u32::MAX.to_be_bytes()).await.message().await.expect_err("too long");
        assert_eq!(refused.code(), tonic::Code::OutOfRange);
        let mut reader = reader(&(FRAME_LIMIT as u32).to_be_bytes()).await;
        let end = reader.message().await.expect_err("the rest is missing");
        assert!(end.message().contains("within a frame"), "{end}");
        assert!(reader.read.capacity() <= 4 * CHUNK, "{}", reader.read.capacity());
    }
}
