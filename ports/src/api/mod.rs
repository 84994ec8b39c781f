//! The port `api`: grain calls from outside the cluster, by gRPC ([`Api`]) or plain POST ([`PlainPost`]).
//!
//! A server mounts [`router`] on its API listener. [`JsonCaller`] makes such calls within the process. Calls leave
//! through `millet_core::Caller`; this module finds no grain and runs no turn. The connection guards, status repair,
//! health and reflection are re-exported from `grpc`.

#![cfg_attr(not(feature = "reflection"), allow(dead_code, reason = "the router uses it"))]

mod byte_budget;
mod callers;
mod descriptors;
mod events;
mod headers;
mod interfaces;
mod json;
mod json_caller;
mod json_form;
mod post;
mod protocol;
mod request_id;
#[cfg(feature = "reflection")]
mod router;
mod service;
mod shown_arguments;
mod streaming;
mod validate;

pub use byte_budget::API_BYTES;
pub use callers::{TOKEN_ENTRY, token_in};
pub use interfaces::{CodeOf, Interface, InterfaceError, Interfaces, KeyOf};
pub use json_caller::{JsonCall, JsonCaller};
pub use json_form::{JsonMessage, JsonMethod};
pub use post::{PlainPost, Posted};
#[cfg(feature = "reflection")]
pub use router::router;
pub use service::{API_CALLS, Api};
pub use streaming::API_STREAMS;

#[cfg(feature = "reflection")]
pub use crate::grpc::add_reflection;
pub use crate::grpc::{
    CONTROL_FRAMES, CONTROL_FRAMES_PER_SECOND, Calm, FIRST_BYTES, HTTP1_ANSWER, HTTP1_HEAD, Health, Opening,
    Prompt, Questions, Reject, Rejects, Repair, Repaired, Seats, discard, discard_request, health_service,
};
