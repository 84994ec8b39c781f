//! Counts rejected connections by reason. Logs only when a count doubles, so an attacker cannot fill the log.

use std::{
    fmt,
    sync::atomic::{AtomicU64, Ordering},
};

use crate::grpc::reset_limit::PortResets;

/// Why a connection was turned away.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reject {
    /// It did not send a whole HTTP/2 preface in time.
    Silent,
    /// It began with a TLS handshake.
    Tls,
    /// It began with a request of HTTP/1.
    Http1,
    /// It began with something else.
    Garbage,
    /// It exceeded the limit on control frames, or its port's limit on resets.
    Flood,
    /// The port was at its connection limit, and rejected the new connection or evicted an idle one.
    Full,
}

impl Reject {
    /// All reasons, in the order of their counters.
    pub const ALL: [Self; 6] = [Self::Silent, Self::Tls, Self::Http1, Self::Garbage, Self::Flood, Self::Full];

    /// The label value in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Silent => "silent",
            Self::Tls => "spoke_tls",
            Self::Http1 => "spoke_http1",
            Self::Garbage => "garbage",
            Self::Flood => "flood",
            Self::Full => "full",
        }
    }
}

impl fmt::Display for Reject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Silent => "the connection was silent before its HTTP/2 preface",
            Self::Tls => "the client spoke TLS to a plaintext port; connect without TLS",
            Self::Http1 => "the client spoke HTTP/1; this port speaks gRPC, which is HTTP/2 (the api port also takes POST)",
            Self::Garbage => "the connection did not begin with an HTTP/2 preface; this port speaks gRPC",
            Self::Flood => "too many control frames (too_many_pings); slow down",
            Self::Full => "the port has as many connections as it takes; close some",
        })
    }
}

/// One listener's counts of rejected connections, and the allowance of resets that its connections share.
#[derive(Debug)]
pub struct Rejects {
    listener: &'static str,
    counts: [AtomicU64; Reject::ALL.len()],
    pub(super) resets: PortResets,
}

impl Rejects {
    /// Starts at zero. `listener` names the port in the log.
    pub fn new(listener: &'static str) -> Self {
        Self { listener, counts: Default::default(), resets: PortResets::default() }
    }

    /// How many connections were turned away for this reason.
    pub fn count(&self, reject: Reject) -> u64 {
        self.counts[reject as usize].load(Ordering::Relaxed)
    }

    pub(crate) fn note(&self, reject: Reject) {
        let count = self.counts[reject as usize].fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            tracing::warn!(listener = self.listener, count, "connections were turned away: {reject}");
        }
    }
}
