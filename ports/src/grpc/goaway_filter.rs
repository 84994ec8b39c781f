//! Hides WINDOW_UPDATE frames that would make h2 abort a graceful shutdown. `frame_limit` drives it.
//!
//! h2 sends GOAWAY and a last PING, and ignores streams opened after the PING's ACK. gRPC's own clients do open queued
//! streams then, and safely retry them elsewhere. But h2 treats a WINDOW_UPDATE for such a stream as a connection
//! error, which fails every call. The filter gives that frame an unknown type, which h2 ignores.

use crate::grpc::http2::{FLAG_1, HEADER, HEADERS, PING, WINDOW_UPDATE};

/// An unassigned frame type.
const UNKNOWN: u8 = 0xff;
/// The offset of the type in a frame header.
const KIND: usize = 3;
/// The first payload byte of h2's shutdown PING. Its other PINGs begin differently.
const LAST_PING: u8 = 0x0b;

/// Finds the frames to hide. Pure.
#[derive(Debug, Default)]
pub(crate) struct GoawayFilter {
    /// The highest stream id that h2 has accepted.
    newest: u32,
    /// The next payload belongs to a PING's ACK.
    pong: bool,
    /// The client has acknowledged the shutdown PING.
    begun: bool,
    /// Offsets of the type bytes to overwrite in the current read.
    found: Vec<usize>,
}

impl GoawayFilter {
    /// Inspects a frame header that ends at offset `end` of the current read. If its type byte was in an earlier read,
    /// the frame cannot be hidden, and h2 ends the connection.
    pub(crate) fn frame(&mut self, header: &[u8; HEADER], end: usize) {
        let [_, _, _, kind, flags, stream @ ..] = *header;
        let stream = u32::from_be_bytes(stream);
        self.pong = kind == PING && flags & FLAG_1 != 0;
        match kind {
            HEADERS if !self.begun => self.newest = self.newest.max(stream),
            WINDOW_UPDATE if self.begun && stream > self.newest => {
                self.found.extend(end.checked_sub(HEADER - KIND));
            }
            _ => {}
        }
    }

    /// Inspects the first byte of a payload chunk.
    pub(crate) fn payload(&mut self, first: u8) {
        self.begun |= std::mem::take(&mut self.pong) && first == LAST_PING;
    }

    /// Overwrites the types of the frames found in the current read.
    pub(crate) fn hide(&mut self, read: &mut [u8]) {
        for kind in self.found.drain(..) {
            read[kind] = UNKNOWN;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;
    use crate::grpc::{Calm, Rejects, preface::PREFACE};

    fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
        let length = u8::try_from(payload.len()).expect("small");
        [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
    }

    #[tokio::test]
    async fn windows_of_streams_that_come_too_late_are_hidden_and_no_others() {
        let begins = |stream| frame(HEADERS, 4, stream, &[0x82; 50]);
        let window = |stream| frame(WINDOW_UPDATE, 0, stream, &[0, 0, 0, 9]);
        let pong = |first| frame(PING, FLAG_1, 0, &[first, 0, 0, 0, 0, 0, 0, 0]);
        let before =
            [PREFACE, &begins(1), &pong(0x3b), &begins(3), &window(3), &pong(LAST_PING), &begins(5)].concat();
        let sent = [&before[..], &window(5), &window(3), &window(0)].concat();
        let mut wanted = sent.clone();
        wanted[before.len() + KIND] = UNKNOWN;
        let (mut client, server) = tokio::io::duplex(1024);
        let mut server = Calm::new(server, Arc::new(Rejects::new("test")));
        client.write_all(&sent).await.expect("room");
        let mut got = vec![0; sent.len()];
        server.read_exact(&mut got).await.expect("all of it");
        assert_eq!(got, wanted);
    }
}
