//! B5 and B7 (G10): a transaction is stored whole or not at all, the sums are right, and no account stays locked.

use super::{
    books::{Books, Case},
    calm::Calm,
};
use crate::{
    bank::{End, Record},
    findings::Findings,
    history::Invariant::{Atomic, Unlocked},
};

pub(super) fn check(f: &mut Findings<'_>, books: &Books<'_>) {
    books.orders.values().for_each(|case| check_order(f, case));
    for (account, journal) in &books.journals {
        let sum = books.version(*account, journal.postings.len()).map_or(0, |view| view.balance);
        if sum != journal.balance {
            let what = format!("its balance is {}, and its postings add up to {sum}", journal.balance);
            f.violated_elsewhere(Atomic, &format!("account {account}"), what);
        }
    }
    let total: i64 = books.journals.values().map(|journal| journal.balance).sum();
    if total != 0 {
        f.violated_elsewhere(Atomic, "the bank", format!("all balances add up to {total}, not to 0"));
    }
}

fn check_order(f: &mut Findings<'_>, case: &Case<'_>) {
    let (order, count) = (case.order, |leg: usize| case.postings[leg].len());
    f.checked(Atomic, 1);
    let changes = || (0..order.legs.len()).filter(|leg| order.legs[*leg].amount.is_some());
    let differs = |a: &usize| changes().any(|b| order.head(*a) == order.head(b) && count(*a) < count(b));
    if let Some(leg) = changes().find(differs) {
        case.breaks(f, Atomic, format!("a transaction is stored without its leg {leg}"));
    }
    let was_denied = !case.calls.is_empty()
        && case.calls.iter().all(|(_, _, end)| matches!(end, End::Failed(_) | End::Refused(_)));
    if (was_denied || order.must_abort()) && changes().any(|leg| count(leg) > 0) {
        case.breaks(f, Atomic, "it was aborted or refused, and has had an effect");
    }
}

/// While all is calm, every call with enough time is answered. So is the transaction that reads a journal at the end.
pub(super) fn check_locks(f: &mut Findings<'_>, books: &Books<'_>, calm: &Calm) {
    for case in books.orders.values().filter(|case| !case.order.is_hasty && !case.order.must_abort()) {
        for (_, _, end) in case.calls.iter().filter(|(began, ended, _)| calm.covers(*began, *ended)) {
            f.checked(Unlocked, 1);
            if let End::Failed(why) | End::Unknown(why) = end {
                case.breaks(f, Unlocked, format!("it has failed without a fault: {why}"));
            }
        }
    }
    f.checked(Unlocked, books.journals.len());
    for (_, record) in &f.run.bank {
        if let Record::Unread(account, why) = record {
            let what = format!("it does not answer after the faults: {why}");
            f.violated_elsewhere(Unlocked, &format!("account {account}"), what);
        }
    }
}
