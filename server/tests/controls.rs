//! Each rule is switched off in the product, and the test that is about it must fail for that reason.

use std::process::Command;

#[test]
fn without_its_rule_each_test_fails() {
    for (rule, test, harm) in [
        ("Exit", "r12_no_retry_leaves_", "a retry has left without a lease"),
        ("Repeatable", "a_crash_delays_a_safe_call_", "failed: unmarked"),
        ("HookHeld", "a_hand_over_waits_for_released_", "two owners at once"),
    ] {
        let mut command = Command::new(std::env::current_exe().unwrap());
        let output = command.args([test, "--nocapture"]).env("MILLET_RULE_OFF", rule).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(printed.contains("0 passed; 1 failed") && printed.contains(harm), "{rule}: {printed}");
    }
}
