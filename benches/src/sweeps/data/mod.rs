//! Both stores against the amount of data. `saves`, `large`, `table`, `rank` and `pgbench` are the sweeps. They share `rig`
//! (the processes), `load` (the callers), `usage` (what the kernel counts), `admin` (an operator's requests) and `player`
//! (the grain).

mod admin;
pub mod large;
mod load;
pub mod pgbench;
mod player;
pub mod rank;
mod rig;
pub mod saves;
pub mod table;
mod usage;

pub use self::{
    load::Load,
    rig::{Rig, Store, seconds, wait},
    usage::{Usage, cpu_us},
};
