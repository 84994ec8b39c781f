//! TLS and token authentication. Both are off unless `[security]` enables them.
//!
//! - `setup`: reads the settings into a [`Security`]. `absent`: stubs for a build without TLS.
//! - `identity`: validates a node's certificate. `port_certificate`: the certificate that a port presents.
//! - `validity`: when a certificate is valid. `expiry`: warns before it expires.
//! - `dev_ca`: a CA for development.
//! - `tls`: a network that speaks TLS on top of another one.
//! - `reasons`: describes and counts failed handshakes.
//! - `idle_handshakes`: evicts idle connections at the handshake limit.
//! - `access`: the authentication layer. `tokens`, `jwt`: callers' tokens. `keys`, `jwk`: the keys that verify them.
//! - `grant`: which role may call what on the port `api`.
//! - `key_kind`, `der`: signature verification for each kind of key, and its encoding.
//! - `client_tokens`: the login tokens of a gateway's clients. `published`, `download`: their keys from a URL.
//! - `https`: outgoing requests. `authorities`: the CAs that they trust. `issuer`: ID tokens, for a program's own logins.
//! - `causes`: why a token was refused, for the log.
//! - `watched`: files that are reloaded when they change.
//!
//! Roles and levels are in `world/src/config/rights.rs`, which every build of a node has.

#![cfg_attr(not(feature = "tls"), allow(unused, reason = "only the parts that are left out use it"))]

#[cfg(not(feature = "tls"))]
mod absent;
pub mod access;
#[cfg(feature = "tls")]
mod authorities;
#[cfg(feature = "tls")]
mod causes;
#[cfg(feature = "tls")]
mod client_tokens;
#[cfg(feature = "tls")]
mod der;
#[cfg(feature = "tls")]
mod dev_ca;
#[cfg(feature = "tls")]
mod download;
#[cfg(feature = "tls")]
mod expiry;
#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
pub mod fuzzing;
mod grant;
#[cfg(feature = "tls")]
pub mod https;
#[cfg(feature = "tls")]
mod identity;
#[cfg(feature = "tls")]
mod idle_handshakes;
#[cfg(feature = "tls")]
pub mod issuer;
#[cfg(feature = "tls")]
mod jwk;
#[cfg(feature = "tls")]
mod jwt;
#[cfg(feature = "tls")]
mod key_kind;
#[cfg(feature = "tls")]
mod keys;
#[cfg(feature = "tls")]
mod port_certificate;
#[cfg(feature = "tls")]
mod published;
#[cfg(feature = "tls")]
mod reasons;
#[cfg(feature = "tls")]
mod setup;
#[cfg(feature = "tls")]
mod tls;
#[cfg(feature = "tls")]
mod tokens;
#[cfg(feature = "tls")]
mod validity;
#[cfg(feature = "tls")]
mod watched;

use std::{fmt, net::SocketAddr, time::Duration};

pub use millet_world::config::{
    ports::Door,
    rights::{Bearer, Denied, Level, Role},
};

#[cfg(not(feature = "tls"))]
pub use self::absent::{Current, Expiry, Refusals, Security, Tokens};
#[cfg(feature = "tls")]
pub use self::{expiry::Expiry, reasons::Refusals, setup::Security, tokens::Tokens, watched::Current};

/// In seconds.
const DAY: u64 = 24 * 3600;

/// Why a node cannot start with its `[security]` settings.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecurityError {
    /// A file cannot be used.
    #[error("{path} (security.{key}) {why}")]
    File {
        /// The setting that names the file.
        key: &'static str,
        /// The file's path.
        path: String,
        /// The problem, and how to correct it.
        why: String,
    },
    /// Traffic would leave this machine unencrypted.
    #[error(
        "{key} is {addr}, beyond this machine, and the node has no certificate; set security.ca_file, \
         cert_file and key_file, or security.dev_ca_dir for development, or accept plaintext with \
         security.allow_plaintext = true"
    )]
    Plaintext {
        /// The setting that names the address.
        key: &'static str,
        /// The address of the listener or peer.
        addr: String,
    },
    /// Client traffic would leave this machine unencrypted.
    #[error(
        "node.client_listen is {addr}, beyond this machine, and the port has no certificate; set \
         security.client_cert_file and client_key_file, or security.client_plaintext = true behind a load balancer \
         that ends TLS"
    )]
    ClientPlaintext {
        /// The listen address.
        addr: SocketAddr,
    },
    /// The build has no TLS, and the settings need it.
    #[error(
        "{key} is {value:?}, which needs certificates or tokens; build with the feature `tls` of millet-lite"
    )]
    NoTls {
        /// The setting that needs TLS.
        key: &'static str,
        /// The setting's value: a file, or an address beyond this machine.
        value: String,
    },
}

/// The host in `host:port`.
pub fn host(addr: &str) -> &str {
    let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host);
    host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host)
}

/// Displays a duration in days, or in hours if it is under two days.
pub struct Days(pub Duration);

impl fmt::Display for Days {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_secs() {
            secs if secs < 2 * DAY => write!(f, "{} h", secs / 3600),
            secs => write!(f, "{} days", secs / DAY),
        }
    }
}
