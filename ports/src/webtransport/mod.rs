//! Players' connections over WebTransport (docs/clients/webtransport.md).
//!
//! Over TCP, one lost packet delays everything behind it (head-of-line blocking), which makes positions in a game late.
//! WebTransport runs on QUIC, and gives a browser unreliable datagrams beside reliable streams. This module is only the
//! transport, built on quinn. It hands the gateway one stream and the datagrams. The gateway serves that stream as it serves
//! a TCP socket, so no rule of sessions lives here.
//!
//! Invariants:
//!
//! - A QUIC connection has one session, in which the client opens one stream. Other streams are never read.
//! - Any datagram may be dropped: it only brings sooner what the stream brings too, or replaces.
//! - Buffers and unfinished handshakes are bounded (C5). Under load, a client first proves its address with a QUIC Retry.
//!
//! For example, a browser learns the port from `GET /gateways`, with the certificate's hashes if that is self-made. It
//! completes the QUIC handshake, sends the HTTP/3 CONNECT request, and opens its stream. The listener then calls
//! `Gateway::accept_webtransport`, and the client goes on with the ordinary handshake packet.
//!
//! - `listener`: accepts connections. `handshakes`: limits those that are under way.
//! - `session`: HTTP/3 up to the client's stream, and the close. `socket`: that stream and the datagrams.
//! - `certificate`: from files, or self-made. `endpoint`: quinn's limits and tasks. `congestion`: its congestion control.

mod certificate;
mod congestion;
mod endpoint;
mod handshakes;
mod listener;
mod session;
mod socket;
#[cfg(test)]
mod tests;

pub use certificate::CurrentTls;
pub use listener::{Options, serve};
