//! What connects the pure parts to the world: each adapter implements a trait of `directory` or `core`
//! over gRPC or a thread. No rule of ownership is decided here.

#[cfg(feature = "cluster")]
pub mod access;
#[cfg(feature = "cluster")]
pub mod admin;
pub mod caller;
#[cfg(feature = "cluster")]
pub mod http;
pub mod identity;
pub mod json;
pub mod keeper;
pub mod launcher;
pub mod listen;
pub mod local_meta;
#[cfg(feature = "cluster")]
pub mod meta;
#[cfg(feature = "otlp")]
pub mod otlp;
pub mod peer;
pub mod shard_stores;
