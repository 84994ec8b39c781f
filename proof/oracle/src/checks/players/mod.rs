//! The promises to players. Here their records are put together; `sessions` judges C1, `streams` C2, `confirmed` C3,
//! `presence` C4 and `views` C7.

mod confirmed;
mod presence;
mod sessions;
mod streams;
mod views;

use std::collections::BTreeMap;

use crate::{
    findings::Findings,
    history::{Contents, Invariant, Play, Step, Turn},
    time::Micros,
};

pub(super) fn check(f: &mut Findings<'_>) {
    let (run, mut players) = (f.run, Players::default());
    for (at, play) in &run.plays {
        if players.take(*at, play).is_none() {
            f.invalid(Invariant::OneSession, format!("{play:?} has no beginning in the history"));
        }
    }
    sessions::check(f, &players);
    streams::check(f, &players);
    confirmed::check(f, &players);
    presence::check(f, &players);
    views::check(f, &players);
}

#[derive(Default)]
struct Players<'a> {
    clients: BTreeMap<u64, Client<'a>>,
    /// Calls, messages and gifts.
    requests: BTreeMap<u64, Request>,
    /// The messages that were sent to each stream.
    streams: BTreeMap<&'a str, Vec<u64>>,
    /// Each user's journal of turns.
    journals: BTreeMap<u64, &'a [Turn]>,
    /// The gifts that were given to each user, whatever their outcome.
    given: BTreeMap<u64, Vec<u64>>,
    /// Each user's stored gifts.
    chests: BTreeMap<u64, &'a [u64]>,
}

#[derive(Default)]
struct Client<'a> {
    number: u64,
    user: u64,
    began: Micros,
    online: Option<Micros>,
    gone: Option<Micros>,
    waited: Option<Micros>,
    /// As its login and each resume named it.
    sessions: Vec<u64>,
    calls: Vec<u64>,
    streams: BTreeMap<&'a str, Stream>,
    /// The gifts whose pushes came, and when.
    got: Vec<(u64, Micros)>,
    /// By the chest's user.
    watches: BTreeMap<u64, Watch<'a>>,
    /// For how many gifts it has waited, and until when.
    awaited: Vec<(usize, Micros)>,
}

/// One view at one client.
struct Watch<'a> {
    since: Micros,
    shown: Vec<(Result<&'a Contents, &'a str>, Micros)>,
}

/// One stream at one client.
#[derive(Default)]
struct Stream {
    since: Option<Micros>,
    heard: Vec<u64>,
    /// How many messages came before each gap, and when it was told.
    gaps: Vec<(usize, Micros)>,
}

#[derive(Clone, Copy, Default)]
struct Request {
    sent: Micros,
    done: Option<Micros>,
    has_failed: bool,
}

impl Request {
    /// Whether it was done before the other was sent.
    fn precedes(&self, other: &Self) -> bool {
        self.done.is_some_and(|done| done < other.sent)
    }
}

impl<'a> Players<'a> {
    /// `None` if the record names a client, a request or a watch that has not begun.
    fn take(&mut self, at: Micros, play: &'a Play) -> Option<()> {
        match play {
            Play::Client(number, step) => self.step(at, *number, step)?,
            Play::Send(message, stream) => {
                self.requests.insert(*message, Request { sent: at, ..Request::default() });
                self.streams.entry(stream).or_default().push(*message);
            }
            Play::Give(gift, user) => {
                self.requests.insert(*gift, Request { sent: at, ..Request::default() });
                self.given.entry(*user).or_default().push(*gift);
            }
            Play::Chest(user, gifts) => _ = self.chests.insert(*user, gifts),
            Play::Done(number) => self.requests.get_mut(number)?.done = Some(at),
            Play::Failed(number, _) => self.requests.get_mut(number)?.has_failed = true,
            Play::Unknown(..) => {}
            Play::Journal(user, turns) => _ = self.journals.insert(*user, turns),
        }
        Some(())
    }

    fn step(&mut self, at: Micros, number: u64, step: &'a Step) -> Option<()> {
        if let Step::Login(user) = *step {
            self.clients.insert(number, Client { number, user, began: at, ..Client::default() });
        }
        let client = self.clients.get_mut(&number)?;
        match step {
            Step::Login(_) => {}
            Step::Online(session) | Step::Resumed(session) => {
                client.online.get_or_insert(at);
                client.sessions.push(*session);
            }
            Step::Call(call) => {
                client.calls.push(*call);
                self.requests.insert(*call, Request { sent: at, ..Request::default() });
            }
            Step::Listens(stream) => _ = client.streams.entry(stream).or_default().since.get_or_insert(at),
            Step::Heard(message, stream) => {
                self.requests.get(message)?;
                client.streams.entry(stream).or_default().heard.push(*message);
            }
            Step::Gap(stream) => {
                let stream = client.streams.entry(stream).or_default();
                stream.gaps.push((stream.heard.len(), at));
            }
            Step::Waited(since) => client.waited = Some(*since),
            Step::Got(gift) => client.got.push((*gift, at)),
            Step::Watch(chest) => _ = client.watches.insert(*chest, Watch { since: at, shown: Vec::new() }),
            Step::Saw(chest, value) => client.watches.get_mut(chest)?.shown.push((Ok(value), at)),
            Step::NoView(chest, error) => client.watches.get_mut(chest)?.shown.push((Err(error), at)),
            Step::Awaited(count) => client.awaited.push((*count, at)),
            Step::Gone(_) => _ = client.gone.get_or_insert(at),
        }
        Some(())
    }

    /// A user's committed gifts in their order, if the chest was read. A refused gift does not count, even if it is stored.
    fn committed(&self, user: u64) -> Option<Vec<u64>> {
        let may_count = |gift: &u64| self.requests.get(gift).is_some_and(|request| !request.has_failed);
        Some(self.chests.get(&user)?.iter().copied().filter(may_count).collect())
    }

    fn is_done_before(&self, number: u64, instant: Micros) -> bool {
        self.requests[&number].done.is_some_and(|done| done < instant)
    }

    fn clients_of(&self, user: u64) -> Vec<&Client<'a>> {
        self.clients.values().filter(|client| client.user == user).collect()
    }
}
