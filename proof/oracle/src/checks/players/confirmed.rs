//! C3: the push of each committed gift arrives, and no other. A client gets it once and in its order, and no client gets
//! it after its acknowledgement was answered. What is counted is pushes that arrived.

use std::collections::BTreeMap;

use super::{Client, Players};
use crate::{findings::Findings, history::Invariant::ConfirmedPushes, time::Micros};

pub(super) fn check(f: &mut Findings<'_>, players: &Players<'_>) {
    for (&user, given) in &players.given {
        let (clients, of) = (players.clients_of(user), format!("user {user}"));
        let Some(committed) = players.committed(user) else {
            f.invalid(ConfirmedPushes, format!("the chest of user {user} was not read"));
            continue;
        };
        let awaited = clients.iter().flat_map(|client| &client.awaited).map(|(count, _)| *count).max();
        let is_answered = |gift: &u64| players.is_done_before(*gift, Micros::MAX);
        if awaited.is_none_or(|count| committed.iter().skip(count).any(is_answered)) {
            f.invalid(ConfirmedPushes, format!("no client of user {user} has waited for all gifts"));
        }
        let wrong =
            disagreement(players, given, players.chests[&user]).or_else(|| lost(&clients, &committed));
        if let Some(what) = wrong {
            f.violated_elsewhere(ConfirmedPushes, &of, what);
        }
    }
    let acknowledged = acknowledged(players);
    for client in players.clients.values() {
        let Some(committed) = players.committed(client.user) else { continue };
        f.checked(ConfirmedPushes, client.got.len());
        if let Some(what) = misplaced(client, &committed, &acknowledged) {
            f.violated_elsewhere(
                ConfirmedPushes,
                &format!("user {} at client {}", client.user, client.number),
                what,
            );
        }
    }
}

/// The chest must agree with what the giver was told.
fn disagreement(players: &Players<'_>, given: &[u64], chest: &[u64]) -> Option<String> {
    given.iter().find_map(|gift| {
        match (players.requests[gift], chest.iter().filter(|it| *it == gift).count()) {
            (request, 0) if request.done.is_some() => {
                Some(format!("gift {gift} was accepted, and is not stored"))
            }
            (request, 1) if request.has_failed => Some(format!("gift {gift} was refused, and is stored")),
            (_, 2..) => Some(format!("gift {gift} is stored twice")),
            _ => None,
        }
    })
}

/// The first gift that no client had when one stopped waiting for it.
fn lost(clients: &[&Client<'_>], committed: &[u64]) -> Option<String> {
    let arrived = earliest(clients.iter().flat_map(|client| client.got.iter().copied()));
    clients.iter().flat_map(|client| &client.awaited).find_map(|(count, until)| {
        let gift =
            committed.iter().take(*count).find(|gift| arrived.get(gift).is_none_or(|at| at > until))?;
        Some(format!("gift {gift} is committed, and had not come at {} ms", until / 1000))
    })
}

/// For each gift, an instant by which its acknowledgement was answered. A fetch acknowledges what came before it. So the
/// proof is the arrival of a gift that was given after this one had arrived.
fn acknowledged(players: &Players<'_>) -> BTreeMap<u64, Micros> {
    earliest(players.clients.values().flat_map(|client| {
        client.got.iter().enumerate().filter_map(|(place, (gift, at))| {
            let is_later = |other| players.requests.get(other).is_some_and(|other| other.sent > *at);
            client.got[place..]
                .iter()
                .find(|(other, _)| is_later(other))
                .map(|(_, answered)| (*gift, *answered))
        })
    }))
}

/// The first gift that should not have come where it did.
fn misplaced(client: &Client<'_>, committed: &[u64], acknowledged: &BTreeMap<u64, Micros>) -> Option<String> {
    let mut ahead = committed.iter();
    client.got.iter().enumerate().find_map(|(place, (gift, _))| {
        let what = if acknowledged.get(gift).is_some_and(|at| *at < client.began) {
            "came again after its acknowledgement was answered"
        } else if ahead.any(|next| next == gift) {
            return None;
        } else if !committed.contains(gift) {
            "came, and is not committed for this user"
        } else if client.got[..place].iter().any(|(other, _)| other == gift) {
            "came twice"
        } else {
            "came after a later one"
        };
        Some(format!("gift {gift} {what}"))
    })
}

fn earliest(instants: impl Iterator<Item = (u64, Micros)>) -> BTreeMap<u64, Micros> {
    let mut first = BTreeMap::new();
    for (gift, at) in instants {
        first.entry(gift).and_modify(|first| *first = at.min(*first)).or_insert(at);
    }
    first
}
