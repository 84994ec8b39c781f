//! The port `admin`, for operators, probes and metrics collectors.
//!
//! - `service`: the admin service, which `milletctl` calls over gRPC.
//! - `metrics`: every metric of a node, and their text.
//! - `http`: the pages `livez`, `readyz`, `startupz` and `metrics`, and the console.
//! - `serving`: stacks these on one port.

pub mod http;
pub mod metrics;
pub mod service;
pub mod serving;
