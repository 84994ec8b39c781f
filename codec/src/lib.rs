//! Values as bytes: every form in which a user's value is stored, sent or compared.
//!
//! - [`json`]: JSON that is read back as what was written, for states and JSON calls, and MessagePack for arguments.
//! - [`calls`]: the arguments and results of methods. Generated code calls it, as `millet::client::codec`.
//! - [`stream`]: the pages of a method that answers with a stream.
//! - [`patch`]: snapshots of JSON values and the patches between them, for views.
//! - [`manifest`]: the shapes of a build's types, and the comparison of two builds.
//!
//! Nothing here knows a socket or a grain, so nodes and callers outside the cluster share it.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod calls;
pub mod json;
pub mod manifest;
pub mod patch;
pub mod stream;
