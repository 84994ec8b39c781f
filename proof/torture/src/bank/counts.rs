//! The last line of a run of the bank. Every violation of B1 to B9 counts in one of its last five fields.

use std::collections::HashMap;

use millet_oracle::{
    Invariant, Run, Verdict,
    bank::{End, Record, Via},
};
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Counts {
    /// Transactions that only read, and were answered.
    audits: usize,
    /// Transactions that have moved money, and were answered.
    transfers: usize,
    /// Messages that have arrived.
    sends: u64,
    /// Further answers to a request with an id.
    repeats: usize,
    /// Those that took effect.
    faults: u64,
    sum_wrong: u64,
    lost: u64,
    doubled: u64,
    out_of_order: u64,
    stuck: u64,
}

impl Counts {
    pub(super) fn of(run: &Run, verdict: &Verdict) -> Self {
        let (mut answers, mut transactions) = (HashMap::<u64, usize>::new(), Vec::new());
        for (_, record) in &run.bank {
            match record {
                Record::Ordered(order) if order.legs[0].via == Via::Transaction => transactions.push(order),
                Record::Ended(number, _, End::Answered(_)) => *answers.entry(*number).or_default() += 1,
                Record::Ordered(_)
                | Record::Ended(..)
                | Record::Journal(_)
                | Record::Unread(..)
                | Record::Paused(..) => {}
            }
        }
        transactions.retain(|order| answers.contains_key(&order.number));
        let audits = transactions.iter().filter(|order| order.legs[0].amount.is_none()).count();
        let broken = |invariant| verdict.invariants[&invariant].violations;
        Self {
            audits,
            transfers: transactions.len() - audits,
            sends: verdict.invariants[&Invariant::SendsOnce].checked,
            repeats: answers.values().map(|count| count - 1).sum(),
            faults: verdict.faults.values().map(|effects| effects.effective).sum(),
            sum_wrong: broken(Invariant::Atomic) + broken(Invariant::Serializable),
            lost: broken(Invariant::SendsArrive) + broken(Invariant::OutputsStored),
            doubled: broken(Invariant::SendsOnce) + broken(Invariant::RequestsOnce),
            out_of_order: broken(Invariant::SendsInOrder),
            stuck: broken(Invariant::SendsInTime) + broken(Invariant::Unlocked),
        }
    }

    pub(super) fn shows_work(&self) -> bool {
        self.audits > 0 && self.transfers > 0 && self.sends > 0 && self.repeats > 0 && self.faults > 0
    }
}
