//! Hands the driver a socket that has finished its TLS negotiation, with the hash for SCRAM's channel binding
//! (`tls-server-end-point`, RFC 5929).

use std::{
    convert::Infallible,
    future::{Ready, ready},
    io,
    pin::Pin,
    task::{Context, Poll},
};

use aws_lc_rs::digest::{self, Algorithm, SHA224, SHA256, SHA384, SHA512};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

use crate::deps::Socket;

pub(super) type Driver = tokio_postgres::Connection<Channel, Channel>;

pub(super) struct Channel {
    pub(super) socket: Box<dyn Socket>,
    pub(super) security: Security,
}

#[derive(Clone)]
pub(super) enum Security {
    Plain,
    /// Plain text, after an attempt with TLS has failed.
    Fallback {
        why: String,
    },
    Tls {
        certificate_hash: Option<Vec<u8>>,
    },
}

/// Stands in for the driver's handshake.
pub(super) struct Established;

/// Hashes a certificate as its signature does. `None` if that has no hash function, as Ed25519.
pub(super) fn certificate_hash(certificate: &[u8]) -> Option<Vec<u8>> {
    let algorithm = hash_function(fields(certificate)?.get(1)?)?;
    Some(digest::digest(algorithm, certificate).as_ref().to_vec())
}

/// Takes an `AlgorithmIdentifier`. SHA-256 replaces MD5 and SHA-1.
fn hash_function(identifier: &[u8]) -> Option<&'static Algorithm> {
    const RSA_PSS: [u64; 7] = [1, 2, 840, 113_549, 1, 1, 10];
    let mut id = object_id(identifier)?;
    if id == RSA_PSS {
        // Its first parameter names the hash, unless that is SHA-1.
        let named = fields(fields(identifier)?.get(1)?)?.first().and_then(|first| {
            yasna::parse_der(first, |it| it.read_tagged(yasna::Tag::context(0), |it| it.read_der())).ok()
        });
        let Some(named) = named else { return Some(&SHA256) };
        id = object_id(&named)?;
    }
    // With RSA, with ECDSA, and alone.
    match id[..] {
        [1, 2, 840, 113_549, 1, 1, 4 | 5] | [1, 2, 840, 10_045, 4, 1] => Some(&SHA256),
        [1, 2, 840, 113_549, 1, 1, 14] | [1, 2, 840, 10_045, 4, 3, 1] | [2, 16, 840, 1, 101, 3, 4, 2, 4] => {
            Some(&SHA224)
        }
        [1, 2, 840, 113_549, 1, 1, 11] | [1, 2, 840, 10_045, 4, 3, 2] | [2, 16, 840, 1, 101, 3, 4, 2, 1] => {
            Some(&SHA256)
        }
        [1, 2, 840, 113_549, 1, 1, 12] | [1, 2, 840, 10_045, 4, 3, 3] | [2, 16, 840, 1, 101, 3, 4, 2, 2] => {
            Some(&SHA384)
        }
        [1, 2, 840, 113_549, 1, 1, 13] | [1, 2, 840, 10_045, 4, 3, 4] | [2, 16, 840, 1, 101, 3, 4, 2, 3] => {
            Some(&SHA512)
        }
        _ => None,
    }
}

fn object_id(identifier: &[u8]) -> Option<Vec<u64>> {
    Some(yasna::parse_der(fields(identifier)?.first()?, |it| it.read_oid()).ok()?.into_components())
}

fn fields(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(sequence, |it| it.collect_sequence_of(|it| it.read_der())).ok()
}

impl TlsConnect<Channel> for Established {
    type Stream = Channel;
    type Error = Infallible;
    type Future = Ready<Result<Channel, Infallible>>;

    fn connect(self, channel: Channel) -> Self::Future {
        ready(Ok(channel))
    }
}

impl TlsStream for Channel {
    fn channel_binding(&self) -> ChannelBinding {
        match &self.security {
            Security::Tls { certificate_hash: Some(hash) } => {
                ChannelBinding::tls_server_end_point(hash.clone())
            }
            Security::Tls { .. } | Security::Plain | Security::Fallback { .. } => ChannelBinding::none(),
        }
    }
}

impl AsyncRead for Channel {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Channel {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
