//! Finds, retries and cancels reminders for an operator, without their grains.

use millet_core::{Epoch, ErrorKind, GrainId, PlatformError};
use millet_runtime::Detached;

use crate::reminders::{
    ReminderInfo,
    page::{
        Status,
        page::{Find, FindArgs, Inspect, InspectArgs, Retry, RetryArgs},
    },
    reminder::{ask, store},
    table::{Change, Id, Row, Terms, Wanted},
};

/// One step reads so many pages at most, and ends when it has found so many reminders.
const PAGES: usize = 256;
const ROWS: usize = 1_000;

/// A walk through the tree of pages. It activates those that it reads.
pub struct Search {
    out: Detached,
    wanted: Wanted,
    /// The pages that are still to be read, the next one last.
    pages: Vec<u64>,
}

/// A reminder that a [`Search`] has found.
#[non_exhaustive]
pub struct Found {
    /// The grain that has set it.
    pub grain: GrainId,
    /// What that grain would see of it.
    pub info: ReminderInfo,
    /// How often its call has failed in a row, since its page was activated.
    pub failures: u32,
    /// Nodes kept dying during its call, so it is not called until it is retried.
    pub is_parked: bool,
    /// The version that it asks of its grain's host. `None` if an older build has its page.
    pub version: Option<u32>,
    by: Epoch,
    page: u64,
    series: u64,
}

impl Search {
    /// Begins at the top, or goes on where a [`token`](Self::token) was taken. `None`: that is no token.
    pub fn new(out: Detached, wanted: Wanted, token: &str) -> Option<Self> {
        let pages = match token {
            "" => wanted.roots(),
            _ => token.split('-').map(|key| u64::from_str_radix(key, 16).ok()).collect::<Option<_>>()?,
        };
        Some(Self { out, wanted, pages })
    }

    /// Where it stands; empty at its end.
    pub fn token(&self) -> String {
        self.pages.iter().map(|key| format!("{key:x}")).collect::<Vec<_>>().join("-")
    }

    /// Reads some pages. They may hold nothing that is wanted.
    ///
    /// # Errors
    /// As any call.
    ///
    /// Cancel safety: what this step has found is lost.
    pub async fn step(&mut self) -> Result<Vec<Found>, PlatformError> {
        let mut found = Vec::new();
        for _ in 0..PAGES {
            let Some(key) = self.pages.pop_if(|_| found.len() < ROWS) else { break };
            let (rows, children) = self.read(key).await?;
            self.pages.extend(children);
            let shown = rows.into_iter().map(|(row, Status { failures, is_parked, version })| Found {
                page: key,
                series: row.series,
                is_parked,
                version,
                grain: row.id.grain.clone(),
                by: row.by,
                info: row.into(),
                failures,
            });
            found.extend(shown);
        }
        Ok(found)
    }

    async fn read(&self, key: u64) -> Result<(Vec<(Row, Status)>, Vec<u64>), PlatformError> {
        match ask::<Inspect>(&self.out, key, &InspectArgs { wanted: self.wanted.clone() }).await {
            Err(error) if matches!(error.kind(), ErrorKind::NoSuchMethod { .. }) => {}
            answer => return answer,
        }
        let (rows, children) = ask::<Find>(&self.out, key, &FindArgs { wanted: self.wanted.clone() }).await?;
        let rows = rows.into_iter().map(|(row, failures)| (row, Status { failures, ..Status::default() }));
        Ok((rows.collect(), children))
    }

    /// Has a parked or failing reminder called again, with the same request id. With `any_version` it no longer asks for
    /// the version that has set it. False if it is gone or was replaced.
    ///
    /// # Errors
    /// As any call.
    ///
    /// Cancel safety: the reminder may be retried or not.
    pub async fn retry(&self, found: &Found, any_version: bool) -> Result<bool, PlatformError> {
        ask::<Retry>(&self.out, found.page, &RetryArgs { series: found.series, any_version }).await
    }

    /// Removes a reminder. False if it is gone.
    ///
    /// # Errors
    /// `Fenced` if a later activation has set it since it was found; else as any call.
    ///
    /// Cancel safety: the reminder may be removed or not.
    pub async fn cancel(&self, found: &Found) -> Result<bool, PlatformError> {
        let id = Id { grain: found.grain.clone(), name: found.info.name.clone() };
        store(&self.out, id, found.by, Change::Cancel, Terms::default()).await
    }
}
