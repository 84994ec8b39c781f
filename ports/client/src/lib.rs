//! The client edge: the gateways to which players connect, over WebSocket or TCP.
//!
//! Connections break and gateways crash, but a player's session and messages must survive both. So a gateway holds only
//! sockets and caches. The session lives in the grain `millet.User`, and a room's messages in `millet.Room` (both in
//! `system-grains/src/players`). Messages have sequence numbers and stay in a bounded replay buffer, so a client can resume at
//! any gateway. These promises of docs/guarantees.md are the invariants; the E rules that comments cite keep them:
//!
//! - A user has one session for each device class. A login ends the older connection before it is answered (C1).
//! - The messages of a stream arrive in order and once, or the client is told of a gap (C2).
//! - A slow client delays no other client, and all buffers are bounded in bytes (C5).
//!
//! # The walk of a resume
//!
//! A player's connection to gateway A breaks, and the client comes back at gateway B.
//! `players/` is `system-grains/src/players`.
//!
//! 1. A's `listen/connection.rs` waits until none of the connection's calls can start, and reports the end to the user's
//!    grain. If A has crashed, `players/watches.rs` reports it when A's node session ends. The grace period begins.
//! 2. The client connects to B. It sends `millet.login` with the old connection's secret and its position in each stream.
//!    `link/session.rs` keeps the positions and hashes the secret. `listen/hub.rs` calls the user's grain, with retries.
//! 3. `players/user.rs` feeds the login to the state machine in `login/mod.rs`, and `login/record.rs` checks the secret.
//!    The grain asks B whether the client still waits (E5). If the old connection's end is not known yet, it tells A to end
//!    it, and normally waits at most 250 ms for that (E4).
//! 4. `players/user/driver.rs` stores the new connection (E3). Only then does `players/user/jobs.rs` send B the
//!    admission, which has the session's number and its rooms.
//! 5. B receives it in `listen/address.rs`. `link/places.rs` subscribes to the user's stream and to each room, from the
//!    client's positions (E27). If B has no copy of a stream, `listen/feeds.rs` attaches to the stream's grain, whose
//!    `stream/owner.rs` sends its replay buffer.
//! 6. B answers the login. `link/streams.rs` sends what follows each position, and `src/hub.rs` finds a gap where the copy
//!    no longer reaches back that far. Live messages follow by the same code (E13).
//!
//! # Modules
//!
//! - Pure state machines: [`wire`] (packets and framing), [`link`] (one connection), [`login`] (one user's sessions),
//!   [`stream`] (numbered messages), [`hub`] (a subscriber's cursor), [`view`] (watched values). The models in
//!   `proof/model` check the rules of sessions and streams, and switch each off with `sabotage!` to see it fail.
//! - Drivers: [`listen`] is the gateway. [`bot`] is a client for tests and load.
//! - Between nodes: [`protocol`] has the requests of gateways and grains, with `connection_id` and `later`.
//! - The application's part: [`routes`] (what clients may call), `repeats` (what they may retry), [`middleware`].
//! - Protection: [`limits`], [`budget`], [`bans`], [`proxy`], and the operator's [`rules`].

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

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
