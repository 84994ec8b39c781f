//! Matchmaking by rating, party and properties, into rooms.
//!
//! A client calls its own [`Seeker`], which sends a ticket to a [`Queue`]. The queue answers each ticket with one send,
//! in the commit that removes it. So no crash loses a ticket or puts it into two matches.

mod mode;
mod packing;
mod pairing;
mod properties;
mod search;
mod ticket;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use futures::future::join_all;
use millet::all::*;
pub use mode::Mode;
pub(crate) use mode::Modes;
use pairing::Proposal;
pub use search::{Seeker, SeekerRef, SeekerService};
use serde::{Deserialize, Serialize};
pub use ticket::Properties;
use ticket::{Ticket, shared_pools};

use crate::{
    KitError,
    clock::{millis, now_ms},
    keys::user_key,
};

/// A round looks at every ticket. A further one is `Refused`.
const MAX_TICKETS: usize = 5_000;
/// Users that one round matches, and that it times out. Their sends must fit into one commit.
const ROUND_USERS: usize = 128;
/// Tickets gather for so long between two rounds.
const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// A round that is so late has been parked, and the next ticket plans another.
const ROUND_LOST_MS: u64 = 60_000;
/// A round that is so late has probably failed before.
const ROUND_LATE_MS: u64 = 5_000;
/// A user whose seeker does not answer in this time counts as present, so a lost node stops no queue.
const PRESENCE_WAIT: Duration = Duration::from_millis(500);
/// About an hour, for queues and seekers. A parked message would leave users waiting for an operator.
const MESSAGE_TRIES: u32 = 120;

/// Users who play together.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Match {
    /// `QUEUE-NUMBER`; no other match has it.
    pub id: String,
    /// The room that its users are let into: `match:ID`.
    pub room: String,
    /// The ids of each team's users.
    pub teams: Vec<Vec<String>>,
    /// For each of the queue's properties, a value that all its users accept.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
}

/// How a user's search stands. In JSON, the field `state` names the variant.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Status {
    /// There is no search, or a user of the party has left it.
    #[default]
    Idle,
    /// The user has a ticket.
    Waiting {
        /// In this queue.
        queue: String,
    },
    /// The user is in this match and its room.
    Matched(Match),
    /// This match is over. The user stays in its room for ten minutes, to hear the result.
    Finished(Match),
    /// No match was found in time.
    TimedOut,
    /// The queue was full, the party's users share no value of a property, or a deploy has removed the queue or changed
    /// its properties.
    Refused,
}

/// The grain `kit.Queue/NAME`. Only seekers send to it.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::default()).message_tries(MESSAGE_TRIES))]
pub struct Queue {
    #[state("tickets")]
    tickets: Table<String, Ticket>,
    #[state("match_count")]
    match_count: Persistent<u64>,
    /// When the one round that counts is due.
    #[state("round_ms")]
    round_ms: Persistent<Option<u64>>,
    /// Users who were found without a connection, in the order in which rounds ask again. Their tickets rest.
    away: VecDeque<String>,
}

#[millet::grain(name = "kit.Queue", key = text)]
impl Queue {
    /// How many users wait.
    #[outside]
    async fn waiting(&self) -> usize {
        self.tickets.len()
    }

    /// Takes a seeker's ticket.
    async fn enter(&mut self, ctx: &Ctx<Self>, user: String, ticket: Ticket) -> CallResult<(), KitError> {
        // An operator has retried it after the user's next search.
        if self.tickets.get(&user).is_some_and(|held| held.since_ms > ticket.since_ms) {
            return Ok(ctx.send::<SeekerService>(user_key(&user)?).conclude(ticket.id, Status::Refused)?);
        }
        if self.round_ms.is_none_or(|due_ms| due_ms + ROUND_LOST_MS < now_ms(ctx)) {
            self.plan_round(ctx, ROUND_PAUSE)?;
        }
        self.tickets.insert(user.clone(), ticket);
        let party = self.party_of(&user);
        let tickets = Vec::from_iter(party.iter().filter_map(|mate| self.tickets.get(mate)));
        // Only a complete party is judged, so that all its users are told.
        let is_complete = tickets.iter().all(|ticket| ticket.party.len() == party.len());
        if self.tickets.len() > MAX_TICKETS || (is_complete && shared_pools(&tickets).is_empty()) {
            for user in party {
                self.conclude(ctx, &user, Status::Refused)?;
            }
        }
        Ok(())
    }

    /// Ends a ticket and those of its party, if it still waits. It always answers, because an operator may have dropped
    /// an earlier message.
    async fn withdraw(&mut self, ctx: &Ctx<Self>, user: String, ticket_id: u64) -> CallResult<(), KitError> {
        if self.tickets.get(&user).is_some_and(|held| held.id == ticket_id) {
            return self.party_of(&user).iter().try_for_each(|user| self.conclude(ctx, user, Status::Idle));
        }
        Ok(ctx.send::<SeekerService>(user_key(&user)?).conclude(ticket_id, Status::Idle)?)
    }

    /// Makes matches, and ends old tickets. The queue sends this to itself: unlike a timer, that outlives a crash.
    async fn round(&mut self, ctx: &Ctx<Self>, due_ms: u64) -> CallResult<(), KitError> {
        if *self.round_ms != Some(due_ms) {
            return Ok(());
        }
        let (before, away_before) = (self.tickets.len(), self.away.len());
        match Mode::of(ctx, ctx.text_key()) {
            Ok(mode) => {
                let cutoff_ms = now_ms(ctx).saturating_sub(millis(mode.timeout));
                self.end_tickets(ctx, &Status::TimedOut, |ticket| ticket.since_ms <= cutoff_ms)?;
                self.end_tickets(ctx, &Status::Refused, |ticket| !mode.takes(ticket))?;
                // A failing `on_match` would take these timeouts back again, so they get a commit of their own.
                if self.tickets.len() < before && due_ms + ROUND_LATE_MS < now_ms(ctx) {
                    return Ok(self.plan_round(ctx, Duration::ZERO)?);
                }
                self.make_matches(ctx, &mode).await?;
            }
            Err(_) => self.end_tickets(ctx, &Status::Refused, |_| true)?,
        }
        match self.tickets.len() {
            0 => *self.round_ms = None,
            left if before - left >= ROUND_USERS => self.plan_round(ctx, Duration::ZERO)?,
            _ if self.away.len() > away_before => self.plan_round(ctx, Duration::ZERO)?,
            _ => self.plan_round(ctx, ROUND_PAUSE)?,
        }
        Ok(())
    }
}

impl Queue {
    /// This round's matches, without users who are away.
    async fn pair_present(&mut self, ctx: &Ctx<Self>, mode: &Mode) -> Vec<Proposal> {
        self.away.retain(|user| self.tickets.contains_key(user));
        let asked = Vec::from_iter(self.away.drain(..self.away.len().min(ROUND_USERS)));
        self.away.extend(away_among(ctx, &asked).await);

        let mut matches = Vec::new();
        // The second pass lets those who were paired with an absent user keep their turn.
        for _ in 0..2 {
            let resting = BTreeSet::from_iter(&self.away);
            let tickets =
                self.tickets.iter().filter(|(user, ticket)| !resting.contains(user) && mode.takes(ticket));
            matches = mode.pairing.matches(tickets.map(|(_, ticket)| ticket), now_ms(ctx), ROUND_USERS);
            let users = Vec::from_iter(matches.iter().flat_map(|found| found.teams.concat()));
            let away = away_among(ctx, &users).await;
            if away.is_empty() {
                break;
            }
            matches.retain(|found| found.teams.iter().flatten().all(|user| !away.contains(user)));
            self.away.extend(away);
        }
        matches
    }

    async fn make_matches(&mut self, ctx: &Ctx<Self>, mode: &Mode) -> CallResult<(), KitError> {
        for Proposal { teams, properties } in self.pair_present(ctx, mode).await {
            *self.match_count += 1;
            let id = format!("{}-{}", ctx.key(), *self.match_count);
            let found = Match { room: format!("match:{id}"), id, teams, properties };
            (mode.on_match)(ctx, &found)?;
            for user in found.teams.iter().flatten() {
                self.conclude(ctx, user, Status::Matched(found.clone()))?;
            }
        }
        Ok(())
    }

    /// Ends one round's share of the tickets that `is_over` picks, with their parties.
    fn end_tickets(
        &mut self,
        ctx: &Ctx<Self>,
        outcome: &Status,
        is_over: impl Fn(&Ticket) -> bool,
    ) -> CallResult<(), KitError> {
        let mut users = BTreeSet::new();
        for (user, _) in self.tickets.iter().filter(|(_, ticket)| is_over(ticket)) {
            users.extend(self.party_of(user));
            if users.len() >= ROUND_USERS {
                break;
            }
        }
        users.iter().try_for_each(|user| self.conclude(ctx, user, outcome.clone()))
    }

    /// The user, and the team mates who wait with the same party.
    fn party_of(&self, user: &str) -> Vec<String> {
        let Some(Ticket { party, .. }) = self.tickets.get(user) else { return Vec::new() };
        let agrees = |mate: &&String| self.tickets.get(*mate).is_some_and(|ticket| ticket.party == *party);
        party.iter().filter(agrees).cloned().collect()
    }

    fn conclude(&mut self, ctx: &Ctx<Self>, user: &str, outcome: Status) -> CallResult<(), KitError> {
        if let Some(ticket) = self.tickets.remove(user) {
            ctx.send::<SeekerService>(user_key(user)?).conclude(ticket.id, outcome)?;
        }
        Ok(())
    }

    fn plan_round(&mut self, ctx: &Ctx<Self>, after: Duration) -> Result<(), PlatformError> {
        let due_ms = now_ms(ctx) + millis(after);
        *self.round_ms = Some(due_ms);
        ctx.send_after::<Queue>(ctx.key(), after).round(due_ms)
    }
}

async fn away_among(ctx: &Ctx<Queue>, users: &[String]) -> Vec<String> {
    let ask = |user: String| async move {
        let seeker = ctx.get_with_deadline::<SeekerService>(user_key(&user).ok()?, PRESENCE_WAIT);
        seeker.is_away().await.ok()?.then_some(user)
    };
    join_all(users.iter().cloned().map(ask)).await.into_iter().flatten().collect()
}
