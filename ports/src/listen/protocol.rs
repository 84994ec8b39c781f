//! Sets every connection limit of hyper and h2, so that new defaults in those crates change nothing here.
//! docs/config.md ("Limits of the ports") lists the limits that a client can reach.

use std::time::Duration;

use hyper_util::{
    rt::{TokioExecutor, TokioTimer},
    server::conn::auto,
};
use millet_world::net;

use super::Speaks;
use crate::grpc::{CONTROL_FRAMES, FIRST_BYTES, HTTP1_HEAD};

/// Streams one connection may have open: half-open ones cost memory.
pub(super) const STREAMS: u32 = 1024;
/// Streams per connection on the admin port. Tools need only a few, and each may hold an unread response.
#[doc(hidden)]
pub const ADMIN_STREAMS: u32 = 32;
/// HTTP/2's initial maximum frame size, and the smallest that it allows.
const FRAME: u32 = 16 * 1024;
/// Bytes of one response that are buffered for a client that does not read.
const SEND_BUFFER_BYTES: usize = 400 * 1024;
/// Streams that a client may reset before we accept them: while this process is paused, all its calls may time out.
/// h2's default ends the whole connection after 20. Each stream briefly costs about 5 KiB.
const PENDING_RESETS: usize = 8 * 1024;
/// Streams that we may reset for the client's errors, over a connection's life.
const ERROR_RESETS: usize = CONTROL_FRAMES as usize;

/// The idle timeout of HTTP/1.1. It exceeds the minute of load balancers, whose request would fail if it met our close.
const HTTP1_IDLE: Duration = Duration::from_secs(75);

pub(super) fn builder(speaks: Option<Speaks>) -> auto::Builder<TokioExecutor> {
    let builder = auto::Builder::new(TokioExecutor::new());
    let (mut builder, streams) = match speaks {
        Some(Speaks::GrpcAndGet) => (builder, ADMIN_STREAMS),
        Some(Speaks::Calls) => (builder, STREAMS),
        Some(Speaks::Grpc) | None => (builder.http2_only(), STREAMS),
    };
    let is_kept = speaks == Some(Speaks::Calls);
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(if is_kept { HTTP1_IDLE } else { FIRST_BYTES })
        .max_buf_size(2 * HTTP1_HEAD)
        .keep_alive(is_kept);
    builder
        .http2()
        .timer(TokioTimer::new())
        .adaptive_window(false)
        .initial_stream_window_size(net::STREAM_WINDOW)
        .initial_connection_window_size(net::CONNECTION_WINDOW)
        .max_frame_size(FRAME)
        .max_header_list_size(net::HEADERS)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        .max_concurrent_streams(streams)
        .max_pending_accept_reset_streams(PENDING_RESETS)
        .max_local_error_reset_streams(ERROR_RESETS)
        .keep_alive_interval(net::HTTP2_KEEPALIVE)
        .keep_alive_timeout(net::HTTP2_KEEPALIVE);
    builder
}
