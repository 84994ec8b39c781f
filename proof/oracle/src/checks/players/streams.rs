//! C2: a client gets the messages of a stream in order and once, and hears of a gap where one is missing.
//! What is counted is messages that arrived.
//!
//! The order is the senders', not the gateway's offsets: a message that was accepted comes before one that was sent later.

use std::collections::BTreeSet;

use super::{Players, Stream};
use crate::{findings::Findings, history::Invariant::Streams};

pub(super) fn check(f: &mut Findings<'_>, players: &Players<'_>) {
    for client in players.clients.values() {
        for (name, stream) in &client.streams {
            f.checked(Streams, stream.heard.len());
            let sent = players.streams.get(name).map_or(&[][..], Vec::as_slice);
            let newest = stream.heard.iter().map(|message| players.requests[message].sent).max();
            let silence = client.waited.filter(|since| stream.since.is_some() && newest < Some(*since));
            let silence =
                silence.map(|since| format!("nothing came of what was sent from {} ms on", since / 1000));
            let wrong = misplaced(players, sent, stream).or_else(|| missing(players, sent, stream));
            if let Some(what) = wrong.or(silence) {
                f.violated_elsewhere(Streams, &format!("{name} at client {}", client.number), what);
            }
        }
    }
    let waited = players.clients.values().filter(|client| client.waited.is_some()).count();
    let wanted = f.run.header.limits.players.count;
    if waited < wanted {
        f.invalid(Streams, format!("only {waited} of {wanted} players were online after the faults"));
    }
}

/// The first message that should not have come where it did.
fn misplaced(players: &Players<'_>, sent: &[u64], stream: &Stream) -> Option<String> {
    let mut open: BTreeSet<_> = sent.iter().collect();
    let mut newest = stream.heard.first()?;
    for message in &stream.heard {
        let (this, before) = (players.requests[message], players.requests[newest]);
        if !open.remove(message) {
            return Some(format!("message {message} came twice, or is another stream's"));
        } else if this.has_failed {
            return Some(format!("message {message} was refused, and came"));
        } else if this.precedes(&before) {
            return Some(format!("message {message} came after message {newest}"));
        } else if this.sent > before.sent {
            newest = message;
        }
    }
    None
}

/// The first message that was passed over without a gap at its place.
fn missing(players: &Players<'_>, sent: &[u64], stream: &Stream) -> Option<String> {
    let heard: BTreeSet<_> = stream.heard.iter().collect();
    sent.iter().filter(|message| !heard.contains(message)).find_map(|message| {
        let this = players.requests[message];
        let next = stream.heard.iter().position(|other| this.precedes(&players.requests[other]))?;
        let previous = stream.heard.iter().rposition(|other| players.requests[other].precedes(&this));
        let is_owed = previous.is_some() || stream.since.is_some_and(|since| since < this.sent);
        let place = previous.map_or(0, |previous| previous + 1)..=next;
        let is_told = stream.gaps.iter().any(|(after, at)| place.contains(after) && *at >= this.sent);
        (is_owed && !is_told).then(|| {
            let (ms, next) = (this.sent / 1000, stream.heard[next]);
            format!(
                "message {message}, sent at {ms} ms, is missing before message {next}, and no gap was told"
            )
        })
    })
}
