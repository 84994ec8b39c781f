//! Both stores against the amount of data. `saves`, `table`, `rank` and `pgbench` are the sweeps. They share `rig` (the
//! processes), `load` (the callers), `usage` (what the kernel counts) and `player` (the grain).

mod load;
pub mod pgbench;
mod player;
pub mod rank;
mod rig;
pub mod saves;
pub mod table;
mod usage;
