//! One seed is one run: what the simulator finds can be found again.

use std::process::Command;

/// Runs a seed with these further arguments, which must pass every check. Returns its trace and how many events that has.
fn trace(seed: u64, more: &[&str]) -> (String, u64) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_millet-sim"));
    let output = command.args(["--seed", &seed.to_string()]).args(more).output().expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let complaints = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "seed {seed}: {text}{complaints}");
    let outcome: serde_json::Value =
        serde_json::from_str(text.trim()).unwrap_or_else(|e| panic!("{e}: {text}{complaints}"));
    let hash = outcome["trace"].as_str().expect("a trace has a hash").to_owned();
    (hash, outcome["events"].as_u64().expect("a trace has events"))
}

/// With faults, on redb and on sled, one of them with players. Log lines must not change what happens.
#[test]
fn the_same_seed_gives_the_same_trace_and_another_seed_another() {
    let seen = [(16, &["--players"][..]), (6, &[])].map(|(seed, more)| {
        let first = trace(seed, more);
        assert!(first.1 > 1_000, "seed {seed} is a run in which something happens: {first:?}");
        first
    });
    assert_eq!(seen[0], trace(16, &["--players", "--log", "warn"]), "log lines change nothing");
    assert_eq!(seen[1], trace(6, &[]));
    assert_ne!(seen[0], seen[1], "different seeds are different runs");
}
