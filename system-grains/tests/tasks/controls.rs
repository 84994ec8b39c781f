//! Each rule is switched off in the product, and the test that is about it must fail.

use std::process::Command;

#[test]
fn without_its_rule_each_test_of_tasks_fails() {
    for (rule, test) in [
        ("G15", "g15_a_task_goes_on_"),
        ("W6", "w6_no_timed_method_"),
        ("W7", "w7_a_stored_step_"),
        ("W8", "w8_all_attempts_"),
        ("W8Count", "w8_a_death_"),
        ("W8Move", "w8_a_graceful_move_"),
        ("W9", "w9_a_cancel_drops_"),
        ("W9Undo", "w9_a_task_that_fails_"),
        ("W9Guess", "w9_an_unknown_outcome_"),
        ("W10", "w10_signals_that_come_early_"),
        ("W11", "w11_a_build_that_cannot_"),
    ] {
        let run =
            Command::new(std::env::current_exe().unwrap()).arg(test).env("MILLET_RULE_OFF", rule).output();
        let said = String::from_utf8(run.unwrap().stdout).unwrap();
        assert!(said.contains("0 passed; 1 failed") && !said.contains("names no rule"), "{rule}: {said}");
    }
}
