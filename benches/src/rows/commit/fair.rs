//! Transfers beside PostgreSQL, like for like: both have as many synced copies, and their callers in another process.

use super::{
    bank::Hosting,
    transfer::{ZIPF, in_sql, transfers},
};
use crate::{
    floors::sql::{
        Copies::{One, Three},
        Draw::{Shop, Uniform},
        PROGRAM,
    },
    row::{Goal, Row, Side},
};

const POSTGRES: &str = "PostgreSQL";
const NONE_FAILS: Goal = Goal::at_most("failed", 0.0);

/// Measures transfers that seldom meet, with one copy.
pub const UNIFORM_1: Row = Row {
    name: "fair-transfer-1",
    work: "64 tasks move 1 between two random accounts of 10,000; then one task alone (`one_`). The callers, the accounts \
           and one member that syncs every write each have a process. Every balance is checked. Beside it one \
           PostgreSQL server that syncs, called as in commit-transfer",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Apart(1, One), Uniform, size)),
        Side::new(POSTGRES, |size| in_sql(One, Uniform, size)).needs(PROGRAM),
    ],
    goals: &[Goal::at_least("per_s", 1.8).times(POSTGRES), NONE_FAILS],
    peers: &[],
    missing: &[],
};

/// The same with three copies.
pub const UNIFORM_3: Row = Row {
    name: "fair-transfer-3",
    work: "as fair-transfer-1, with three members. PostgreSQL has two replicas, of which one must have synced",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Apart(1, Three), Uniform, size)),
        Side::new(POSTGRES, |size| in_sql(Three, Uniform, size)).needs(PROGRAM),
    ],
    goals: &[
        Goal::at_least("per_s", 2.5).times(POSTGRES),
        Goal::at_least("one_per_s", 1.0).times(POSTGRES),
        NONE_FAILS,
    ],
    ..UNIFORM_1
};

/// Measures transfers that mostly want the same few accounts, with one copy.
pub const SKEWED_1: Row = Row {
    name: "fair-zipf-1",
    work: "as fair-transfer-1, with the accounts drawn as in commit-zipf",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Apart(1, One), ZIPF, size)),
        Side::new(POSTGRES, |size| in_sql(One, ZIPF, size)).needs(PROGRAM),
    ],
    goals: &[Goal::at_least("per_s", 1.2).times(POSTGRES), NONE_FAILS],
    ..UNIFORM_1
};

/// The same with three copies.
pub const SKEWED_3: Row = Row {
    name: "fair-zipf-3",
    work: "as fair-transfer-3, with the accounts drawn as in commit-zipf",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Apart(1, Three), ZIPF, size)),
        Side::new(POSTGRES, |size| in_sql(Three, ZIPF, size)).needs(PROGRAM),
    ],
    goals: &[Goal::at_least("per_s", 3.0).times(POSTGRES), NONE_FAILS],
    ..UNIFORM_1
};

/// Measures transactions from three nodes that all change one grain.
pub const SHOP: Row = Row {
    name: "fair-shop",
    work: "as fair-transfer-3, with the accounts placed by hash on three nodes. Each transfer begins at a random player, \
           and pays the same account, the shop. PostgreSQL locks the shop's row last",
    sides: &[
        Side::new("millet", |size| transfers(Hosting::Apart(3, Three), Shop, size)),
        Side::new(POSTGRES, |size| in_sql(Three, Shop, size)).needs(PROGRAM),
    ],
    goals: &[Goal::at_least("per_s", 2.0).times(POSTGRES), NONE_FAILS],
    ..UNIFORM_1
};
