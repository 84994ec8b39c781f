//! A change of a type's number of shards.

use millet_core::control::Rule;
use millet_model::{
    check::prove,
    control,
    reshard::{self, Reshards},
};

const GROW: Reshards = Reshards { changes: 1, faults: 1 };

#[test]
fn d6_1_change_2_nodes_1_fault() {
    prove("grow", GROW);
}

#[test]
fn d6_2_changes_2_nodes_1_fault() {
    prove("grow and shrink", Reshards { changes: 2, ..GROW });
}

control!(control_d6_revoke_is_caught: Rule::D6Revoke, reshard::OVERLAP, GROW);
control!(control_d6_claim_is_caught: Rule::D6Claim, reshard::OVERLAP, GROW);
control!(control_d6_floor_is_caught: Rule::D6Floor, reshard::FENCED, GROW);
