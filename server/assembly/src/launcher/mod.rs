//! The launcher, `millet run -- command …`: starts a node as its child and closes the node's session at once
//! when the node is proven dead (rule R18), so that nobody waits for its expiry. A process of its own, which
//! knows nothing but what the child tells it; whatever it does not see for certain is left to the expiry.
//!
//! - `watch`: what may be concluded from what was seen; pure.
//! - `message`: what the child says. Its side is `adapters/launcher`.
//! - `closing`: asks the metadata members.
//! - `process`: the process work. The system's calls are in `world/src/launch.rs`; Linux only.
//! - `absent`: the refusal on other systems.

#[cfg(all(not(target_os = "linux"), feature = "cluster"))]
mod absent;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod closing;
mod message;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod process;
#[cfg(all(target_os = "linux", feature = "cluster"))]
mod watch;

#[cfg(all(not(target_os = "linux"), feature = "cluster"))]
pub use absent::{LaunchError, run};
pub use message::{Papers, Registration, Said};
#[cfg(all(target_os = "linux", feature = "cluster"))]
pub use process::{LaunchError, run};
