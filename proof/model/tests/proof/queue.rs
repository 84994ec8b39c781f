//! Transactions with a queue of commits on each node, hot grains and shared locks (G10; Q1 to Q10).
//!
//! The gate leaves the searches named `g10_2_…` to `cargo xtask check long`.

use millet_core::control::Rule;
use millet_model::{
    check::prove,
    commit::transactions::{
        DIFFERS, ENDS_NEEDLESSLY, Goal::*, OVERTAKES, Op::*, STALE_READ, STUCK, Transactions, UNSTORED,
        UNTRUE,
    },
    control,
    scenario::Search,
};

/// Two transactions change a grain of another node, and then a contested one.
const BANK: Transactions = Transactions {
    programs: &[&[(1, Write), (0, Write)], &[(1, Write), (0, Write)]],
    turns: &[],
    nodes: &[0, 1],
    has_offers: true,
    wanted: &[0],
    is_nested: false,
    is_prompt: true,
    faults: 1,
    goals: &[Retry, Fallback, Refusal],
};
/// The second transaction carries what the first has staged to a third grain.
const CHAIN: Transactions = Transactions {
    programs: &[&[(2, Write), (0, Write)], &[(0, Write), (1, Write)]],
    nodes: &[0, 0, 1],
    goals: &[Merge, Line, Fallback, Refusal],
    ..BANK
};
/// A transaction reads a hot grain between two turns that may share one version.
const HOT: Transactions = Transactions {
    programs: &[&[(0, Read), (1, Write)]],
    turns: &[(0, Write), (0, Write)],
    nodes: &[0, 0],
    wanted: &[1],
    goals: &[Merge, Line, Fallback],
    ..BANK
};
const HOT_ELSEWHERE: Transactions = Transactions { nodes: &[0, 1], goals: &[Merge, Settling], ..HOT };
/// A transaction joins the stages of two hot grains.
const JOIN: Transactions = Transactions {
    programs: &[&[(0, Write), (1, Write)]],
    turns: &[(0, Write), (1, Write), (1, Read)],
    wanted: &[],
    ..HOT
};
/// Each transaction may see what the other has staged in the other queue.
const CROSS: Transactions = Transactions {
    programs: &[&[(0, Read), (1, Write)], &[(1, Read), (0, Write)]],
    wanted: &[0, 1],
    is_nested: true,
    goals: &[Retry, Settling],
    ..BANK
};
/// Answers without a change: of a lone reader, of a method's own error, and of a plain turn.
const ANSWERS: Transactions = Transactions {
    programs: &[&[(0, Read)], &[(0, Fail)]],
    turns: &[(0, Write), (0, Read)],
    nodes: &[0],
    wanted: &[],
    goals: &[Merge, Line],
    ..BANK
};
/// A send to a full inbox shares a grain with a transaction that commits and one that aborts.
const FULL: Transactions = Transactions {
    programs: &[&[(0, Overflow)], &[(0, Write)], &[(0, Refuse)]],
    nodes: &[0],
    faults: 0,
    goals: &[Merge, Refusal, Retry],
    ..BANK
};
/// Two readers that both go on to write, and a writer between them.
const UPGRADES: Transactions = Transactions {
    programs: &[&[(0, Read), (0, Write)], &[(0, Write)], &[(0, Read), (0, Write)]],
    wanted: &[],
    goals: &[Sharing, Retry],
    ..FULL
};
/// A reader calls a grain whose holder calls the reader's grain.
const CALLS: Transactions = Transactions {
    programs: &[&[(0, Read), (1, Write)], &[(1, Write), (0, Read)]],
    wanted: &[],
    goals: &[Sharing, Retry],
    ..CROSS
};
/// Three transactions in a ring over both queues.
const RING: Transactions = Transactions {
    programs: &[&[(2, Write), (0, Write)], &[(0, Write), (1, Write)], &[(1, Read), (2, Write)]],
    wanted: &[0, 2],
    is_nested: true,
    faults: 0,
    goals: &[Merge, Line, Settling, Retry],
    ..CHAIN
};
/// Two readers call each other's grain.
const READERS: Transactions = Transactions {
    programs: &[&[(0, Read), (1, Read)], &[(1, Read), (0, Read)]],
    turns: &[(0, Write)],
    goals: &[Sharing],
    ..CALLS
};

const ALL: [(&str, Transactions); 11] = [
    ("bank", BANK),
    ("chain", CHAIN),
    ("hot", HOT),
    ("hot elsewhere", HOT_ELSEWHERE),
    ("join", JOIN),
    ("cross", CROSS),
    ("answers", ANSWERS),
    ("calls", CALLS),
    ("full", FULL),
    ("upgrades", UPGRADES),
    ("ring", RING),
];

#[test]
fn g10_queues_1_fault_or_3_transactions() {
    for (name, case) in ALL {
        prove(&format!("queues, {name}"), Search::of(case));
    }
}

#[test]
fn g10_readers_that_call_each_other_1_fault() {
    prove("queues, readers", Search::of(READERS));
}

#[test]
fn t8_a_readers_retry_shares_the_grain_with_its_last_attempt() {
    prove(
        "queues, retried reader",
        Search::of(Transactions { is_prompt: false, faults: 0, turns: &[], ..READERS }),
    );
}

#[test]
fn g10_2_queues_with_races_within_grains() {
    for (name, case) in [
        ("hot", HOT),
        ("hot elsewhere", HOT_ELSEWHERE),
        ("cross", CROSS),
        ("upgrades", UPGRADES),
        ("ring", RING),
    ] {
        prove(&format!("queues with races, {name}"), Search::of(Transactions { is_prompt: false, ..case }));
    }
}

#[test]
fn g10_2_queues_3_transactions_1_fault() {
    prove("queues, ring", Search::of(Transactions { faults: 1, ..RING }));
}

#[test]
fn g10_2_faults_with_queues() {
    for (name, case) in [("chain", CHAIN), ("hot", HOT), ("hot elsewhere", HOT_ELSEWHERE), ("cross", CROSS)] {
        prove(&format!("queues with 2 faults, {name}"), Search::of(Transactions { faults: 2, ..case }));
    }
}

control!(control_q1_is_caught: Rule::Q1, UNSTORED, Search::of(ANSWERS));
control!(control_gate_is_caught: Rule::Gate, UNSTORED, Search::of(ANSWERS));
control!(control_q2_is_caught: Rule::Q2, DIFFERS, Search::of(CHAIN));
control!(control_q3_is_caught: Rule::Q3, DIFFERS, Search::of(CHAIN));
control!(control_q4_is_caught: Rule::Q4, STALE_READ, Search::of(BANK));
control!(control_q5_is_caught: Rule::Q5, STALE_READ, Search::of(HOT));
control!(control_q6_is_caught: Rule::Q6, UNTRUE, Search::of(CHAIN));
control!(control_q7_is_caught: Rule::Q7, ENDS_NEEDLESSLY, Search::of(HOT));
control!(control_q8_is_caught: Rule::Q8, STALE_READ, Search::of(HOT_ELSEWHERE));
control!(control_q9_is_caught: Rule::Q9, ENDS_NEEDLESSLY, Search::of(FULL));
control!(control_q10_is_caught: Rule::Q10, OVERTAKES, Search::of(UPGRADES));
control!(control_q10_calls_is_caught: Rule::Q10Calls, STUCK, Search::of(CALLS));
