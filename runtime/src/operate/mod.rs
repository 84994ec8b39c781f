//! What an operator can do: list grains (`inspect`), end or move one (`steer`), read or replace a `stored` state.
//! `moves` moves many grains at once, and `node_calls` answers other nodes.

pub(crate) mod inspect;
pub(crate) mod moves;
pub(crate) mod node_calls;
pub(crate) mod steer;
pub(crate) mod stored;
