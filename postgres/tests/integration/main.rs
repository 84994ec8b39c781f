//! The store on real servers. With `MILLET_TEST_POSTGRES` set to a URL, the tests named `any_server` use that one.

mod budgets;
mod conformance;
mod failover;
mod health;
mod inboxes;
mod locks;
mod logins;
mod mistakes;
mod moving;
mod rig;
mod servers;
mod tables;
mod tap;

use millet_testkit::{process::said, skip, test_command};

#[test]
fn each_rule_has_a_test_that_fails_without_it() {
    if millet_test_postgres::program("initdb").is_none() {
        return skip("each_rule_has_a_test_that_fails_without_it", "postgresql");
    }
    for (rule, test) in [
        ("P1", "locks::p1_a_new_owner_waits_for_a_commit_that_has_passed_the_floor"),
        ("P5", "mistakes::p5_a_second_cluster_is_refused_until_it_adopts_on_any_server"),
        ("P6", "failover::p6_an_asynchronous_failover_is_told_and_ends_what_was_open"),
        ("P10", "failover::p10_only_what_the_replica_has_is_acknowledged_and_a_failover_keeps_it"),
    ] {
        let printed = said(test_command(test).env("MILLET_RULE_OFF", rule)).expect_err(rule).to_string();
        assert!(printed.contains(&format!("{rule} is broken")), "{printed}");
    }
}
