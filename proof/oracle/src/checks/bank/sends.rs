//! B1 to B4 (G9): a message whose sender has committed arrives, once, in order and in time.

use std::collections::HashMap;

use super::{books::Books, calm::Calm};
use crate::{
    bank::{BankLimits, Journal, Posting, Via},
    findings::Findings,
    history::Invariant::{SendsArrive, SendsInOrder, SendsInTime, SendsOnce},
    time::Micros,
};

pub(super) fn check(f: &mut Findings<'_>, books: &Books<'_>, calm: &Calm, limits: &BankLimits) {
    for case in books.orders.values() {
        for (index, leg) in case.order.legs.iter().enumerate().filter(|(_, leg)| leg.via.is_message()) {
            let (sent, arrived) = (&case.postings[leg.parent], &case.postings[index]);
            f.checked(SendsArrive, sent.len());
            f.checked(SendsOnce, arrived.len());
            let counts =
                || format!("leg {index} was sent {} times and arrived {} times", sent.len(), arrived.len());
            if arrived.len() != sent.len() {
                case.breaks(f, if arrived.len() < sent.len() { SendsArrive } else { SendsOnce }, counts());
            }
            let ([sent], [arrived]) = (&sent[..], &arrived[..]) else { continue };
            let Some(due) = due(leg.via, sent, limits) else { continue };
            // A pause that has begun in time puts the message off. It may be an earlier one's, from the same sender.
            let pauses = books.pauses.iter().filter(|(account, _)| *account == leg.account);
            let deadline = pauses.fold(calm.deadline(due), |deadline, (_, pause)| {
                if pause.start <= deadline { deadline.max(calm.deadline(pause.end)) } else { deadline }
            });
            f.checked(SendsInTime, 1);
            if arrived.at > deadline {
                case.breaks(
                    f,
                    SendsInTime,
                    format!("leg {index} is {} ms late", (arrived.at - deadline) / 1000),
                );
            }
            if matches!(leg.via, Via::SendAt(due_ms) if arrived.wall_ms < due_ms) {
                case.breaks(f, SendsInOrder, format!("leg {index} has run before its time"));
            }
        }
    }
    books.journals.values().for_each(|journal| check_order(f, books, journal));
}

/// When a message is due at the latest, if that is known.
fn due(via: Via, sent: &Posting, limits: &BankLimits) -> Option<Micros> {
    let Via::SendAt(due_ms) = via else { return Some(sent.at) };
    Some(sent.at + due_ms.saturating_sub(sent.wall_ms) * 1000 + limits.wall_error_us?)
}

/// A sender's messages keep the order of its journal. Sends and the topic each have their own order.
fn check_order(f: &mut Findings<'_>, books: &Books<'_>, receiver: &Journal) {
    let mut newest = HashMap::new();
    for posting in &receiver.postings {
        let (via @ (Via::Send | Via::SendTransaction | Via::Topic), Some(sender)) =
            (books.leg(posting).via, posting.cause)
        else {
            continue;
        };
        let place = (sender.length, posting.leg, posting.order);
        let Some(before @ (_, leg, order)) = newest.insert((sender.account, via == Via::Topic), place) else {
            continue;
        };
        f.checked(SendsInOrder, 1);
        if place < before {
            let what = format!("leg {} was overtaken by leg {leg} of order {order}", posting.leg);
            books.orders[&posting.order].breaks(f, SendsInOrder, what);
        }
    }
}
