//! Leaderboards with exact ranks, seasons and rewards. Clients read them, and only servers submit scores.
//!
//! A board is one grain. Its activation loads the root of each season, and reads other rows when it needs them.

mod board;
mod standings;
mod tree;

use std::collections::BTreeSet;

pub(crate) use board::Boards;
pub use board::{Board, Winner};
use futures::future::try_join_all;
use millet::{Table, prelude::*, reminders::Schedule};
use serde::{Deserialize, Serialize};
pub use standings::Place;
use standings::{Season, Standings};
use tree::Root;

use crate::{
    clock::{now_ms, unix_ms},
    error::{Code, KitError, check_size},
    keys::{calling_user, sharded, user_key},
};

/// Places in one answer.
const PAGE_PLACES: usize = 100;
/// Places that one step rewards. They share the 4 MiB of a turn's sends.
const REWARD_PLACES: u64 = 10;
/// Scores in one import: well within the 10,000 rows of a commit.
const IMPORT_SCORES: usize = 4_000;
/// The state that every board with a score has.
pub(crate) const CALENDAR: &str = "calendar";

/// The grain `kit.Rank/BOARD`. The key `BOARD:ANYTHING` is a separate board with the same rules.
pub struct Rank {
    board: Option<Board>,
    calendar: Persistent<Calendar>,
    seasons: Table<u64, Season>,
    standings: Standings,
}

/// A season that can be read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SeasonInfo {
    /// Its number, from 1.
    pub season: u64,
    /// How many users have a score in it.
    pub entry_count: u64,
    /// When it ended, in milliseconds since 1970; `None` for the current one.
    pub ended_ms: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Calendar {
    /// 0 until the board has a score.
    season: u64,
    /// The cron text and zone of the reminder that is set.
    cron: Option<(String, String)>,
    /// When the last scheduled reset was due. A reminder may call twice.
    reset_due_ms: u64,
}

impl Grain for Rank {
    type Service = RankService;
    fn options() -> GrainOptions {
        sharded().hot()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        let (key, boards) = (c.key().to_string(), c.resource::<Boards>());
        let board = key.split(':').next().and_then(|name| boards.get(name)).cloned();
        let cache_bytes = board.as_ref().map_or(0, |board| board.cache_bytes);
        Self {
            board,
            calendar: c.state(CALENDAR),
            seasons: c.table("seasons"),
            standings: Standings::declare(c, cache_bytes),
        }
    }
    fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.calendar);
        p.visit_table(&mut self.seasons);
        self.standings.persist(p);
    }
}

#[millet::grain(name = "kit.Rank", key = text)]
impl Rank {
    /// Counts a score, and returns the user's place. From a grain, send it: then it counts exactly once.
    async fn submit(
        &mut self,
        ctx: &Ctx<Self>,
        user: String,
        score: i64,
    ) -> Result<Place, CallError<KitError>> {
        user_key(&user)?;
        let (board, season, standings) = self.open_season(ctx)?;
        let is_lowest_first = season.is_lowest_first;
        let combine = |old: Option<i64>| old.map_or(score, |old| board.combine(old, score, is_lowest_first));
        Ok(standings.update(season, user, combine).await?)
    }

    /// As `submit`, for callers that cannot send. For 24 hours, a repeat with the same `id` gets the first answer.
    #[once(id)]
    async fn submit_once(
        &mut self,
        ctx: &Ctx<Self>,
        id: String,
        user: String,
        score: i64,
    ) -> Result<Place, CallError<KitError>> {
        let _ = id;
        self.submit(ctx, user, score).await
    }

    /// Replaces the scores of up to 4,000 users, and returns how many from the start of the list it has taken. Call it
    /// again with the rest. A list that is sorted by score loads fastest.
    async fn import(
        &mut self,
        ctx: &Ctx<Self>,
        scores: Vec<(String, i64)>,
    ) -> Result<usize, CallError<KitError>> {
        check_size("the scores of an import", scores.len(), 1..=IMPORT_SCORES)?;
        scores.iter().try_for_each(|(user, _)| user_key(user).map(drop))?;
        let (_, season, standings) = self.open_season(ctx)?;
        Ok(standings.import(season, &scores).await?)
    }

    /// Removes a user from all seasons.
    async fn remove(&mut self, _: &Ctx<Self>, user: String) -> Result<(), CallError<KitError>> {
        user_key(&user)?;
        let numbers: Vec<u64> = self.seasons.iter().map(|(number, _)| *number).collect();
        for number in numbers {
            self.standings.remove(self.seasons.get_mut(&number).expect("it was just listed"), &user).await?;
        }
        Ok(())
    }

    /// The first places of the current season, up to 100.
    #[client(any)]
    #[outside]
    async fn top(&self, ctx: &Ctx<Self>, limit: usize) -> Result<Vec<Place>, CallError<KitError>> {
        self.page(ctx, self.current(), 0, limit).await
    }

    /// The calling user's place in the current season.
    #[client(any)]
    async fn mine(&self, ctx: &Ctx<Self>) -> Result<Option<Place>, CallError<KitError>> {
        self.place(ctx, calling_user(ctx)?.to_owned()).await
    }

    /// A user's place in the current season.
    #[client(any)]
    #[outside]
    async fn place(&self, ctx: &Ctx<Self>, user: String) -> Result<Option<Place>, CallError<KitError>> {
        self.place_in(ctx, self.current(), user).await
    }

    /// A user's place, with `reach` places before and after it, up to 49. Empty if the user has no score.
    #[client(any)]
    #[outside]
    async fn around(
        &self,
        ctx: &Ctx<Self>,
        user: String,
        reach: usize,
    ) -> Result<Vec<Place>, CallError<KitError>> {
        check_size("the reach", reach, 0..=(PAGE_PLACES - 1) / 2)?;
        let Some(Place { rank, .. }) = self.place(ctx, user).await? else { return Ok(Vec::new()) };
        let ahead = (rank - 1).min(reach as u64);
        self.page(ctx, self.current(), rank - 1 - ahead, ahead as usize + 1 + reach).await
    }

    /// The places of up to 100 users, such as friends, best first. Users without a score are left out.
    #[client(any)]
    #[outside]
    async fn among(&self, ctx: &Ctx<Self>, users: Vec<String>) -> Result<Vec<Place>, CallError<KitError>> {
        check_size("the number of users", users.len(), 0..=PAGE_PLACES)?;
        let found =
            try_join_all(BTreeSet::from_iter(users).into_iter().map(|user| self.place(ctx, user))).await?;
        let mut places: Vec<Place> = found.into_iter().flatten().collect();
        places.sort_by_key(|place| place.rank);
        Ok(places)
    }

    /// The current season, and then the archived ones that have had a score, newest first.
    #[client(any)]
    #[outside]
    async fn seasons(&self, _: &Ctx<Self>) -> Result<Vec<SeasonInfo>, KitError> {
        let info = |season, stored: Option<&Season>| SeasonInfo {
            season,
            entry_count: stored.map_or(0, |stored| stored.root.entry_count()),
            ended_ms: stored.and_then(|stored| stored.ended_ms),
        };
        let ended =
            self.seasons.range(..self.current()).rev().map(|(number, stored)| info(*number, Some(stored)));
        Ok([info(self.current(), self.season(self.current())?)].into_iter().chain(ended).collect())
    }

    /// Up to 100 places of any season, after the first `skip`. A season that is not kept is empty.
    #[client(any)]
    #[outside]
    async fn page(
        &self,
        _: &Ctx<Self>,
        season: u64,
        skip: u64,
        limit: usize,
    ) -> Result<Vec<Place>, CallError<KitError>> {
        check_size("the limit", limit, 1..=PAGE_PLACES)?;
        let Some(season) = self.season(season)? else { return Ok(Vec::new()) };
        Ok(self.standings.places(season, skip, limit).await?)
    }

    /// A user's place in any season.
    #[client(any)]
    #[outside]
    async fn place_in(
        &self,
        _: &Ctx<Self>,
        season: u64,
        user: String,
    ) -> Result<Option<Place>, CallError<KitError>> {
        user_key(&user)?;
        let Some(season) = self.season(season)? else { return Ok(None) };
        Ok(self.standings.place(season, user).await?)
    }

    /// Ends this season now. False if it is not the current one, so a repeat ends no second season.
    #[idempotent]
    async fn reset(&mut self, ctx: &Ctx<Self>, season: u64) -> Result<bool, CallError<KitError>> {
        declared(&self.board)?;
        if season != self.current() {
            return Ok(false);
        }
        ctx.send::<RankService>(ctx.key().clone()).settle()?;
        if let Some(ended) = self.seasons.get_mut(&season) {
            ended.ended_ms = Some(now_ms(ctx));
        }
        self.calendar.season = season + 1;
        Ok(true)
    }

    /// The board's reminder calls this.
    async fn reset_on_schedule(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        let due_ms = ctx.reminded().map_or(0, |reminded| unix_ms(reminded.due));
        if due_ms <= self.calendar.reset_due_ms {
            return Ok(());
        }
        // An abandoned board gives up its reminder until its next score.
        let cron =
            self.board.as_ref().and_then(|board| board.cron.clone()).filter(|_| !self.seasons.is_empty());
        if cron.is_some() {
            self.reset(ctx, self.current()).await?;
        }
        self.calendar.reset_due_ms = due_ms;
        Ok(schedule(&mut self.calendar, ctx, &cron)?)
    }

    /// One step of the work after a reset: rewards first, then old rows. The board sends this to itself until nothing is
    /// left, so other calls run between the steps, and a crash loses none.
    async fn settle(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<KitError>> {
        if self.reward_some(ctx).await? || self.purge_some().await? {
            ctx.send::<RankService>(ctx.key().clone()).settle()?;
        }
        Ok(())
    }
}

impl Rank {
    fn current(&self) -> u64 {
        self.calendar.season.max(1)
    }

    fn season(&self, number: u64) -> Result<Option<&Season>, KitError> {
        declared(&self.board).map(|_| self.seasons.get(&number))
    }

    /// Prepares the current season for a score.
    fn open_season(
        &mut self,
        ctx: &Ctx<Self>,
    ) -> Result<(&Board, &mut Season, &mut Standings), CallError<KitError>> {
        let (board, number) = (declared(&self.board)?, self.current());
        schedule(&mut self.calendar, ctx, &board.cron)?;
        if !self.seasons.contains_key(&number) {
            self.calendar.season = number;
            self.seasons.insert(number, Season::new(Root::new(number, board.fanout), board.is_lowest_first));
        }
        Ok((board, self.seasons.get_mut(&number).expect("it was just inserted"), &mut self.standings))
    }

    /// False if no ended season owes a reward.
    async fn reward_some(&mut self, ctx: &Ctx<Self>) -> Result<bool, CallError<KitError>> {
        let board = declared(&self.board)?;
        let owing = self
            .seasons
            .range(..self.current())
            .find_map(|(number, season)| Some((*number, season.next_reward?)));
        let Some((number, next)) = owing else { return Ok(false) };
        let season = self.seasons.get_mut(&number).expect("it was just found");
        let limit = board.rewarded_places.saturating_sub(next).min(REWARD_PLACES);
        let places = self.standings.places(season, next, limit as usize).await?;
        season.next_reward = places.last().map(|last| last.rank).filter(|rank| *rank < board.rewarded_places);
        places.into_iter().try_for_each(|place| (board.reward)(ctx, Winner { season: number, place }))?;
        Ok(true)
    }

    /// False if no row is older than the archive.
    async fn purge_some(&mut self) -> Result<bool, CallError<KitError>> {
        let oldest = self.current().saturating_sub(declared(&self.board)?.archive);
        self.seasons.retain(|number, _| *number >= oldest);
        let first_kept = self.seasons.iter().next().map_or(self.current(), |(number, _)| *number);
        Ok(self.standings.purge_before(first_kept).await?)
    }
}

fn declared(board: &Option<Board>) -> Result<&Board, KitError> {
    board.as_ref().ok_or_else(|| {
        Code::NotFound.error("there is no such board; call kit.Rank/NAME with a name given to Kit::board")
    })
}

/// Makes the board's reminder agree with `cron`, in the turn's commit.
fn schedule(
    calendar: &mut Persistent<Calendar>,
    ctx: &Ctx<Rank>,
    cron: &Option<(String, String)>,
) -> Result<(), PlatformError> {
    if calendar.cron == *cron {
        return Ok(());
    }
    let (reminder, args) = (ctx.reminder("reset"), rank::ResetOnScheduleArgs {});
    match cron {
        Some((text, zone)) => {
            reminder.set_in_commit::<rank::ResetOnSchedule>(ctx, args, Schedule::cron(text, zone))?
        }
        None => reminder.cancel_in_commit(ctx)?,
    }
    calendar.cron.clone_from(cron);
    Ok(())
}
