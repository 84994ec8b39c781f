//! B8 (G11): a request takes effect once, and its repeats get the first answer. B9: every answer, call, tell and message
//! shows a version that its account has kept. A hot account must hold its outputs back for that.

use super::books::{Books, Case};
use crate::{
    bank::End,
    findings::Findings,
    history::Invariant::{OutputsStored, RequestsOnce},
};

pub(super) fn check(f: &mut Findings<'_>, books: &Books<'_>) {
    for case in books.orders.values() {
        check_repeats(f, case);
        let causes = case.postings.iter().flatten().filter_map(|posting| posting.cause.as_ref());
        let shown: Vec<_> = case.views().chain(causes).collect();
        f.checked(OutputsStored, shown.len());
        if let Some(view) = shown.into_iter().find(|view| !books.is_stored(view)) {
            let stored = books.version(view.account, view.length);
            case.breaks(f, OutputsStored, format!("it has shown {view:?}, but the journal has {stored:?}"));
        }
    }
}

fn check_repeats(f: &mut Findings<'_>, case: &Case<'_>) {
    f.checked(RequestsOnce, case.calls.len().saturating_sub(1));
    // The checks of sends count what a message has caused.
    let is_called = |leg: &usize| !case.order.legs[case.order.head(*leg)].via.is_message();
    let most = (0..case.postings.len()).filter(is_called).map(|leg| case.postings[leg].len()).max();
    let ends = case.calls.iter().map(|(_, _, end)| end);
    let mut answers = ends.filter(|end| matches!(end, End::Answered(_) | End::Refused(_)));
    if let Some(count @ 2..) = most {
        case.breaks(f, RequestsOnce, format!("it has taken effect {count} times"));
    } else if answers.next().is_some_and(|first| answers.any(|later| later != first)) {
        case.breaks(f, RequestsOnce, "a repeat has got another answer");
    }
}
