//! The client edge: where players connect, over WebSocket or TCP.
//!
//! A connection is a socket on a gateway. What must outlive the socket is a grain (`millet-edge-grains`). The rules
//! that comments cite by number have their controls in `testkit/model`.
//!
//! Pure:
//! - [`wire`]: packets, and their framing on a socket.
//! - [`link`]: one connection at its gateway: handshake, login, calls, limits.
//! - [`login`]: one user's session, as the grain `millet.User` keeps it.
//! - [`stream`]: numbered messages, at their owner and in a gateway's copy.
//! - [`hub`]: a member's place in such a copy.
//! - [`view`]: values that clients watch, between a grain's node and a gateway's copy.
//! - `connection_id`: a connection's id and stage, which [`protocol`] exports.
//! - [`protocol`]: what gateways and grains ask each other. [`routes`]: what clients may call. `repeats`: and repeat.
//! - [`middleware`]: the application's code around calls. [`rules`]: settings that change while a gateway runs.
//! - `later`: the messages of replies that come after their turn.
//! - [`proxy`]: the address of a client behind a proxy. [`bans`]: who is kept out.
//!
//! Drivers: [`listen`] is the gateway; [`bot`] is a client for tests and load.

pub mod bans;
pub mod bot;
pub mod budget;
mod connection_id;
pub mod hub;
mod later;
pub mod limits;
pub mod link;
pub mod listen;
pub mod login;
pub mod middleware;
pub mod protocol;
pub mod proxy;
mod reason;
mod repeats;
pub mod routes;
pub mod rules;
pub mod stream;
pub mod view;
pub mod wire;

pub use reason::{Farewell, Reason};

/// A connection's bytes, with or without TLS.
pub trait Socket: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin {}
impl<T: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin> Socket for T {}
