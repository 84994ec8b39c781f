//! Identity providers: Apple, Google, Steam and any OpenID Connect issuer.
//!
//! This folder turns a client's proof into a verified subject, and stores nothing. `accounts` has the routes and links.

mod apple;
mod grants;
mod identity;
mod provider;
mod steam;
mod subjects;
mod verifier;

pub(crate) use apple::Grant;
pub(crate) use grants::{exchange_code, revoke};
pub(crate) use identity::{Identity, UsedProofs};
pub use provider::Provider;
pub(crate) use verifier::{install, is_declared, names, read_subject, verify};
