//! Transactions (G10) and sends (G9).

use millet_core::control::Rule;
use millet_model::{
    check::prove,
    commit::{
        inbox::{DISORDER, Inbox, LOST},
        transactions::{DIFFERS, Goal, Op::*, PARTLY, STALE_READ, STARVES, STUCK, Transactions, UNTRUE},
    },
    control,
    scenario::{RESTLESS, Search},
};

const TRADE: Transactions = Transactions {
    programs: &[&[(0, Write), (1, Write)], &[(1, Write), (0, Write)]],
    turns: &[],
    nodes: &[0, 1],
    has_offers: false,
    wanted: &[],
    is_nested: false,
    is_prompt: false,
    faults: 2,
    goals: &[Goal::Retry],
};
const AUDIT: Transactions =
    Transactions { programs: &[&[(0, Read), (1, Read)], &[(0, Write), (1, Read), (0, Write)]], ..TRADE };
const THREE: Transactions = Transactions {
    programs: &[&[(1, Write), (0, Write)], &[(0, Write), (1, Write)], &[(1, Refuse)]],
    faults: 0,
    ..TRADE
};
const PAGED: Inbox = Inbox { page: 1, faults: 2 };
const BATCHED: Inbox = Inbox { page: 3, faults: 2 };

/// Shows G10.
#[test]
fn g10_2_faults_2_trades_in_both_directions() {
    prove("transactions, trade", Search::of(TRADE));
}

/// Shows G10.
#[test]
fn g10_2_faults_1_audit_1_writer_that_comes_back() {
    prove("transactions, audit", Search::of(AUDIT));
}

#[test]
fn g10_1_fault_trades_and_audit() {
    prove("transactions, trade", Search::of(Transactions { faults: 1, ..TRADE }));
    prove("transactions, audit", Search::of(Transactions { faults: 1, ..AUDIT }));
}

#[test]
fn g10_3_transactions_1_refusal() {
    prove("transactions, three", Search::of(THREE));
}

/// Shows G9.
#[test]
fn g9_2_senders_3_messages_2_faults() {
    prove("inbox, paged", Search::of(PAGED));
    prove("inbox, batched", Search::of(BATCHED));
}

control!(control_t1_is_caught: Rule::T1, DIFFERS, Search::of(TRADE));
control!(control_t2_is_caught: Rule::T2, DIFFERS, Search::of(TRADE));
control!(control_t3_is_caught: Rule::T3, STALE_READ, Search::of(AUDIT));
control!(control_t4_is_caught: Rule::T4, PARTLY, Search::of(AUDIT));
control!(control_t5_is_caught: Rule::T5, PARTLY, Search::of(TRADE));
control!(control_t5_refusal_is_caught: Rule::T5Refusal, PARTLY, Search::of(THREE));
control!(control_t6_is_caught: Rule::T6, UNTRUE, Search::of(TRADE));
control!(control_t7_is_caught: Rule::T7, DIFFERS, Search::of(TRADE));
control!(control_t7_pass_is_caught: Rule::T7Pass, STUCK, Search::of(AUDIT));
control!(control_t8_is_caught: Rule::T8, STUCK, Search::of(TRADE));
control!(control_t8_again_is_caught: Rule::T8Again, STUCK, Search::of(THREE));
control!(control_t8_age_is_caught: Rule::T8Age, STARVES, Search::of(TRADE));
control!(control_t9_is_caught: Rule::T9, DIFFERS, Search::of(TRADE));
control!(control_t10_is_caught: Rule::T10, DISORDER, Search::of(BATCHED));
control!(control_t10_start_is_caught: Rule::T10Start, DISORDER, Search::of(PAGED));
control!(control_t10_order_is_caught: Rule::T10Order, DISORDER, Search::of(BATCHED));
control!(control_t11_is_caught: Rule::T11, LOST, Search::of(BATCHED));
control!(control_t12_is_caught: Rule::T12, LOST, Search::of(BATCHED));
control!(control_t12_park_is_caught: Rule::T12Park, RESTLESS, Search::of(BATCHED));
