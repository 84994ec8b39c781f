//! Each rule is switched off in the product, and the test that is about it must fail.

use std::process::Command;

#[test]
fn without_its_rule_each_test_fails() {
    let run = |rule: &str, test: &str| {
        let output = Command::new(std::env::current_exe().unwrap())
            .arg(test)
            .env("MILLET_RULE_OFF", rule)
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let controls = [
        ("T1 T2 T6", "t1_t2_t6_"),
        ("Q1 Q1Plain", "q1_nothing_is_heard_"),
        ("Q2", "q2_a_grain_"),
        ("Q3", "q3_a_failure_"),
        ("Q4", "q4_the_change_"),
        ("Q6", "q6_a_hand_over_"),
        ("Q7", "q7_a_commit_"),
        ("Q8", "q8_a_transaction_"),
        ("Q9", "q9_a_refused_"),
        ("Q10", "q10_a_writer_"),
        ("Q10Calls", "q10_a_reader_that_calls_"),
        ("T3 T4", "t3_t4_"),
        ("T5 T5Refusal T8Output", "t5_t8_"),
        ("T7", "t7_"),
        ("T8", "t8_transactions_"),
        ("T9", "t9_an_abort_"),
        ("T10 T11", "t10_t11_"),
        ("T10Order T12 T12Park", "t12_a_failing_"),
        ("T13", "t13_"),
        ("T14", "t14_calls_in_"),
        ("T15", "t15_a_message_runs_"),
        ("T16", "t16_a_quarantine_"),
        ("T17", "t17_an_activation_"),
        ("G11", "g11_a_repeat_"),
        ("Gate", "nothing_leaves_"),
        ("Q11 Q11Reads", "q11_reads_"),
        ("Q1Once", "q1_a_request_"),
        ("W1", "w1_the_wait_begins_"),
        ("W2", "w2_the_wait_ends_"),
    ];
    let mut unseen: Vec<_> =
        controls.iter().flat_map(|(rules, test)| rules.split(' ').map(move |rule| (rule, test))).collect();
    unseen.retain(|(rule, test)| {
        let said = run(rule, test);
        !said.contains("0 passed; 1 failed") || said.contains("names no rule")
    });
    assert_eq!(unseen, []);
}
