//! Callers outside the cluster: typed calls and calls by name over gRPC ([`Client`]), and the codecs that
//! generated code calls ([`codec`]).
//!
//! What a call's failure says about its turn is kept over the wire: `ran()` is `No` only where the
//! platform said so or the request surely never left this process; all else is `Unknown`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

mod client;
mod connect;
mod dial;
mod endpoint;
mod failure;
mod options;
pub mod stream;
#[cfg_attr(not(feature = "tls"), path = "no_tls.rs")]
mod tls;
mod wire;

pub use client::Client;
pub use dial::BadAddress;
pub use endpoint::{is_loopback, wants_tls};
#[doc(inline)]
pub use millet_codec::calls as codec;
pub use options::Options;
pub use tls::Tls;
