//! How a node listens and dials. The players' protocol is the package in `ports/client`, and the admin service is `admin`.
//!
//! - [`listen`]: binds the ports, and serves HTTP on them.
//! - [`grpc`]: what the gRPC ports share: connection guards, status repair, health and reflection.
//! - [`security`]: certificates and tokens, for every port.
//! - [`api`]: the port `api`, for calls from outside the cluster.
//! - [`peer`]: the port `peer`, for calls between nodes.
//! - `webtransport`: players' connections over WebTransport, with the feature of that name.
//!
//! No module knows a grain's code. `contributing/crates.md` says which may import which.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod api;
pub mod grpc;
pub mod listen;
pub mod peer;
pub mod security;
#[cfg(feature = "webtransport")]
pub mod webtransport;
