//! One user's search. It stays `Waiting` until its queue has answered, so a user has one ticket at most.

use std::collections::BTreeSet;

use millet::prelude::*;

use super::{QueueService, Status, mode::Mode, pairing::Ticket};
use crate::{
    Code, KitError,
    clock::now_ms,
    error::check_size,
    keys::{sharded, text_key, user_key},
    rank::RankService,
};

/// About an hour. A parked answer of the queue would leave its user waiting for an operator.
const MESSAGE_TRIES: u32 = 120;

/// The grain `kit.Seeker/USER`.
pub struct Seeker {
    status: Persistent<Status>,
}

impl Grain for Seeker {
    type Service = SeekerService;
    fn options() -> GrainOptions {
        sharded().message_tries(MESSAGE_TRIES)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { status: c.state("status") }
    }
    millet::states!(status);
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
            Some(board) => ctx.get::<RankService>(text_key(board)?).place(user.clone()).await?,
            None => None,
        };
        self.leave(ctx).await?;
        let rating = place.map_or(mode.default_rating, |place| place.score);
        ctx.send::<QueueService>(text_key(&queue)?)
            .enter(user, Ticket { party, rating, since_ms: now_ms(ctx) })?;
        *self.status = Status::Waiting { queue };
        Ok(())
    }

    /// Leaves the queue, or the match's room. A match that the queue has made already still arrives.
    #[client]
    async fn leave(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        match &*self.status {
            Status::Waiting { .. } => return self.left(ctx).await,
            Status::Matched(found) => ctx.room(&found.room).leave(ctx.text_key()).await?,
            Status::Idle | Status::TimedOut | Status::Refused => {}
        }
        *self.status = Status::Idle;
        Ok(())
    }

    /// Takes the user out of this match, if the user is still in it. A game sends this when the match is over.
    async fn finish(&mut self, ctx: &Ctx<Self>, id: String) -> Result<(), CallError<KitError>> {
        if matches!(&*self.status, Status::Matched(found) if found.id == id) {
            self.leave(ctx).await?;
        }
        Ok(())
    }

    /// The queue sends this once for each ticket.
    async fn conclude(&mut self, ctx: &Ctx<Self>, outcome: Status) -> Result<(), PlatformError> {
        // An erased user waits for nothing.
        if matches!(*self.status, Status::Waiting { .. }) {
            *self.status = outcome;
        }
        self.joined(ctx).await
    }

    /// Millet calls this when a session begins: the user returns to the match's room.
    #[client(joined)]
    async fn joined(&self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        if let Status::Matched(found) = &*self.status {
            ctx.room(&found.room).join(ctx.text_key()).await?;
        }
        Ok(())
    }

    /// Millet calls this when a session ends: the user leaves the queue.
    #[client(left)]
    async fn left(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        if let Status::Waiting { queue } = &*self.status {
            ctx.send::<QueueService>(text_key(queue)?).withdraw(ctx.text_key().to_owned())?;
        }
        Ok(())
    }
}
