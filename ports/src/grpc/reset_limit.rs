//! Bounds the requests that the clients of one port cancel (rapid reset, CVE-2023-44487). A limit for each connection
//! is not enough, because a flood opens more of them.
//!
//! A connection first spends resets of its own, which it earns slowly with time and quickly by being answered. Further
//! resets come from the port's token bucket. `frame_limit` closes only a connection that needs them and finds none, so a
//! flood takes nothing from a client that cancels a call now and then.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Resets that a port allows at once: three connections may cancel all that they queued during a stall.
const PORT_RESETS: u32 = 30_000;
/// The port's bucket refills at 2,000 resets a second.
const PORT_RESET_EVERY: Duration = Duration::from_micros(500);
/// Resets that a connection has without being answered. Few, because a flood gets them with each new connection.
const OWN_RESETS: u32 = 16;
/// Those refill at 4 a second.
const OWN_RESET_EVERY: Duration = Duration::from_millis(250);
/// A connection earns one reset for this many bytes of answers.
const BYTES_PER_RESET: usize = 64;
/// The most that it saves up in that way: all its streams, several times over.
const EARNED_RESETS: usize = 8 * 1024;

/// A token bucket, kept as the time at which it is full again. Pure.
#[derive(Debug, Default)]
struct Bucket {
    full_at: Option<Instant>,
}

impl Bucket {
    /// Takes one token of a bucket that holds `size` and gains one `every` so often.
    fn take(&mut self, size: u32, every: Duration, now: Instant) -> bool {
        let full_at = self.full_at.map_or(now, |at| at.max(now)) + every;
        let has_one = full_at <= now + every * size;
        if has_one {
            self.full_at = Some(full_at);
        }
        has_one
    }
}

/// The resets that the connections of a port share.
#[derive(Debug, Default)]
pub(crate) struct PortResets(Mutex<Bucket>);

/// The resets of one connection. Pure.
#[derive(Debug, Default)]
pub(crate) struct OwnResets {
    bucket: Bucket,
    /// Bytes of answers that have not paid for a reset yet.
    answered_bytes: usize,
    /// Bytes of acknowledgements that are still to be written. They are no answers.
    ack_bytes: usize,
}

impl OwnResets {
    /// Notes a frame that the port acknowledges with this many bytes.
    pub(crate) fn expect_ack(&mut self, bytes: usize) {
        self.ack_bytes = self.ack_bytes.saturating_add(bytes);
    }

    pub(crate) fn wrote(&mut self, bytes: usize) {
        let acks = self.ack_bytes.min(bytes);
        self.ack_bytes -= acks;
        self.answered_bytes = (self.answered_bytes + bytes - acks).min(EARNED_RESETS * BYTES_PER_RESET);
    }

    /// Pays for this many resets. False if neither the connection nor its port has them.
    pub(crate) fn spend(&mut self, resets: usize, port: &PortResets, now: Instant) -> bool {
        let earned = resets.min(self.answered_bytes / BYTES_PER_RESET);
        self.answered_bytes -= earned * BYTES_PER_RESET;
        (earned..resets).all(|_| {
            self.bucket.take(OWN_RESETS, OWN_RESET_EVERY, now)
                || port.0.lock().take(PORT_RESETS, PORT_RESET_EVERY, now)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

    use super::*;
    use crate::grpc::{
        Calm, Reject, Rejects,
        http2::{HEADERS, PING, RST_STREAM},
        preface::PREFACE,
    };

    struct Connection {
        client: DuplexStream,
        server: Calm<DuplexStream>,
    }

    impl Connection {
        async fn to(port: &Arc<Rejects>) -> Self {
            let (client, server) = tokio::io::duplex(1 << 20);
            let mut connection = Self { client, server: Calm::new(server, port.clone()) };
            assert!(connection.sends(PREFACE).await);
            connection
        }

        /// False if the port closes the connection.
        async fn sends(&mut self, bytes: &[u8]) -> bool {
            self.client.write_all(bytes).await.expect("room");
            self.server.read_exact(&mut vec![0; bytes.len()]).await.is_ok()
        }

        async fn cancels(&mut self, calls: usize) -> bool {
            let call =
                [0, 0, 1, HEADERS, 5, 0, 0, 0, 1, 0x83, 0, 0, 4, RST_STREAM, 0, 0, 0, 0, 1, 0, 0, 0, 8];
            self.sends(&call.repeat(calls)).await
        }
    }

    /// Opens 50 connections that each stay below the limit of one. Returns how many resets got through.
    async fn flood(port: &Arc<Rejects>) -> u32 {
        let mut passed = 0;
        for _ in 0..50 {
            passed += 1000 * u32::from(Connection::to(port).await.cancels(1000).await);
        }
        passed
    }

    /// Shows G6.
    #[tokio::test(start_paused = true)]
    async fn a_flood_of_resets_gains_nothing_from_more_connections() {
        let port = Arc::new(Rejects::new("test"));
        assert_eq!((flood(&port).await, port.count(Reject::Flood)), (PORT_RESETS, 20));
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(flood(&port).await, 2000);
        assert_eq!(flood(&Arc::new(Rejects::new("other"))).await, PORT_RESETS, "each port has its own");
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_closes_no_connection_that_cancels_now_and_then_or_is_answered() {
        let port = Arc::new(Rejects::new("test"));
        let (mut slow, mut busy) = (Connection::to(&port).await, Connection::to(&port).await);
        for _ in 0..20 {
            tokio::time::advance(Duration::from_secs(1)).await;
            flood(&port).await;
            assert!(slow.cancels(3).await, "it was never answered");
            assert!(Connection::to(&port).await.cancels(10).await, "it is new");
            busy.server.write_all(&[0; 20_000]).await.expect("room");
            assert!(busy.cancels(300).await);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pings_earn_no_resets() {
        let port = Arc::new(Rejects::new("test"));
        flood(&port).await;
        let mut pinging = Connection::to(&port).await;
        let pings = [0, 0, 8, PING, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8].repeat(2000);
        assert!(pinging.sends(&pings).await);
        pinging.server.write_all(&pings).await.expect("room");
        assert!(!pinging.cancels(100).await);
    }
}
