//! C4: a user's grain hears JOINED, the session's calls, and LEFT, in this order, for one session after the other.
//! JOINED and LEFT may be repeated. What is counted is sessions.

use std::collections::{BTreeMap, BTreeSet};

use super::{Client, Players};
use crate::{
    findings::Findings,
    history::{Invariant::Presence, Turn},
};

pub(super) fn check(f: &mut Findings<'_>, players: &Players<'_>) {
    let users: BTreeSet<_> = players.clients.values().map(|client| client.user).collect();
    for user in users {
        let Some(turns) = players.journals.get(&user) else {
            f.invalid(Presence, format!("the journal of user {user} was not read"));
            continue;
        };
        match sessions(players, &players.clients_of(user), turns) {
            Ok(count) => f.checked(Presence, count),
            Err(what) => f.violated_elsewhere(Presence, &format!("user {user}"), what),
        }
    }
}

/// How many sessions a journal has, or the first thing that is wrong with it.
fn sessions(players: &Players<'_>, clients: &[&Client<'_>], turns: &[Turn]) -> Result<usize, String> {
    // A call without an answer may start late: see C1.
    let mut answered = BTreeMap::new();
    for client in clients {
        let Some(&session) = client.sessions.first() else { continue };
        if let Some(other) = client.sessions.iter().find(|other| **other != session) {
            return Err(format!("client {} resumed session {session} as {other}", client.number));
        }
        if !turns.contains(&Turn::Joined(session)) {
            return Err(format!("client {} had session {session} without JOINED", client.number));
        }
        let calls = client.calls.iter().filter(|call| players.requests[call].done.is_some());
        answered.extend(calls.map(|call| (*call, session)));
    }
    let (mut last, mut is_here, mut count) = (None, false, 0);
    for turn in turns {
        match *turn {
            Turn::Call(call) if answered.get(&call).is_none_or(|of| is_here && last == Some(*of)) => {}
            Turn::Joined(session) if is_here && last == Some(session) => {}
            Turn::Joined(session) if !is_here && last < Some(session) => {
                (last, is_here, count) = (Some(session), true, count + 1);
            }
            Turn::Left(session) if last == Some(session) => is_here = false,
            Turn::Call(_) | Turn::Joined(_) | Turn::Left(_) => {
                let news = last.map(if is_here { Turn::Joined } else { Turn::Left });
                let place = news.map_or("first".into(), |news| format!("after {news:?}"));
                return Err(format!("{turn:?} came {place}"));
            }
        }
    }
    last.filter(|_| is_here)
        .map_or(Ok(count), |session| Err(format!("LEFT never came for session {session}")))
}
