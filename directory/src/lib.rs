//! The grain directory: finds the node that owns a grain, sends calls there, and tracks what this node owns.
//!
//! A grain may run on only one node at a time, and asking a consensus group for every call would be too slow. So
//! ownership rests on *leases*, and routing on a cache that may be stale:
//!
//! - A node holds one *session* with the metadata store, and renews it with keepalives. All its leases, of single
//!   grains or of whole shards, end with that session.
//! - Each lease has a *grant*: a fencing token that rises with every new owner.
//! - A caller guesses the owner from local data. A wrong guess is safe, because the receiver needs the lease to run the
//!   call. Without it, the receiver answers `Moved`.
//!
//! Invariants:
//!
//! - Nothing is claimed without a valid session (R4, R7).
//! - A grant that this node has given up is never used again (R1).
//! - The view of the cluster never goes back in revision (R8, R17).
//! - A call is resent only if its turn has not started (R13).
//!
//! Node A calls a leased grain that runs on node C:
//!
//! ```plain
//! A      has no cached route, so placement chooses B
//! A → B  the call. B asks the metadata store for the lease: C holds it, with grant 7
//! B → A  Moved { holder: C, grant: 7 }. A caches that route
//! A → C  the call, which runs. Later calls go straight to C
//! ```
//!
//! | part | pure rules and data | drivers |
//! |---|---|---|
//! | session | `keeper`, `keeper_table` | `keeper_loop` |
//! | view of the cluster | `view` | `watch` |
//! | ownership | `leases`, `shards`, `absence` | `claims`, `draining`, `handover` |
//! | routing | `cache`, `placement` | `locate`, `place`, `forward`, `trip` |
//!
//! [`Directory`] holds the parts together. The crate knows no tonic, no Raft and no activations: it reaches them
//! through [`Meta`], [`Peers`] and [`Residents`].

#![cfg_attr(not(test), deny(clippy::disallowed_methods, reason = "only the World touches the outside"))]

#[doc(hidden)]
pub mod absence;
mod backlog;
pub mod cache;
mod call_node;
mod census;
mod census_loop;
mod claims;
mod directory;
mod draining;
mod forward;
mod handover;
mod held_shard;
pub mod keeper;
pub mod keeper_loop;
pub mod keeper_table;
pub mod leases;
mod leaving;
mod locate;
pub mod metadata;
#[doc(hidden)]
pub mod neighbours;
mod node_call;
pub mod owners;
mod pauses;
pub mod peer;
mod place;
pub mod placement;
mod session_figures;
mod setup;
mod shard_hooks;
pub mod shards;
pub mod snowflake;
mod trip;
pub mod view;
mod watch;
mod wish;

pub use directory::Directory;
pub use handover::Left;
pub use held_shard::{Shard, ShardEnd};
pub use keeper::{Keeper, KeeperSettings};
pub use keeper_loop::{KeeperEvent, KeeperIdentity, Vitals, keeper_loop};
pub use metadata::{KeeperLink, Meta, ShardAck};
pub use millet_core::lease::{Acquired, Holder, MetaError};
#[doc(inline)]
pub use millet_core::session_timing::{self as timing, SessionTiming, TimingError};
pub use node_call::NodeCall;
pub use owners::{Answers, Carried, Claim, HandedTo, Owner, Owners, Residents};
pub use peer::{PeerId, Peers, Places, Sent};
pub use placement::{Host, Known, Placement, Rule};
pub use session_figures::SessionFigures;
pub use setup::{Deps, DirectoryConfig, TypeConfig};
#[doc(hidden)]
pub use shard_hooks::ShardListener;
pub use snowflake::NoId;
#[doc(hidden)]
pub use view::labels_marker;
pub use view::{Liveness, View};
