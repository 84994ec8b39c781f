//! Matchmaking by rating and party, into rooms.
//!
//! A client calls its own [`Seeker`], which sends a ticket to a [`Queue`]. The queue answers each ticket with one send,
//! in the commit that removes it. So no crash loses a ticket or puts it into two matches.

mod mode;
mod pairing;
mod search;

use std::time::Duration;

use millet::{Table, prelude::*};
pub use mode::Mode;
pub(crate) use mode::Modes;
use pairing::Ticket;
pub use search::{Seeker, SeekerRef, SeekerService};
use serde::{Deserialize, Serialize};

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
}

/// How a user's search stands. In JSON, the field `state` names the variant.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Status {
    /// There is no search.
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
    /// The queue was full, or a deploy has removed it.
    Refused,
}

/// The grain `kit.Queue/NAME`. Only seekers send to it.
pub struct Queue {
    tickets: Table<String, Ticket>,
    match_count: Persistent<u64>,
    /// When the one round that counts is due.
    round_ms: Persistent<Option<u64>>,
}

impl Grain for Queue {
    type Service = QueueService;
    fn options() -> GrainOptions {
        GrainOptions::default().message_tries(MESSAGE_TRIES)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            tickets: c.table("tickets"),
            match_count: c.state("match_count"),
            round_ms: c.state("round_ms"),
        }
    }
    millet::states!(tickets, match_count, round_ms);
}

#[millet::grain(name = "kit.Queue", key = text)]
impl Queue {
    /// How many users wait.
    #[outside]
    async fn waiting(&self, _: &Ctx<Self>) -> usize {
        self.tickets.len()
    }

    /// Takes a seeker's ticket.
    async fn enter(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        ticket: Ticket,
    ) -> Result<(), CallError<KitError>> {
        // An operator has retried it after the user's next search.
        if self.tickets.get(&user).is_some_and(|held| held.since_ms > ticket.since_ms) {
            return Ok(ctx.send::<SeekerService>(user_key(&user)?).conclude(ticket.id, Status::Refused)?);
        }
        if self.round_ms.is_none_or(|due_ms| due_ms + ROUND_LOST_MS < now_ms(ctx)) {
            self.plan_round(ctx, ROUND_PAUSE)?;
        }
        self.tickets.insert(user.clone(), ticket);
        if self.tickets.len() > MAX_TICKETS {
            self.conclude(ctx, &user, Status::Refused)?;
        }
        Ok(())
    }

    /// Ends a ticket, if it still waits. It always answers, because an operator may have dropped an earlier message.
    async fn withdraw(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        ticket_id: u64,
    ) -> Result<(), CallError<KitError>> {
        if self.tickets.get(&user).is_some_and(|held| held.id == ticket_id) {
            self.tickets.remove(&user);
        }
        Ok(ctx.send::<SeekerService>(user_key(&user)?).conclude(ticket_id, Status::Idle)?)
    }

    /// Makes matches, and ends old tickets. The queue sends this to itself: unlike a timer, that outlives a crash.
    async fn round(&mut self, ctx: &Ctx<Self>, due_ms: u64) -> Result<(), CallError<KitError>> {
        if *self.round_ms != Some(due_ms) {
            return Ok(());
        }
        let before = self.tickets.len();
        match Mode::of(ctx, ctx.text_key()) {
            Ok(mode) => {
                self.expire(ctx, mode.timeout, &Status::TimedOut)?;
                // A failing `on_match` would take these timeouts back again, so they get a commit of their own.
                if self.tickets.len() < before && due_ms + ROUND_LATE_MS < now_ms(ctx) {
                    return Ok(self.plan_round(ctx, Duration::ZERO)?);
                }
                self.make_matches(ctx, &mode)?;
            }
            Err(_) => self.expire(ctx, Duration::ZERO, &Status::Refused)?,
        }
        match self.tickets.len() {
            0 => *self.round_ms = None,
            left if before - left >= ROUND_USERS => self.plan_round(ctx, Duration::ZERO)?,
            _ => self.plan_round(ctx, ROUND_PAUSE)?,
        }
        Ok(())
    }
}

impl Queue {
    fn make_matches(&mut self, ctx: &Ctx<Self>, mode: &Mode) -> Result<(), CallError<KitError>> {
        let limit = ROUND_USERS.div_ceil(mode.pairing.match_size());
        let matches = mode.pairing.matches(self.tickets.iter().map(|(_, ticket)| ticket), now_ms(ctx), limit);
        for teams in matches {
            *self.match_count += 1;
            let id = format!("{}-{}", ctx.key(), *self.match_count);
            let found = Match { room: format!("match:{id}"), id, teams };
            (mode.on_match)(ctx, &found)?;
            for user in found.teams.iter().flatten() {
                self.conclude(ctx, user, Status::Matched(found.clone()))?;
            }
        }
        Ok(())
    }

    fn expire(
        &mut self,
        ctx: &Ctx<Self>,
        age: Duration,
        outcome: &Status,
    ) -> Result<(), CallError<KitError>> {
        let cutoff_ms = now_ms(ctx).saturating_sub(millis(age));
        let old = self.tickets.iter().filter(|(_, ticket)| ticket.since_ms <= cutoff_ms);
        let users: Vec<String> = old.map(|(user, _)| user.clone()).take(ROUND_USERS).collect();
        users.iter().try_for_each(|user| self.conclude(ctx, user, outcome.clone()))
    }

    fn conclude(&mut self, ctx: &Ctx<Self>, user: &str, outcome: Status) -> Result<(), CallError<KitError>> {
        if let Some(ticket) = self.tickets.remove(user) {
            ctx.send::<SeekerService>(user_key(user)?).conclude(ticket.id, outcome)?;
        }
        Ok(())
    }

    fn plan_round(&mut self, ctx: &Ctx<Self>, after: Duration) -> Result<(), PlatformError> {
        let due_ms = now_ms(ctx) + millis(after);
        *self.round_ms = Some(due_ms);
        ctx.send_after::<QueueService>(ctx.key().clone(), after).round(due_ms)
    }
}
