//! Decides when to take a base, and removes the objects that no kept moment needs (A5).

use std::{collections::BTreeSet, time::Duration};

use millet_core::Clock as _;
use millet_world::OsClock;
use tokio::time::{sleep, timeout};

use super::{PERIOD, Run};
use crate::{
    catalog::{Catalog, is_expired},
    error::{Error, Time},
    names::{self, BASES, Base, LOG, PARTS, Piece},
};

/// So often the archive is listed again, which finds objects that somebody has removed.
const LOOK_EVERY: Duration = Duration::from_secs(3600);
const GLANCE_EVERY: Duration = Duration::from_secs(10);
/// A base costs its member disk and time, so none begins while the log is further behind.
const BEHIND: Duration = Duration::from_secs(30);
/// The pause after a failure doubles up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// Parts without their base are those of a killed archiver once they are this old.
const ABANDONED_MS: u64 = 48 * 3_600_000;

impl Run<'_> {
    /// Never ends.
    pub(super) async fn keep_bases(&self) {
        self.has_begun.notified().await;
        let mut pause = PERIOD;
        loop {
            let wait = match self.look().await {
                Ok(wait) => {
                    pause = PERIOD;
                    wait
                }
                Err(error) => {
                    self.archiver
                        .pause_after("a base is not taken, or old objects are not removed", &error)
                        .await;
                    pause = (pause * 2).min(LONGEST_PAUSE);
                    pause
                }
            };
            tokio::select! {
                _ = timeout(wait, self.has_begun.notified()) => {}
                () = self.until_bases_are_gone() => {}
            }
        }
    }

    /// Notices an archive that was emptied or replaced. It lists only the bases, which is cheap.
    async fn until_bases_are_gone(&self) {
        sleep(GLANCE_EVERY).await;
        while !self.bucket.bases().await.is_ok_and(|bases| bases.is_empty()) {
            sleep(GLANCE_EVERY).await;
        }
    }

    /// Does what is due, and returns how long nothing else is.
    async fn look(&self) -> Result<Duration, Error> {
        while self.archiver.figures.lag() > BEHIND {
            sleep(PERIOD).await;
        }
        let bases = self.bucket.bases().await?;
        let newest = bases.iter().max_by_key(|base| base.at_ms).copied();
        let catalog =
            Catalog::new(bases, self.bucket.pieces(newest.map_or(0, |base| base.last.state)).await?);
        let is_restorable = catalog.plan(catalog.newest_ms(), catalog.last_entry()).is_some();
        // The earlier clock counts, so that one that has jumped ahead makes nothing expire.
        let now_ms = OsClock.wall_ms().min(catalog.newest_ms());
        let age = newest.map(|base| Duration::from_millis(now_ms.saturating_sub(base.at_ms)));
        self.archiver.figures.note_bases(age, is_restorable);
        let left = age.map(|age| self.archiver.settings.base_every.saturating_sub(age));
        let Some(left) = left.filter(|left| is_restorable && !left.is_zero()) else {
            let base = self.take_base().await?;
            (self.archiver.say)(&format!("the base of {} is stored: {} bytes", Time(base.at_ms), base.bytes));
            return Ok(Duration::ZERO);
        };
        self.expire(&catalog, now_ms).await?;
        Ok(left.clamp(PERIOD, LOOK_EVERY))
    }

    /// A base's name goes before its parts, so that no restore plans with half of one.
    async fn expire(&self, catalog: &Catalog, now_ms: u64) -> Result<(), Error> {
        let keep_ms = u64::try_from(self.archiver.settings.keep.as_millis()).unwrap_or(u64::MAX);
        let needed = catalog.oldest_needed(now_ms.saturating_sub(keep_ms));
        let first_ms = needed.map_or(0, |base| base.at_ms);
        if catalog.bases.iter().any(|base| base.at_ms < first_ms) {
            self.bucket
                .delete(BASES, move |name| Base::parse(name).is_some_and(|base| base.at_ms < first_ms))
                .await?;
        }
        let whole = BTreeSet::from_iter(catalog.bases.iter().map(|base| (base.at_ms, base.id)));
        let is_left_over = move |base @ (at_ms, _): (u64, u64)| match whole.contains(&base) {
            true => at_ms < first_ms,
            false => now_ms.saturating_sub(at_ms) > ABANDONED_MS,
        };
        self.bucket.delete(PARTS, move |name| names::base_of_part(name).is_some_and(&is_left_over)).await?;
        let Some(needed) = needed else { return Ok(()) };
        self.bucket
            .delete(LOG, move |name| Piece::parse(name).is_some_and(|piece| is_expired(&piece, &needed)))
            .await
    }
}
