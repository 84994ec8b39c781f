//! Gives the entries of a transaction one time, so that it is on one side of every time in all its grains (H1). Pure.
//!
//! Each grain makes its entry with its own clock, and no earlier than its last one. As in Lamport's clocks, the coordinator
//! takes the latest of these times, and writes it into all entries before the commit. Each grain then learns that time, from
//! the verdict or from the commit in its node's queue, and makes no later entry with an earlier one.
//!
//! A build up to 0.1.2 does not learn the time, so its next entry could get a lower key. Its entries keep their own times.

use millet_core::store::{Outgoing, Part};

use super::entry::{Head, Position, SLOT, encode};

/// Moves the new entries among a transaction's parts to the latest of their times. Returns that time if any has moved.
pub(crate) fn agree(parts: &mut [Part]) -> Option<u64> {
    let (at_ms, mut has_moved) = (parts.iter().filter_map(new_position).map(|own| own.at_ms).max()?, false);
    for part in parts {
        if let Some(moved) = moved(part, at_ms) {
            (*part, has_moved) = (moved, true);
        }
    }
    has_moved.then_some(at_ms)
}

/// Of the last entry that a part adds to a history.
pub(super) fn new_position(part: &Part) -> Option<Position> {
    match part.rows() {
        [_head, .., (key, Some(_))] if part.write().slot == SLOT => Position::of(key),
        _ => None,
    }
}

fn moved(part: &Part, at_ms: u64) -> Option<Part> {
    let own = new_position(part).filter(|own| own.at_ms < at_ms)?;
    let mut rows = part.rows().to_vec();
    let [(_, Some(json)), .., (key, _)] = &mut rows[..] else { return None };
    let mut head = Head::decode(json).filter(|head| head.learns_time)?;
    head.last_ms = at_ms;
    (*json, *key) = (encode(&head), Position { at_ms, ..own }.key());
    let sent = part.sent().iter().map(|sent| with_time(sent, own, at_ms)).collect();
    Some(part.clone().with_rows(rows).with_sent(sent))
}

/// Corrects the time in the JSON of a [`GrainChange`](super::GrainChange), if the message has one. The coordinator may not
/// know the topic, so this replaces text of the same length. The fields that follow have their quotes escaped.
fn with_time(sent: &Outgoing, own: Position, at_ms: u64) -> Outgoing {
    let [old, new] = [own.at_ms, at_ms].map(|ms| format!(r#","number":{},"at_ms":{ms},"#, own.number));
    let mut body = sent.body.to_vec();
    let start = body.windows(old.len()).rposition(|text| text == old.as_bytes());
    if let Some(start) = start.filter(|_| new.len() == old.len()) {
        body[start..][..new.len()].copy_from_slice(new.as_bytes());
    }
    Outgoing { to: sent.to.clone(), due_ms: sent.due_ms, body: body.into() }
}

#[cfg(test)]
mod tests {
    use millet_core::{
        Epoch, GrainId, GrainType, SessionId,
        store::{Change, Token, Version, Write},
    };

    use super::*;

    fn part(at_ms: u64, learns_time: bool) -> Part {
        let (grain, mut head) = (&GrainId::new(GrainType::new("a.B").unwrap(), 7), Head::default());
        (head.last_ms, head.learns_time) = (at_ms, learns_time);
        let token = Token { epoch: Epoch::default(), session: SessionId(1) };
        let rows = [(Position::default(), encode(&head)), (Position { at_ms, number: 1 }, "{}".into())];
        Part::new(Write { grain, slot: SLOT, shard: None, token, version: Version(0) }, Change::Clear)
            .with_rows(rows.map(|(position, json)| (position.key(), Some(json))).into())
    }

    #[test]
    fn the_entry_of_a_released_build_counts_for_the_time_and_never_moves() {
        let mut parts = [part(10, true), part(20, false), part(30, false)];
        assert_eq!(agree(&mut parts), Some(30));
        assert_eq!(parts, [part(30, true), part(20, false), part(30, false)]);
        assert_eq!(agree(&mut parts), None);
    }
}
