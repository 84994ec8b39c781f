//! Decides which node should get a shard or a grain.
//!
//! Load should be even, and a change of membership should move little, because each move interrupts grains. Plain
//! consistent hashing moves little, but is uneven for a few shards. So shards use consistent hashing with bounded
//! loads: a shard goes to the first node in its ring order that is below a cap. The assignment is also sticky: a plan
//! starts from the current table, and never recomputes it.
//!
//! Invariants (R27):
//!
//! - When a node dies, only its shards are placed again.
//! - When a node joins, shards move only to that node.
//! - No plan takes a node above its cap: its weighted share plus 5 %, or that share rounded up if this is more.
//! - Rebalancing is a separate step, with a bound on its moves.
//!
//! With 12 shards and equal weights:
//!
//! ```plain
//! A 4, B 4, C 4
//! C dies    `place` gives C's shards to A and B: A 6, B 6
//! D joins   `join` moves 4 shards to D, and none between A and B: A 4, B 4, D 4
//! ```
//!
//! The crate is pure: nodes and tables come in, and plans come out. It knows no lease, clock or network. A plan is only
//! a proposal, and the metadata store decides who owns what.
//!
//! - [`Ring`]: orders candidates by consistent hashing and by weight; decides nothing by itself.
//! - [`shards`]: the plans for shards.
//! - [`plan`]: forecasts for operators of what would move if nodes left or joined.
//! - [`policy`]: which node a leased grain is activated on. [`Rotation`]: the same by round robin.
//! - [`even`]: which leased grains move so that loads even out.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

pub mod even;
pub mod plan;
pub mod policy;
pub mod ring;
mod rotation;
pub mod shards;

pub use plan::{Forecast, Hosted, forecast, forecast_weighted};
pub use policy::{Ask, Candidate, GrainPolicy, Policy};
pub use ring::Ring;
pub use rotation::Rotation;
pub use shards::{Move, Placement, cap, join, place, place_evenly, rebalance};
