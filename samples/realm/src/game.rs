//! The grains that connected players call: a door to log in at, an avatar for each user, and tables at which heroes
//! move. `proto/game.proto` says which methods clients may call, and which events they hear.

use std::{collections::VecDeque, time::Duration};

use millet::all::*;

use self::pb::{
    AvatarGrain, DoorGrain, EnterRequest, Found, Moved, Nothing, RollRequest, Rolled, RollsReply, Stamp,
    StepRequest, TableGrain, Tally, Visit, VisitsReply,
};

/// What is generated from `proto/game.proto`.
pub mod pb {
    millet::include_grains!("game");
}

/// Shards of each type.
const SHARDS: u32 = 32;
/// Calls of JOINED and LEFT that an avatar remembers.
const VISITS: usize = 16;
/// Rolls that a table keeps until they are taken. The next one is refused.
const ROLLS: usize = 16 * 1024;
/// Columns of a table.
const COLUMNS: usize = 16;
/// How long the dice roll.
const ROLL: Duration = Duration::from_millis(10);

/// Logs players in.
#[derive(Grain)]
#[grain(service = pb::Door, options = GrainOptions::sharded(SHARDS))]
pub struct Door;

impl DoorGrain for Door {
    async fn knock(&mut self, _: &Ctx<Self>, _: Nothing) -> Result<Nothing, Refusal> {
        Ok(Nothing {})
    }

    async fn enter(&mut self, ctx: &Ctx<Self>, request: EnterRequest) -> Result<Nothing, Refusal> {
        ctx.client().login(request.hero).await.map_err(unavailable)?;
        Ok(Nothing {})
    }
}

/// One user's grain.
#[derive(Grain)]
#[grain(service = pb::Avatar, options = GrainOptions::sharded(SHARDS))]
pub struct Avatar {
    /// The fields of each [`Visit`].
    #[state("visits")]
    visits: Persistent<VecDeque<(u64, bool, u64)>>,
    searches: u64,
}

impl AvatarGrain for Avatar {
    async fn joined(&mut self, ctx: &Ctx<Self>, _: Nothing) -> Result<Nothing, Refusal> {
        self.note(ctx, false)
    }

    async fn left(&mut self, ctx: &Ctx<Self>, _: Nothing) -> Result<Nothing, Refusal> {
        self.note(ctx, true)
    }

    async fn search(&mut self, ctx: &Ctx<Self>, _: Nothing) -> Result<Stamp, Refusal> {
        self.searches += 1;
        let stamp = stamp(ctx, self.searches);
        let found = Found { stamp: Some(stamp), gold: 1 };
        let is_here = ctx.user(ctx.key()).push(&found).await.map_err(unavailable)?;
        is_here.then_some(stamp).ok_or_else(no_session)
    }

    async fn searches(&self, ctx: &Ctx<Self>, _: Nothing) -> Result<Tally, Refusal> {
        Ok(Tally { stamp: Some(stamp(ctx, self.searches)), counts: vec![self.searches] })
    }

    async fn visits(&self, _: &Ctx<Self>, _: Nothing) -> Result<VisitsReply, Refusal> {
        let visits = self.visits.iter().map(|&(session, left, boot_ns)| Visit { session, left, boot_ns });
        Ok(VisitsReply { visits: visits.collect() })
    }
}

impl Avatar {
    fn note(&mut self, ctx: &Ctx<Self>, left: bool) -> Result<Nothing, Refusal> {
        let session = ctx.client().session().ok_or_else(no_session)?;
        // JOINED and LEFT may be repeated.
        if self.visits.back().is_none_or(|last| (last.0, last.1) != (session, left)) {
            if self.visits.len() == VISITS {
                self.visits.pop_front();
            }
            self.visits.push_back((session, left, crate::boot_ns()));
        }
        Ok(Nothing {})
    }
}

/// One table. It stores nothing: each hero's next step says where the hero stands.
#[derive(Grain)]
#[grain(service = pb::Table, options = GrainOptions::sharded(SHARDS))]
pub struct Table {
    steps: u64,
    #[init([0; COLUMNS])]
    columns: [u64; COLUMNS],
    rolls: Vec<Rolled>,
}

impl TableGrain for Table {
    async fn sit(&mut self, ctx: &Ctx<Self>, _: Nothing) -> Result<Nothing, Refusal> {
        let is_here = ctx.room(room(ctx.key())).join(hero(ctx)?).await.map_err(unavailable)?;
        is_here.then_some(Nothing {}).ok_or_else(no_session)
    }

    async fn step(&mut self, ctx: &Ctx<Self>, to: StepRequest) -> Result<Stamp, Refusal> {
        self.steps += 1;
        self.columns[to.x as usize % COLUMNS] += 1;
        let stamp = stamp(ctx, self.steps);
        let moved = Moved { stamp: Some(stamp), hero: hero(ctx)?, x: to.x, y: to.y };
        ctx.room(room(ctx.key())).publish(&moved).await.map_err(unavailable)?;
        Ok(stamp)
    }

    async fn steps(&self, ctx: &Ctx<Self>, _: Nothing) -> Result<Tally, Refusal> {
        Ok(Tally { stamp: Some(stamp(ctx, self.steps)), counts: self.columns.to_vec() })
    }

    async fn roll(&mut self, _: &Ctx<Self>, request: RollRequest) -> Result<Nothing, Refusal> {
        if self.rolls.len() == ROLLS {
            return Err(Refusal::new(8, format!("{ROLLS} rolls wait to be taken")));
        }
        self.rolls.push(Rolled { ticket: request.ticket, boot_ns: crate::boot_ns() });
        tokio::time::sleep(ROLL).await;
        Ok(Nothing {})
    }

    async fn take_rolls(&mut self, _: &Ctx<Self>, _: Nothing) -> Result<RollsReply, Refusal> {
        Ok(RollsReply { rolls: std::mem::take(&mut self.rolls) })
    }
}

/// The name of a table's room.
fn room(table: impl std::fmt::Display) -> String {
    format!("table-{table}")
}

fn stamp(ctx: &Ctx<impl Grain>, number: u64) -> Stamp {
    Stamp { grant: ctx.epoch().grant.index, activation: ctx.epoch().activation.into(), number }
}

fn hero(ctx: &Ctx<Table>) -> Result<String, Refusal> {
    ctx.client().user().map(str::to_owned).ok_or_else(no_session)
}

fn no_session() -> Refusal {
    Refusal::failed_precondition("this needs a user who is logged in")
}

fn unavailable(error: PlatformError) -> Refusal {
    Refusal::new(14, error.to_string())
}
