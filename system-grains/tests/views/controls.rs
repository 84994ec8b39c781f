//! Each rule is switched off in the product, and the test that is about it must fail.

use std::process::Command;

#[test]
fn without_its_rule_each_test_fails() {
    let mut unseen = vec![
        ("C7Lent", "c7_random_edits_"),
        ("Gate", "c7_nothing_is_shown_"),
        ("C7End", "c7_a_view_follows_"),
        ("C7Crash", "c7_a_view_follows_"),
        ("C7Fresh", "c7_a_watch_begins_"),
        ("C7Parts", "c7_a_hidden_value_"),
        ("C7Room", "c7_only_the_owner_"),
    ];
    unseen.retain(|(rule, test)| {
        let run =
            Command::new(std::env::current_exe().unwrap()).arg(test).env("MILLET_RULE_OFF", rule).output();
        let said = String::from_utf8(run.unwrap().stdout).unwrap();
        !said.contains("0 passed; 1 failed") || said.contains("names no rule")
    });
    assert_eq!(unseen, []);
}
