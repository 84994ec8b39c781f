//! The budgets of an inbox follow from the log entry, so replicas and replays of any build decide alike (R24).

use millet_core::{
    limits::INBOX_MESSAGES,
    store::{Change, MessageId, Outgoing},
};

use super::{
    tables::{commit, part, replica},
    *,
};

fn send(version: u64, due_ms: u64, count: usize) -> Op {
    let message = Outgoing { to: grain(2), due_ms, body: "m".into() };
    commit([part(1, version, Change::Clear).with_sent(vec![message; count])])
}

#[test]
fn r24_an_entry_from_below_level_8_has_one_budget_for_all_messages() {
    let mut store = replica();
    let limit = store.timed_limit.take();
    for version in 0..4 {
        store.carry_out(send(version, 7, INBOX_MESSAGES / 4)).unwrap();
    }
    for due_ms in [0, 7] {
        assert_eq!(store.carry_out(send(4, due_ms, 1)), Err(StoreError::full_inbox(&grain(2))));
    }
    store.timed_limit = limit;
    store.carry_out(send(4, 0, 1)).unwrap();
    store.carry_out(send(5, 7, 1)).unwrap();
}

#[test]
fn timed_and_parked_messages_use_up_the_timed_budget() {
    let mut store = replica();
    store.timed_limit = Some(3);
    for op in [send(0, 0, 5), send(1, MessageId::NEVER_MS, 2), send(2, 7, 1)] {
        store.carry_out(op).unwrap();
    }
    assert_eq!(store.carry_out(send(3, 8, 1)), Err(StoreError::full_of_timed(&grain(2))));
    store.carry_out(send(3, 0, 1)).unwrap();
}
