//! Where each season belongs, and the timer that moves its entries there. The season's row says how far that has come, so
//! the next activation goes on. It needs no message, which a failing reward or a node of 0.1.1 could hold up.

use std::time::Duration;

use millet::all::*;

use super::{
    Rank,
    calendar::Indexed,
    season::{Home, Season},
};
use crate::clock::now_ms;

/// Calls run for so long between two steps.
const STEP_PAUSE: Duration = Duration::from_millis(20);
/// A step that has failed is retried after this time.
const RETRY_PAUSE: Duration = Duration::from_secs(10);
/// A tree stays until its activation has seen no node of 0.1.1 for so long. The last one may only be restarting, or its
/// upgrade may fail.
const GRACE_MS: u64 = 10 * 60 * 1_000;

/// Not stored, and not rolled back.
#[derive(Default)]
pub(super) struct Moving {
    has_timer: bool,
    activated_ms: u64,
    /// When a node of 0.1.1 was last seen.
    old_node_ms: Option<u64>,
}

impl Moving {
    pub fn new(activated_ms: u64) -> Self {
        Self { activated_ms, ..Self::default() }
    }
}

impl Rank {
    /// Starts the timer if a season is not where it belongs.
    pub(super) fn check_homes(&mut self, ctx: &Ctx<Self>) {
        if ctx.detached().has_old_nodes() {
            self.moving.old_node_ms = Some(now_ms(ctx));
        }
        self.move_after(ctx, STEP_PAUSE);
    }

    pub(super) fn home(&self, ctx: &Ctx<Self>, season: &Season) -> Home {
        let is_recent = |ms: u64| now_ms(ctx) < ms + GRACE_MS;
        let is_tree = season.packed.is_none() && season.entry_count() > 0;
        let needs_tree = season.root.season != self.current()
            || self.board.as_ref().is_some_and(|board| board.is_paged)
            || self.moving.old_node_ms.is_some_and(is_recent)
            || (is_tree && is_recent(self.moving.activated_ms));
        if needs_tree { Home::Tree } else { Home::Memory }
    }

    /// One step, for the oldest season that needs it. It must be the turn's first change of a season.
    pub(super) async fn move_some(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.standings.unload_unused(&self.seasons);
        let Some((number, home)) = self.misplaced(ctx) else { return Ok(()) };
        let season = self.seasons.get_mut(&number).expect("it was just found");
        let had_slots = season.head().is_some();
        self.standings.move_some(season, home).await?;
        if had_slots && season.head().is_none() && self.calendar.indexed.is_under_way() {
            // The index would have found the moved users in their slots.
            self.calendar.indexed = Indexed::UpTo(Default::default());
        }
        Ok(())
    }

    /// Whether buckets wait to be discarded. They still name users, also removed ones.
    pub(super) fn has_retired_buckets(&self) -> bool {
        self.seasons.iter().any(|(_, season)| season.packed.as_ref().is_some_and(|head| head.is_retired))
    }

    fn misplaced(&self, ctx: &Ctx<Self>) -> Option<(u64, Home)> {
        self.seasons.iter().find_map(|(number, season)| {
            let home = self.home(ctx, season);
            (!season.is_at(home)).then_some((*number, home))
        })
    }

    fn move_after(&mut self, ctx: &Ctx<Self>, pause: Duration) {
        if self.moving.has_timer || self.misplaced(ctx).is_none() {
            return;
        }
        self.moving.has_timer = true;
        ctx.timer(pause, None, |board, ctx| {
            Box::pin(async move {
                let moved = board.move_some(ctx).await;
                board.moving.has_timer = false;
                match moved {
                    Ok(()) => board.check_homes(ctx),
                    Err(error) => {
                        tracing::warn!(board = ctx.text_key(), %error, "a season's entries were not moved; retrying");
                        board.move_after(ctx, RETRY_PAUSE);
                    }
                }
            })
        });
    }
}
