//! Indexes on whole nodes (G16, K1 to K5). `proof/programs` compares queries with scans after generated histories.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

mod builds;
mod queries;
mod shop;
mod unique;

use std::process::Command;

#[test]
fn without_its_rule_each_test_of_indexes_fails() {
    for (rule, test) in [
        ("G16", "g16_a_query_is_refused_while_"),
        ("K3Mark", "k3_a_rollback_leaves_"),
        ("K3Fill", "k3_a_grain_that_changes_under_"),
        ("K4", "k4_a_claim_waits_"),
        ("K5", "k5_an_erased_grain_"),
    ] {
        let run =
            Command::new(std::env::current_exe().unwrap()).arg(test).env("MILLET_RULE_OFF", rule).output();
        let said = String::from_utf8(run.unwrap().stdout).unwrap();
        assert!(said.contains("0 passed; 1 failed") && !said.contains("names no rule"), "{rule}: {said}");
    }
}
