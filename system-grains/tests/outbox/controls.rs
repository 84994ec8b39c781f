//! Each rule is switched off in the product, and the test that is about it must fail.

use std::process::Command;

#[test]
fn without_its_rule_each_test_fails() {
    for (rule, test) in [
        ("E18", "e18_bytes_"),
        ("E18Told", "e18_an_expired_"),
        ("E19", "c3_a_push_waits_"),
        ("E19Id", "e19_an_acknowledgement_"),
        ("E19Hint", "c3_a_connected_"),
        ("E19Again", "e19_a_hint_"),
    ] {
        let run =
            Command::new(std::env::current_exe().unwrap()).arg(test).env("MILLET_RULE_OFF", rule).output();
        let said = String::from_utf8(run.unwrap().stdout).unwrap();
        let is_broken = said.contains("names no rule") || said.contains("without any crash");
        assert!(said.contains("0 passed; 1 failed") && !is_broken, "{rule}: {said}");
    }
}
