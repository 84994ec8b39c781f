//! What a board does by itself: it follows its schedule, rewards and purges ended seasons, and completes the index.

use std::time::Duration;

use futures::future::try_join_all;
use millet::{all::*, reminders::Schedule};

use super::{
    Place, Rank, RankService, Winner,
    calendar::{Cron, Indexed},
    declared, index, rank,
    season::REWARD_PLACES,
};
use crate::{
    KitError,
    clock::{now_ms, unix_ms},
};

const REMINDER: &str = "reset";
/// Entries that one step adds to the index.
const INDEX_ENTRIES: usize = 2_000;
/// A repair that has failed is retried after this time.
const REPAIR_PAUSE: Duration = Duration::from_secs(10);

impl Rank {
    /// Repairs what a deploy or an import has left behind. No call waits for the table of reminders meanwhile.
    pub(super) fn start_repair(&self, ctx: &Ctx<Self>) {
        let reminder = self.calendar.cron.is_some().then(|| ctx.reminder(REMINDER));
        let due_ms = async move {
            let Some(reminder) = reminder else { return Ok(None) };
            reminder.get().await.map(|found| found.map(|info| unix_ms(info.due)))
        };
        ctx.spawn(due_ms, |board, ctx, due_ms| {
            if due_ms.and_then(|due_ms| board.repair(ctx, due_ms)).is_err() {
                ctx.timer(REPAIR_PAUSE, None, |board, ctx| Box::pin(async move { board.start_repair(ctx) }));
            }
        });
    }

    /// Ends a season that is overdue, before anything else changes it.
    pub(super) async fn catch_up(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let cron = declared(&self.board)?.cron.as_ref();
        if self.calendar.is_current(cron, now_ms(ctx)) {
            return Ok(());
        }
        let reminder =
            if self.calendar.lacks_due_time() { ctx.reminder(REMINDER).get().await? } else { None };
        Ok(self.follow(ctx, cron.cloned(), reminder.map(|info| unix_ms(info.due)), now_ms(ctx))?)
    }

    /// The schedule between scores. An abandoned board gives up its reminder until its next score.
    pub(super) fn idle_cron(&self) -> Option<Cron> {
        self.board.as_ref()?.cron.clone().filter(|_| !self.seasons.is_empty())
    }

    /// Ends the season if its time in `cron` has come, and makes calendar and reminder agree with `cron`.
    pub(super) fn follow(
        &mut self,
        ctx: &Ctx<Self>,
        cron: Option<Cron>,
        reminder_ms: Option<u64>,
        now_ms: u64,
    ) -> Result<(), PlatformError> {
        if self.calendar.cron != cron {
            set_reminder(ctx, cron.as_ref())?;
        }
        let end_ms = cron.as_ref().and_then(|cron| self.calendar.end_ms(cron, reminder_ms, now_ms));
        if let Some(end_ms) = end_ms.filter(|end_ms| *end_ms <= now_ms && !self.seasons.is_empty()) {
            self.end_season(ctx, end_ms)?;
        }
        self.calendar.advance(cron, now_ms);
        Ok(())
    }

    pub(super) fn end_season(&mut self, ctx: &Ctx<Self>, end_ms: u64) -> Result<(), PlatformError> {
        ctx.send::<RankService>(ctx.key()).settle()?;
        let number = self.current();
        if let Some(ended) = self.seasons.get_mut(&number) {
            ended.ended_ms = Some(end_ms);
        }
        self.calendar.season = number + 1;
        self.check_homes(ctx);
        Ok(())
    }

    /// False if no ended season owes a reward.
    pub(super) async fn reward_some(&mut self, ctx: &Ctx<Self>) -> CallResult<bool, KitError> {
        let board = declared(&self.board)?;
        let owing = self
            .seasons
            .range(..self.current())
            .find_map(|(number, season)| Some((*number, season.next_reward?)));
        let Some((number, next)) = owing else { return Ok(false) };
        let season = self.seasons.get_mut(&number).expect("it was just found");
        let sent = season.rewards_sent(next);
        let owed = board.rewarded_places.saturating_sub(sent);
        let places = self.standings.places(season, next, owed.min(REWARD_PLACES) as usize).await?;
        let users = Vec::from_iter(places.iter().map(|place| ctx.user(&place.user)));
        let statuses = try_join_all(users.iter().map(|user| user.status())).await?;
        if let Some(banned) = statuses.iter().position(|status| status.ban.is_some()) {
            // The others move up, and the next step rewards them.
            self.standings.remove(season, &places[banned].user).await?;
            index::remove(ctx, vec![(number, places[banned].user.clone())])?;
            return Ok(true);
        }
        season.next_reward = places.last().map(|last| last.rank).filter(|_| owed > REWARD_PLACES);
        let ended_ms = season.ended_ms.unwrap_or_default();
        for (place, rank) in places.into_iter().zip(sent + 1..) {
            let winner = Winner { season: number, ended_ms, place: Place { rank, ..place } };
            // A direct call is not rolled back like a message. It must store neither `next_reward` nor half a prize.
            (board.reward)(ctx, winner).inspect_err(|_| ctx.note_failed_send())?;
        }
        Ok(true)
    }

    /// False if no row is retired, or older than the archive.
    pub(super) async fn purge_some(&mut self, ctx: &Ctx<Self>) -> CallResult<bool, KitError> {
        let oldest = self.current().saturating_sub(declared(&self.board)?.archive);
        if self.has_retired_buckets()
            || self.seasons.range(..oldest).any(|(_, season)| season.packed.is_some())
        {
            // Only trees are purged.
            self.move_some(ctx).await?;
            return Ok(true);
        }
        self.seasons.retain(|number, _| *number >= oldest);
        let first_kept = self.seasons.iter().next().map_or(self.current(), |(number, _)| *number);
        let Some(entries) = self.standings.purge_before(first_kept).await? else { return Ok(false) };
        index::remove(ctx, entries)?;
        Ok(true)
    }

    /// Notices entries that the index may lack, and starts to add them.
    pub(super) fn check_index(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let missed = self.seasons.iter().filter(|(_, season)| season.has_untracked_updates());
        let missed = Vec::from_iter(missed.map(|(number, _)| *number));
        let indexed = match &self.calendar.indexed {
            _ if !index::is_reliable(ctx) => Indexed::Unknown,
            Indexed::All | Indexed::UpTo(_) | Indexed::BeforeSlot(_) if missed.is_empty() => return Ok(()),
            _ if self.standings.is_empty() => Indexed::All,
            _ => {
                ctx.send::<RankService>(ctx.key()).settle()?;
                Indexed::UpTo(Default::default())
            }
        };
        for number in missed {
            self.seasons.get_mut(&number).expect("it was just listed").track_updates();
        }
        if self.calendar.indexed != indexed {
            self.calendar.indexed = indexed;
        }
        Ok(())
    }

    /// False if no entry waits for the index.
    pub(super) async fn index_some(&mut self, ctx: &Ctx<Self>) -> Result<bool, PlatformError> {
        self.check_index(ctx)?;
        let (indexed, entries) = match &self.calendar.indexed {
            Indexed::Unknown | Indexed::All => return Ok(false),
            Indexed::UpTo(last) => {
                let entries = self.standings.entries_after(last.clone(), INDEX_ENTRIES).await?;
                let last = entries.get(INDEX_ENTRIES - 1).cloned();
                (last.map_or(Indexed::BeforeSlot((0, 0)), Indexed::UpTo), entries)
            }
            Indexed::BeforeSlot(next) => self.slots_from(*next).unwrap_or((Indexed::All, Vec::new())),
        };
        self.calendar.indexed = indexed;
        index::insert(ctx, entries)?;
        Ok(self.calendar.indexed != Indexed::All)
    }

    /// The next entries in memory, and how far the index is with them.
    fn slots_from(&self, (first_season, slot): (u64, u32)) -> Option<(Indexed, Vec<(u64, String)>)> {
        self.seasons.range(first_season..).find_map(|(_, season)| {
            let (number, head) = season.head()?;
            let start = if number == first_season { slot } else { 0 };
            let end = head.slot_count().min(start.saturating_add(INDEX_ENTRIES as u32));
            (start < end)
                .then(|| (Indexed::BeforeSlot((number, end)), self.standings.entries_in(season, start..end)))
        })
    }

    fn repair(&mut self, ctx: &Ctx<Self>, reminder_ms: Option<u64>) -> Result<(), PlatformError> {
        let cron = self.idle_cron();
        if reminder_ms.is_none() && cron.is_some() && self.calendar.cron == cron {
            set_reminder(ctx, cron.as_ref())?;
            // What has lost the reminder has lost the messages too.
            ctx.send::<RankService>(ctx.key()).settle()?;
        }
        if !self.calendar.is_current(cron.as_ref(), now_ms(ctx)) {
            self.follow(ctx, cron, reminder_ms, now_ms(ctx))?;
        }
        self.check_index(ctx)
    }
}

fn set_reminder(ctx: &Ctx<Rank>, cron: Option<&Cron>) -> Result<(), PlatformError> {
    let (reminder, args) = (ctx.reminder(REMINDER), rank::ResetOnScheduleArgs {});
    match cron {
        Some((text, zone)) => {
            reminder.set_in_commit::<rank::ResetOnSchedule>(ctx, args, Schedule::cron(text, zone))
        }
        None => reminder.cancel_in_commit(ctx),
    }
}
