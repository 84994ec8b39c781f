//! C1: once a newer login was answered, no call of the older client starts a turn, and it gets no new message.
//! What is counted is takeovers: logins that met another client of their user.
//!
//! No node's clock is needed: a turn began after its own call was sent, and after every call before it in the journal was.

use std::collections::BTreeMap;

use super::{Client, Players, Request};
use crate::{
    findings::Findings,
    history::{Fault, Invariant::OneSession, Turn},
    run::Run,
    time::Micros,
};

/// For each call that ran, the earliest instant at which its turn can have begun.
type Starts = BTreeMap<u64, Micros>;

pub(super) fn check(f: &mut Findings<'_>, players: &Players<'_>) {
    let run = f.run;
    for (user, turns) in &players.journals {
        let (mut clients, mut wrong) = (players.clients_of(*user), Vec::new());
        let starts = starts(players, &clients, turns, &mut wrong);
        clients.retain(|client| client.online.is_some());
        clients.sort_by_key(|client| client.began);
        for (place, first) in clients.iter().enumerate() {
            for second in &clients[place + 1..] {
                f.checked(OneSession, usize::from(first.gone.is_none_or(|gone| gone > second.began)));
                let Some(what) = late(run, players, &starts, first, second) else { continue };
                if first.online < Some(second.began) {
                    wrong.push(what);
                } else if let Some(other) = late(run, players, &starts, second, first) {
                    wrong.push(format!("of two logins at once both stayed: {what}, and {other}"));
                }
            }
        }
        for what in wrong {
            f.violated_elsewhere(OneSession, &format!("user {user}"), what);
        }
    }
}

/// Reads a journal, which must agree with what the clients were told.
fn starts(players: &Players<'_>, clients: &[&Client<'_>], turns: &[Turn], wrong: &mut Vec<String>) -> Starts {
    let calls = clients.iter().flat_map(|client| &client.calls);
    let mut open: BTreeMap<_, _> = calls.map(|call| (*call, players.requests[call])).collect();
    let (mut starts, mut earliest) = (Starts::new(), 0);
    for turn in turns {
        let Turn::Call(call) = turn else { continue };
        match open.remove(call) {
            Some(request) if request.has_failed => wrong.push(format!("call {call} was refused, and ran")),
            Some(request) => {
                earliest = request.sent.max(earliest);
                starts.insert(*call, earliest);
            }
            None => wrong.push(format!("call {call} ran twice, or is another user's")),
        }
    }
    let lost = open.iter().filter(|(_, request)| request.done.is_some());
    wrong.extend(lost.map(|(call, _)| format!("call {call} was answered, and is not in the journal")));
    starts
}

/// What `older` still did or got after the login of `newer` was answered.
fn late(
    run: &Run,
    players: &Players<'_>,
    starts: &Starts,
    older: &Client<'_>,
    newer: &Client<'_>,
) -> Option<String> {
    let login = newer.online?;
    let is_late = |call: &&u64| {
        starts
            .get(call)
            .is_some_and(|start| *start > login && !is_excused(run, &players.requests[call], *start, login))
    };
    let call = older.calls.iter().find(is_late).map(|call| format!("ran call {call}"));
    let mut heard = older.streams.values().flat_map(|stream| &stream.heard);
    let message = heard.find(|message| players.requests[message].sent > login);
    let what = call.or(message.map(|message| format!("got message {message}")))?;
    Some(format!(
        "client {} {what} after the login of client {} at {} ms",
        older.number,
        newer.number,
        login / 1000
    ))
}

/// C1's exception: a gateway may have handed the call on before a fault ended its node session. Then the client has no
/// answer, and the call starts within its deadline.
fn is_excused(run: &Run, call: &Request, start: Micros, login: Micros) -> bool {
    let limits = &run.header.limits.players;
    let ends_gateway = |fault: &Fault| {
        fault.start < login && fault.end >= call.sent && !limits.mild_kinds.contains(&fault.kind)
    };
    call.done.is_none()
        && call.sent < login
        && start <= login + limits.call_us
        && run.faults.iter().any(ends_gateway)
}
