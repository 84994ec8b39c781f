//! One user's search. It stays `Waiting` until its queue has answered, so a user has one ticket at most.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use millet::prelude::*;
use serde::{Deserialize, Serialize};

use super::{MESSAGE_TRIES, Match, QueueService, Status, mode::Mode, pairing::Ticket};
use crate::{
    Code, KitError,
    clock::now_ms,
    error::check_size,
    keys::{sharded, user_key},
    rank::RankService,
};

/// Finished matches that a search remembers. All but one are earlier matches of the user, and the oldest is forgotten.
const MAX_FINISHED: usize = 16;
/// Users stay in a finished match's room for so long. Its last events and views can follow the `finish`.
const RESULT_TIME: Duration = Duration::from_secs(10 * 60);

/// The grain `kit.Seeker/USER`.
pub struct Seeker {
    status: Persistent<Status>,
    search: Persistent<Search>,
}

/// The latest search.
#[derive(Default, Serialize, Deserialize)]
struct Search {
    ticket_id: u64,
    /// Matches that were finished while it waited, newest first. A game's `finish` can overtake the queue's answer.
    finished: VecDeque<String>,
}

impl Grain for Seeker {
    type Service = SeekerService;
    fn options() -> GrainOptions {
        sharded().message_tries(MESSAGE_TRIES)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { status: c.state("status"), search: c.state("search") }
    }
    millet::states!(status, search);
}

#[millet::grain(name = "kit.Seeker", key = text)]
impl Seeker {
    /// How the search stands. Watch it as a view to learn of the match.
    #[client]
    #[view]
    async fn status(&self, _: &Ctx<Self>) -> Status {
        self.status.clone()
    }

    /// Enters a queue, and leaves the last match. `party` names the user's team mates, who must each name the same party.
    #[client]
    #[once]
    async fn find(
        &mut self,
        ctx: &Ctx<Self>,
        queue: String,
        party: Vec<String>,
    ) -> Result<(), CallError<KitError>> {
        let (mode, user) = (Mode::of(ctx, &queue)?, ctx.text_key().to_owned());
        Code::Conflict
            .unless(!matches!(*self.status, Status::Waiting { .. }), "you are in a queue; leave it first")?;
        let party: BTreeSet<String> = party.into_iter().chain([user.clone()]).collect();
        check_size("the users of a party", party.len(), 1..=mode.pairing.team_size)?;
        party.iter().try_for_each(|user| user_key(user).map(drop))?;
        let place = match &mode.board {
            Some(board) => ctx.get::<RankService>(Key::text(board)?).place(user.clone()).await?,
            None => None,
        };
        let id = ctx.new_id().await?;
        self.leave(ctx).await?;
        let rating = place.map_or(mode.default_rating, |place| place.score);
        ctx.send::<QueueService>(Key::text(&queue)?)
            .enter(user, Ticket { id, party, rating, since_ms: now_ms(ctx) })?;
        *self.status = Status::Waiting { queue };
        *self.search = Search { ticket_id: id, finished: VecDeque::new() };
        Ok(())
    }

    /// Leaves the queue, or the match's room. A match that the queue has made already still arrives.
    #[client]
    async fn leave(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        match &*self.status {
            Status::Waiting { .. } => return self.left(ctx).await,
            Status::Matched(found) | Status::Finished(found) => {
                ctx.room(&found.room).leave(ctx.text_key()).await?
            }
            Status::Idle | Status::TimedOut | Status::Refused => {}
        }
        *self.status = Status::Idle;
        Ok(())
    }

    /// Ends this match for the user, also if it has not arrived yet. The user stays in its room for ten more minutes.
    async fn finish(&mut self, ctx: &Ctx<Self>, id: String) -> Result<(), PlatformError> {
        match &*self.status {
            Status::Matched(found) if found.id == id => *self.status = finished(ctx, found.clone())?,
            Status::Waiting { .. } => {
                self.search.finished.push_front(id);
                self.search.finished.truncate(MAX_FINISHED);
            }
            _ => {}
        }
        Ok(())
    }

    /// Takes the user out of this finished match's room. The seeker sends this to itself.
    async fn dismiss(&mut self, ctx: &Ctx<Self>, id: String) -> Result<(), CallError<KitError>> {
        if matches!(&*self.status, Status::Finished(found) if found.id == id) {
            self.leave(ctx).await?;
        }
        Ok(())
    }

    /// The queue's answer to a ticket. Only the first one counts.
    async fn conclude(
        &mut self,
        ctx: &Ctx<Self>,
        ticket_id: u64,
        outcome: Status,
    ) -> Result<(), PlatformError> {
        // An erased user waits for nothing.
        if matches!(*self.status, Status::Waiting { .. }) && self.search.ticket_id == ticket_id {
            *self.status = match outcome {
                Status::Matched(found) if self.search.finished.contains(&found.id) => finished(ctx, found)?,
                other => other,
            };
        }
        self.joined(ctx).await
    }

    /// Millet calls this when a session begins: the user returns to the match's room.
    #[client(joined)]
    async fn joined(&self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if let Status::Matched(found) | Status::Finished(found) = &*self.status {
            ctx.room(&found.room).join(ctx.text_key()).await?;
        }
        Ok(())
    }

    /// Millet calls this when a session ends: the user leaves the queue.
    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        if let Status::Waiting { queue } = &*self.status {
            ctx.send::<QueueService>(Key::text(queue)?)
                .withdraw(ctx.text_key().to_owned(), self.search.ticket_id)?;
        }
        Ok(())
    }
}

fn finished(ctx: &Ctx<Seeker>, found: Match) -> Result<Status, PlatformError> {
    ctx.send_after::<SeekerService>(ctx.key().clone(), RESULT_TIME).dismiss(found.id.clone())?;
    Ok(Status::Finished(found))
}
