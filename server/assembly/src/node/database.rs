//! The database of `node.state_store`. `absent` stands in for `postgres` in a build without that feature.

#[cfg(not(feature = "postgres"))]
mod absent;
#[cfg(feature = "postgres")]
pub(crate) mod postgres;

#[cfg(not(feature = "postgres"))]
pub(super) use absent::{Checked, Postgres};
#[cfg(feature = "postgres")]
pub(super) use postgres::{Checked, Postgres};
#[cfg(feature = "postgres")]
pub use postgres::{drop_schema, read_database};

/// What a node has seen of its database.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct DatabaseFigures {
    /// Whether the node can use it now.
    pub is_up: bool,
    /// How often the node has dropped all activations of this store, as after a failover.
    pub resets: u64,
    /// How often the database lacked commits that it had acknowledged.
    pub losses: u64,
}
