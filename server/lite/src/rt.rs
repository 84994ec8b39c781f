//! The one root that generated code names (`::millet::rt`). Nothing here is meant to be written by hand.
//!
//! Callers' items come from `core` and are always there; what hosting needs comes from `runtime` and is
//! there with the feature `server`.

pub use bytes;
pub use bytes::Bytes;
pub use millet_client::codec;
pub use millet_core as core;
pub use millet_core::{
    AppError, CallError, ClientMark, ErrorKind, Event, GrainType, Key, KeyKind, Method, MethodId, MethodInfo,
    Outcome, PlatformError, Refusal, Service, ServiceInfo, callee, limits, marks, passed,
};
pub use {prost, prost_types, rmp_serde, serde, serde_json};

#[cfg(feature = "node")]
pub use millet_assembly::rt::*;
#[cfg(feature = "node")]
#[doc(no_inline)]
pub use millet_assembly::rt::{runtime, tokio};
