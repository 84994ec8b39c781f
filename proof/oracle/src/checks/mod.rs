//! The checkers: each a function from a run to findings, linear in the operations but for `register`.

mod bank;
mod converge;
mod epochs;
mod errands;
mod ids;
mod late;
mod leases;
mod ledger;
mod players;
mod register;
mod reminders;
pub(crate) mod surroundings;
mod transfers;
mod writes;

pub(crate) use epochs::session_of;
pub(crate) use leases::overlaps;
pub(crate) use surroundings::{effects, short_of};

use crate::findings::Findings;

/// Runs all of them.
pub(crate) fn all(findings: &mut Findings<'_>) {
    writes::check(findings);
    ledger::check(findings);
    epochs::check(findings);
    leases::check(findings);
    late::check(findings);
    register::check(findings);
    reminders::check(findings);
    ids::check(findings);
    transfers::check(findings);
    players::check(findings);
    bank::check(findings);
    errands::check(findings);
    converge::check(findings);
    surroundings::check(findings);
}
