//! The sweeps: one file each, in the order in which they are printed.

mod data;
mod grains;
mod leases;

pub use self::data::{Load, Rig, Store, Usage, cpu_us, rank::install as install_boards, seconds, wait};
use crate::sweep::Sweep;

/// Every sweep, in the order in which they are printed.
pub const SWEEPS: &[Sweep] = &[
    grains::SWEEP,
    leases::SWEEP,
    data::saves::BUILT_IN,
    data::saves::POSTGRES,
    data::large::SWEEP,
    data::table::BUILT_IN,
    data::table::POSTGRES,
    data::pgbench::SWEEP,
    data::rank::BUILT_IN,
    data::rank::POSTGRES,
];
