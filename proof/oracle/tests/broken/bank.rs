//! Each check of the bank refuses the history that it is for, and passes the same history without the fault.

use std::collections::BTreeMap;

use millet_oracle::{
    Invariant::{self, *},
    bank::{BankLimits, End, Journal, LOST_COMMIT, Leg, Order, Posting, Record, Via, View},
    history::Observed,
};

use crate::common::{History, invalid};

/// A history, and the journals that will be read at its end. Recovery takes 100 ms.
struct Bank {
    history: History,
    orders: Vec<Order>,
    journals: BTreeMap<u64, Journal>,
    /// What each leg saw when it last ran.
    seen: BTreeMap<(u64, usize), View>,
    now_ms: u64,
}

impl Bank {
    fn new() -> Self {
        let mut history = History::new();
        let crash_kinds = vec!["crash".into()];
        history.header.limits.bank =
            Some(BankLimits { recovery_us: 100_000, crash_kinds, wall_error_us: Some(0), is_rush: false });
        Self { history, orders: Vec::new(), journals: BTreeMap::new(), seen: BTreeMap::new(), now_ms: 0 }
    }

    fn record(&mut self, record: Record) {
        self.history.saw(self.now_ms, Observed::Bank { record });
    }

    /// An order with a leg at account 1, which starts one at account 2.
    fn order(&mut self, via: Via, amounts: [Option<i64>; 2]) -> u64 {
        let leg = |account, amount, via| Leg { account, amount, parent: 0, via, refuses: false };
        let legs = vec![leg(1, amounts[0], Via::Transaction), leg(2, amounts[1], via)];
        let order = Order { number: self.orders.len() as u64 + 1, legs, ..Order::default() };
        self.record(Record::Ordered(order.clone()));
        self.orders.push(order);
        self.orders.len() as u64
    }

    fn pay(&mut self, via: Via) -> u64 {
        self.order(via, [Some(-5), Some(5)])
    }

    fn journal(&mut self, account: u64) -> &mut Journal {
        self.journals.entry(account).or_insert(Journal { account, ..Journal::default() })
    }

    /// Runs these legs of these orders.
    fn run(&mut self, turns: &[(u64, usize)]) {
        for &(order, leg) in turns {
            let Leg { account, amount, .. } = self.orders[order as usize - 1].legs[leg];
            let cause = self.seen.get(&(order, 0)).copied().filter(|_| leg > 0);
            let posting =
                Posting { order, leg, cause, at: self.now_ms * 1000, wall_ms: self.now_ms, version: 0 };
            let Journal { balance, postings, .. } = self.journal(account);
            *balance += amount.unwrap_or(0);
            postings.extend(amount.map(|_| posting));
            let last = postings.last().map_or(0, |posting| posting.order);
            let view = View { account, length: postings.len(), last, balance: *balance };
            self.seen.insert((order, leg), view);
        }
    }

    fn end(&mut self, order: u64, end: End) {
        self.record(Record::Ended(order, self.now_ms * 1000, end));
    }

    fn answer(&mut self, order: u64) {
        let views = self.seen.range((order, 0)..(order + 1, 0)).map(|(_, view)| *view);
        self.end(order, End::Answered(views.collect()));
    }

    /// The invariants that are broken.
    fn broken(mut self) -> Vec<Invariant> {
        for account in [1, 2] {
            let journal = self.journal(account).clone();
            self.record(Record::Journal(journal));
        }
        let tallies = self.history.verdict().invariants;
        assert!(tallies[&Atomic].checked > 0, "{tallies:?}");
        tallies
            .into_iter()
            .filter(|(_, tally)| tally.violations > 0)
            .map(|(invariant, _)| invariant)
            .collect()
    }
}

/// Two payments at once, whose legs run in this order.
fn payments(via: Via, turns: &[(u64, usize)]) -> Bank {
    let mut bank = Bank::new();
    assert_eq!([bank.pay(via), bank.pay(via)], [1, 2]);
    bank.run(turns);
    bank
}

#[test]
fn a_rush_needs_a_shared_commit_and_one_in_doubt() {
    let complaints = |via, second_version, why: &str| {
        let mut bank = payments(via, &[(1, 0), (1, 1), (2, 0), (2, 1)]);
        bank.history.header.limits.bank.as_mut().unwrap().is_rush = true;
        bank.end(1, End::Unknown(why.into()));
        for (account, version) in [(1, 1), (2, second_version)] {
            let mut journal = bank.journal(account).clone();
            journal.postings[1].version = version;
            bank.record(Record::Journal(journal));
        }
        bank.history.verdict().invariants[&Coverage].invalid.concat()
    };
    assert_eq!(complaints(Via::Transaction, 0, LOST_COMMIT), "");
    assert!(complaints(Via::Transaction, 1, LOST_COMMIT).contains("has not reached the queue"));
    assert!(complaints(Via::Send, 0, LOST_COMMIT).contains("has not reached the queue"));
    assert!(complaints(Via::Transaction, 0, "no answer").contains("in doubt"));
}

#[test]
fn b1_b2_b3_a_message_arrives_once_and_in_order() {
    for via in [Via::Send, Via::SendTransaction, Via::Topic] {
        assert_eq!(payments(via, &[(1, 0), (2, 0), (1, 1), (2, 1)]).broken(), []);
        assert_eq!(payments(via, &[(1, 0)]).broken(), [SendsArrive, Atomic]);
        assert_eq!(payments(via, &[(1, 0), (1, 1), (1, 1)]).broken(), [SendsOnce, Atomic]);
        assert_eq!(payments(via, &[(1, 0), (2, 1)]).broken(), [SendsArrive, SendsOnce], "the sum is right");
        assert_eq!(payments(via, &[(1, 0), (2, 0), (2, 1), (1, 1)]).broken(), [SendsInOrder]);
    }
}

#[test]
fn b4_a_message_is_neither_early_nor_later_than_faults_explain() {
    let arrival = |via, faults: &[(&str, u64, u64)], at_ms| {
        let mut bank = payments(via, &[(1, 0)]);
        faults.iter().for_each(|(kind, start, end)| _ = bank.history.fault(kind, (*start, *end), 1, true));
        bank.now_ms = at_ms;
        bank.run(&[(1, 1)]);
        bank.broken()
    };
    for (via, faults, last_ms) in [
        (Via::Send, &[][..], 100),
        (Via::Send, &[("cut", 350, 400), ("cut", 50, 300), ("cut", 500, 900)], 500),
        (Via::Send, &[("crash", 50, 300)], 150),
        (Via::SendAt(700), &[], 800),
    ] {
        assert_eq!(arrival(via, faults, last_ms), []);
        assert_eq!(arrival(via, faults, last_ms + 1), [SendsInTime]);
    }
    assert_eq!(arrival(Via::SendAt(700), &[], 699), [SendsInOrder]);
}

#[test]
fn b4_a_pause_excuses_only_its_own_time_at_its_own_account() {
    let arrival = |account, paused_at_ms, at_ms| {
        let mut bank = payments(Via::Send, &[(1, 0)]);
        bank.now_ms = paused_at_ms;
        bank.record(Record::Paused(account, 5_000_000));
        bank.now_ms = at_ms;
        bank.run(&[(1, 1)]);
        bank.broken()
    };
    assert_eq!(arrival(2, 100, 5200), []);
    assert_eq!(arrival(2, 100, 5201), [SendsInTime]);
    assert_eq!(arrival(2, 101, 102), [SendsInTime], "it was late before the pause");
    assert_eq!(arrival(1, 100, 101), [SendsInTime], "the sender is not the receiver");
}

#[test]
fn b5_halves_effects_of_aborts_and_wrong_balances_are_refused() {
    assert_eq!(payments(Via::Transaction, &[(1, 0), (2, 1)]).broken(), [Atomic], "the sum is right");
    let stored = || payments(Via::Transaction, &[(1, 0), (1, 1)]);
    for (end, broken) in [
        (End::Unknown("no answer".into()), &[][..]),
        (End::Failed("aborted".into()), &[Atomic]),
        (End::Refused(View::default()), &[Atomic]),
    ] {
        let mut bank = stored();
        bank.end(1, end);
        assert_eq!(bank.broken(), broken);
    }
    let mut bank = stored();
    bank.journals.values_mut().for_each(|journal| journal.balance = 0);
    assert_eq!(bank.broken(), [Atomic]);
    invalid(&stored().history, Atomic, "account 1 was not read back");
}

#[test]
fn b6_crossed_writes_torn_audits_and_write_skew_are_cycles() {
    let (pay, audit) = ([Some(-5), Some(5)], [None, None]);
    for amounts in [[pay, pay], [pay, audit], [audit, pay], [[None, Some(0)], [Some(0), None]]] {
        let judge = |turns: &[(u64, usize)]| {
            let mut bank = Bank::new();
            let orders = amounts.map(|amounts| bank.order(Via::Transaction, amounts));
            bank.run(turns);
            orders.into_iter().for_each(|order| bank.answer(order));
            bank.broken()
        };
        assert_eq!(judge(&[(2, 0), (2, 1), (1, 0), (1, 1)]), []);
        assert_eq!(judge(&[(1, 0), (2, 0), (2, 1), (1, 1)]), [Serializable]);
    }
}

#[test]
fn b6_an_audit_sees_what_was_answered_before_it_began() {
    for (is_answered, broken) in [(false, &[][..]), (true, &[Serializable])] {
        let mut bank = payments(Via::Transaction, &[(1, 0), (1, 1)]);
        if is_answered {
            bank.answer(1);
        }
        // Another answer lies between the two.
        bank.answer(2);
        let audit = bank.order(Via::Transaction, [None, None]);
        bank.end(audit, End::Answered([1, 2].map(|account| View { account, ..View::default() }).into()));
        assert_eq!(bank.broken(), broken);
    }
}

#[test]
fn b7_an_account_that_stays_locked_is_refused() {
    for (at_ms, broken) in [(400, &[][..]), (401, &[Unlocked])] {
        let mut bank = payments(Via::Transaction, &[]);
        bank.history.fault("cut", (200, 300), 1, true);
        bank.now_ms = at_ms;
        bank.end(1, End::Failed("account 2 is busy".into()));
        assert_eq!(bank.broken(), broken);
    }
    let mut bank = payments(Via::Transaction, &[]);
    bank.record(Record::Unread(3, "account 3 is busy".into()));
    assert_eq!(bank.broken(), [Unlocked]);
}

#[test]
fn b8_a_repeat_has_no_effect_and_gets_the_first_answer() {
    let repeated = |repeat: fn(&mut Bank)| {
        let mut bank = payments(Via::Transaction, &[(1, 0), (1, 1)]);
        bank.answer(1);
        repeat(&mut bank);
        bank.broken()
    };
    assert_eq!(repeated(|bank| bank.answer(1)), []);
    assert_eq!(repeated(|bank| bank.run(&[(1, 0), (1, 1)])), [RequestsOnce]);
    assert_eq!(repeated(|bank| bank.end(1, End::Refused(View::default()))), [RequestsOnce]);
}

#[test]
fn b9_no_answer_or_tell_shows_a_change_that_is_lost() {
    let lost_after = |output: fn(&mut Bank)| {
        let mut bank = payments(Via::Send, &[(1, 0)]);
        assert_eq!(bank.order(Via::Tell, [None, Some(0)]), 3);
        output(&mut bank);
        bank.journals.remove(&1);
        // The next activation stores a version with the same length and balance.
        bank.run(&[(2, 0), (2, 1)]);
        bank.broken()
    };
    assert_eq!(lost_after(|_| {}), []);
    assert_eq!(lost_after(|bank| bank.answer(1)), [OutputsStored]);
    assert_eq!(lost_after(|bank| bank.run(&[(3, 0), (3, 1)])), [OutputsStored]);
}
