//! The port `admin`, for operators, probes and metrics collectors.
//!
//! - `service`: the admin service, which `milletctl` calls over gRPC.
//! - `metrics`: every metric of a node, and their text.
//! - `http`: the pages `livez`, `readyz`, `startupz` and `metrics`, and the console.
//! - `serving`: stacks these on one port.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod http;
pub mod metrics;
pub mod service;
pub mod serving;
