//! The table: one file per row, in the order in which it is printed.

mod activate;
mod ask_key;
mod ask_one;
pub mod commit;
mod edge;
mod failover;
mod game;
mod idle_bytes;
mod idle_cluster;
mod index;
mod lease;
mod mailbox;
mod overload;
mod placement;
mod probes;
mod remote;
mod state_write;
mod tell;
mod timers;

use crate::row::Row;

/// Every row, in the order in which the table prints them.
pub const ROWS: &[Row] = &[
    ask_key::ROW,
    ask_one::ROW,
    tell::ROW,
    mailbox::ROW,
    activate::ROW,
    idle_bytes::ROW,
    remote::ROW_64,
    remote::ROW_256,
    remote::ROW_ONE,
    lease::ROW,
    state_write::ROW,
    state_write::ROW_HISTORY,
    index::page::POSTGRES,
    index::page::SIZE,
    index::save::BUILT_IN,
    index::save::POSTGRES,
    idle_cluster::ROW,
    failover::ROW,
    overload::ROW,
    timers::ROW,
    placement::ROW,
    probes::ROW,
    commit::transfer::UNIFORM,
    commit::transfer::SKEWED,
    commit::send::ROW,
    commit::task::ROW,
    commit::hot::ROW,
    commit::topic::ROW,
    commit::slow_store::READERS,
    commit::slow_store::ONCE,
    commit::fair::UNIFORM_1,
    commit::fair::UNIFORM_3,
    commit::fair::SKEWED_1,
    commit::fair::SKEWED_3,
    commit::fair::SHOP,
    edge::idle::PLAIN,
    edge::idle::TLS,
    edge::idle::MANY,
    edge::idle::MANY_TLS,
    edge::room::FANOUT,
    edge::room::FLOOD,
    edge::view::ROW,
    edge::near::ROW,
    edge::slow::ROW,
    game::CALLS,
    game::STORM,
];
