//! Where a client connects, and every limit that hyper and h2 have for such a connection, said here: whatever their next
//! versions take for a default, ours stay.

use std::time::Duration;

use millet_core::{Address, address, limits};
use tonic::transport;

use crate::{
    Options, Tls, connect,
    endpoint::{Endpoint, is_loopback},
};

/// What one answer may have under way before it is read.
const STREAM_WINDOW: u32 = 1024 * 1024;
/// What all answers of a connection may.
const CONNECTION_WINDOW: u32 = 8 * 1024 * 1024;
/// Headers of one answer. A node's are below 8 KiB.
const HEADERS: u32 = 16 * 1024;
/// A connection without calls is closed after so many probes that were not answered.
const PROBES: u32 = 3;
/// Calls under way on one connection: less than the 1,024 streams that a node's listener takes. One more
/// would wait inside the connection, where the end of the connection leaves it with an error that does not
/// say whether it was sent.
const STREAMS: usize = 1000;
/// What the system counts probes in.
const SECOND: Duration = Duration::from_secs(1);

/// An address that is none, or something that goes with it.
#[derive(Debug, thiserror::Error)]
pub enum BadAddress {
    /// It does not parse.
    #[error("{address:?} {why}")]
    Malformed {
        /// The address as the caller wrote it.
        address: String,
        /// What is wrong, and what to write.
        why: String,
    },
    /// There is none.
    #[error("no address; name at least one node's API listener")]
    None,
    /// The authority of the nodes' certificates cannot be used.
    #[error("{0}; it is a file of certificates (PEM)")]
    Authority(String),
    /// The token has characters that no header takes.
    #[error("the token has characters other than printable ASCII; is it the right file?")]
    Token,
    /// The token would travel in plaintext.
    #[error(
        "{address} is another machine, and without TLS everybody on the way there can read the token; name the \
         authority of the nodes' certificates, or leave the token out"
    )]
    Exposed {
        /// The address as the caller wrote it.
        address: String,
    },
}

/// An endpoint that connects on first use.
pub(crate) fn endpoint(address: &str, options: &Options, tls: Option<&Tls>) -> Result<Endpoint, BadAddress> {
    let malformed = |why: String| BadAddress::Malformed { address: address.to_owned(), why };
    if address.starts_with("https://") && tls.is_none() {
        return Err(malformed("needs the authority of the nodes' certificates, for TLS".into()));
    }
    let node = address::without_scheme(address);
    Address::parse(node).map_err(|e| malformed(e.why()))?;
    let endpoint = transport::Endpoint::from_shared(format!("http://{node}"))
        .map_err(|e| malformed(format!("is no address: {e}; write host:port")))?;
    let endpoint = endpoint
        .concurrency_limit(STREAMS)
        .tcp_keepalive(Some(options.keepalive.max(SECOND)))
        .tcp_keepalive_interval(Some((options.keepalive / PROBES).max(SECOND)))
        .tcp_keepalive_retries(Some(PROBES))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_adaptive_window(false)
        .http2_max_header_list_size(HEADERS)
        .http2_max_concurrent_reset_streams(limits::GIVEN_UP_CALLS)
        .http2_reset_stream_duration(limits::GIVEN_UP_FOR)
        .http2_max_local_error_reset_streams(limits::STRAY_FRAMES)
        .http2_keep_alive_interval(options.keepalive)
        .keep_alive_timeout(options.keepalive)
        .keep_alive_while_idle(false);
    let is_exposed = tls.is_none() && !endpoint.uri().host().is_some_and(is_loopback);
    let channel = match tls {
        Some(tls) => tls.lazy_for_calls(&endpoint, options.connect_timeout),
        None => {
            let mut tcp = connect::tcp(&endpoint);
            tcp.set_connect_timeout(Some(options.connect_timeout));
            connect::lazy(&endpoint, tcp)
        }
    };
    let mut endpoint = Endpoint::new(address.to_owned(), channel);
    endpoint.is_exposed = is_exposed;
    Ok(endpoint)
}
