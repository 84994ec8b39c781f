//! The address of a client behind a proxy. Pure.
//!
//! Limits before a login count by address (E32). Only a proxy that the operator has listed may name another address than
//! its own: in `X-Forwarded-For`, or by the PROXY protocol ([`read_header`]).

mod header;

pub use millet_core::gateway::Proxies;
pub(crate) use millet_core::gateway::{Network, mapped};

pub use self::header::{Header, read_header};
