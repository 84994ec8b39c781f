//! Test tools of the workspace: bounded waiting, a disk that forgets, clocks that are set by hand,
//! seeded entropy, other processes, an in-memory state store, and the conformance suite every state store passes.
//!
//! Used from tests only. The suite for store authors (`store-suite`) needs no async runtime.

mod clock;
mod entropy;
mod golden;
mod own_process;
#[cfg(feature = "tokio")]
mod ports;
pub mod sim_disk;
mod skip;
#[cfg(feature = "tokio")]
mod spawn;
#[cfg(feature = "store-suite")]
pub mod store_suite;
mod wait;

pub use clock::TestClock;
pub use entropy::SeededEntropy;
pub use golden::{blessed_data_version, is_blessing};
pub use millet_core::MemoryStore;
pub use millet_process as process;
pub use own_process::{ran_in_own_process, test_command, test_name};
#[cfg(feature = "tokio")]
pub use ports::free_addresses;
pub use sim_disk::{Cut, SimDisk};
pub use skip::{skip, skip_unprivileged};
#[cfg(feature = "tokio")]
pub use spawn::{StdThreads, TokioSpawner};
pub use wait::{SLOWDOWN, until};
#[cfg(feature = "tokio")]
pub use wait::{until_async, until_ok, until_some};
