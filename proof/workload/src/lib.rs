//! The grains and clients that simulation and torture run, and the history they write.
//!
//! - `grains`: what runs on nodes, written as a user would; [`install`] gives them to a node.
//! - `host`: what a process lends its grains; `leases`: what they held when.
//! - `recorder`: the history as it comes about.
//! - `way`: how a client gets into the cluster, in process or over the network.
//! - `load`: the clients; `ask`: their calls; `settings`: who does how much.
//! - `players`: clients of the gateways.
//! - `bank`: grains and callers of transactions, sends and requests with an id.
//! - `errands`: grains and callers of stored tasks.
//! - `read_back`: after the faults, and after the load.
//! - `store_register`: registers straight in a state store.
//!
//! Nothing here judges: that is the oracle's.

mod ask;
mod bank;
mod dice;
mod errands;
pub mod grains;
mod host;
mod leases;
mod load;
mod players;
mod read_back;
mod recorder;
mod settings;
mod stop;
mod store_register;
mod way;

pub use bank::{Bank, TrueTime};
pub use dice::Dice;
pub use errands::{Errands, Outside};
pub use grains::install;
pub use host::{Host, recorded};
pub use leases::Leases;
pub use load::client;
pub use players::Players;
pub use read_back::{converge, read_account, read_back};
pub use recorder::{Buffer, Recorder};
pub use settings::{Role, Settings};
pub use stop::Stop;
pub use store_register::{StoreRegisters, store_client};
pub use way::{Answer, InProcess, Switchable, Way};
