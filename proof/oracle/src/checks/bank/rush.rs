//! I12 for a rush: its transactions must have gone through the queue of commits, and the store must have failed some.

use super::books::Books;
use crate::{
    bank::{End, LOST_COMMIT, Posting, Via},
    findings::Findings,
    history::Invariant::Coverage,
};

pub(super) fn check(f: &mut Findings<'_>, books: &Books<'_>) {
    let mut pairs = books.journals.values().flat_map(|journal| journal.postings.windows(2));
    if !pairs.any(|pair| was_merged(books, &pair[0], &pair[1])) {
        f.invalid(Coverage, "the rush has not reached the queue: no transaction has shared a commit");
    }
    let mut calls = books.orders.values().flat_map(|case| &case.calls);
    if !calls.any(|(_, _, end)| matches!(end, End::Unknown(why) if why.contains(LOST_COMMIT))) {
        f.invalid(Coverage, "no caller of the rush has heard of a commit in doubt");
    }
}

/// A transaction has changed the balance, and the next turn finds the same version. Only the queue's merge does that.
fn was_merged(books: &Books<'_>, posting: &Posting, next: &Posting) -> bool {
    let leg = books.leg(posting);
    leg.via == Via::Transaction
        && leg.amount != Some(0)
        && posting.order != next.order
        && posting.version == next.version
}
