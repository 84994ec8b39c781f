//! The parsed settings of a gateway: its rules, route dictionary and trusted proxies. `config` checks them, and
//! `ports/client` applies them. Neither imports the other. Pure.

mod dictionary;
mod proxies;
mod rules;

pub use dictionary::{DICTIONARY_BYTES, Dictionary, ROUTE_BYTES};
pub use proxies::{Network, Proxies, mapped};
pub use rules::{RouteRate, Rules, Version};

/// The body of a packet from a client.
pub const PACKET_BYTES: usize = 64 * 1024;
