//! C7: each value that a client shows is the view of a committed state, none is older than one before it, and the last
//! is current. What is counted is values.
//!
//! A chest only grows, so its committed states are the prefixes of its last one.

use super::{Client, Players, Watch};
use crate::{
    findings::Findings,
    history::{Contents, Invariant::Views},
};

/// Why a client may be without a value for a while.
const PASSING: [&str; 2] = ["view_failed", "not_in_room"];

pub(super) fn check(f: &mut Findings<'_>, players: &Players<'_>) {
    for client in players.clients.values() {
        for (chest, watch) in &client.watches {
            let Some(committed) = players.committed(*chest) else {
                f.invalid(Views, format!("the chest of user {chest} was not read"));
                continue;
            };
            f.checked(Views, watch.shown.iter().filter(|(value, _)| value.is_ok()).count());
            if let Some(what) = wrong(players, watch, &committed) {
                f.violated_elsewhere(Views, &format!("chest {chest} at client {}", client.number), what);
            }
        }
        if let Some(what) = stale(client) {
            f.violated_elsewhere(Views, &format!("chest {} at client {}", client.user, client.number), what);
        }
    }
}

/// The first value that should not have been shown.
fn wrong(players: &Players<'_>, watch: &Watch<'_>, committed: &[u64]) -> Option<String> {
    let answered = committed.iter().rposition(|gift| players.is_done_before(*gift, watch.since));
    let mut newest = 0;
    watch.shown.iter().find_map(|(value, at)| {
        let what = match *value {
            Err(error) if PASSING.contains(&error) => return None,
            Err(error) => format!("the watch failed with {error}"),
            Ok(value) if committed.get(..value.count).is_none_or(|state| Contents::of(state) != *value) => {
                format!("{value:?} is the view of no committed state")
            }
            Ok(value) if value.count < newest => {
                format!("the view went back from {newest} gifts to {}", value.count)
            }
            Ok(value) => {
                newest = value.count;
                let missing = committed[answered.filter(|place| *place >= value.count)?];
                format!("the view lacks gift {missing}, which was answered before the watch")
            }
        };
        Some(format!("at {} ms, {what}", at / 1000))
    })
}

/// The first wait that has ended without the current value.
fn stale(client: &Client<'_>) -> Option<String> {
    let shown = client.watches.get(&client.user).map_or(&[][..], |watch| &watch.shown);
    client.awaited.iter().find_map(|(count, until)| {
        let shows = match shown.iter().rfind(|(_, at)| at <= until) {
            Some((Ok(value), _)) if value.count >= *count => return None,
            Some((Ok(value), _)) => value.count.to_string(),
            Some((Err(error), _)) => (*error).into(),
            None => "nothing".into(),
        };
        Some(format!("at {} ms, {count} gifts are stored, and the view still shows {shows}", until / 1000))
    })
}
