//! Players' reports of players and messages, for the support desk. A report holds copies of the messages, so it outlasts
//! their removal and their author's erasure, until support closes it.

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::message::ChatMessage;
use crate::{Code, KitError, clock::now_ms};

const REPORTS: u64 = 0;
/// Further reports are refused: one that replaced the oldest would let a flood destroy evidence.
const MAX_OPEN: usize = 100_000;
/// So one user cannot fill the list.
const MAX_OPEN_OF_A_USER: usize = 20;
/// Reports in one answer.
const PAGE_REPORTS: usize = 20;

/// The resource that says that somebody reads reports.
pub(crate) struct HasDesk;

/// One player's complaint about another.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlayerReport {
    /// Counts from 1.
    pub id: u64,
    /// In milliseconds since 1970.
    pub at_ms: u64,
    /// Who has reported; `None` after that user's erasure.
    pub by: Option<String>,
    /// Who is reported.
    pub user: String,
    /// That user's display name at the time.
    pub name: Option<String>,
    /// The reporter's text.
    pub reason: String,
    /// The id of the reported message, unless the report is about the player.
    pub message_id: Option<u64>,
    /// That message and up to four before it by the same author. Otherwise the user's newest five to the reporter.
    pub messages: Vec<ChatMessage>,
    /// Whether support has removed the reported message from the chat.
    pub is_removed: bool,
}

/// The grain `kit.Reports/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::sharded(1)))]
pub struct Reports {
    #[state("open", secret, never_restored)]
    open: PagedTable<u64, PlayerReport>,
    #[state("ids_by_reporter", never_restored)]
    ids_by_reporter: PagedTable<(String, u64), ()>,
    #[state("last_id", never_restored)]
    last_id: Persistent<u64>,
}

#[millet::grain(name = "kit.Reports", key = int)]
impl Reports {
    /// Stores a report, unless its reporter has an open one with the same subject and evidence.
    #[idempotent]
    async fn file(&mut self, ctx: &Ctx<Self>, by: String, report: PlayerReport) -> CallResult<(), KitError> {
        let earlier = self.filed_by(&by).await?;
        let subject =
            |it: &PlayerReport| (it.user.clone(), it.message_id, it.messages.first().map(|last| last.id));
        if earlier.iter().any(|it| subject(it) == subject(&report)) {
            return Ok(());
        }
        let has_room = earlier.len() < MAX_OPEN_OF_A_USER;
        Code::Limit
            .unless(has_room, "support has yet to read your last 20 reports; block the user meanwhile")?;
        if self.open.len() >= MAX_OPEN {
            tracing::error!("players' reports are refused; close the open ones on the support desk");
            return Err(Code::Limit.error("support has too many open reports; try again later").into());
        }
        *self.last_id += 1;
        let id = *self.last_id;
        self.ids_by_reporter.insert((by.clone(), id), ()).await?;
        self.open.insert(id, PlayerReport { id, at_ms: now_ms(ctx), by: Some(by), ..report }).await?;
        Ok(())
    }

    /// The oldest open reports above the id `after`.
    async fn page(&self, after: u64) -> Result<Vec<PlayerReport>, PlatformError> {
        let rows = self.open.range(after.saturating_add(1).., PAGE_REPORTS).await?;
        Ok(rows.into_iter().map(|(_, report)| report).collect())
    }

    /// Notes that the reported message is removed from the chat, and returns it.
    #[transaction(join)]
    async fn mark_removed(&mut self, id: u64, user: String) -> CallResult<ChatMessage, KitError> {
        let report = self.about(id, &user).await?;
        let message = report.message_id.and(report.messages.first().cloned());
        let message = message.ok_or_else(|| Code::Invalid.error("this report names no message"))?;
        self.open.insert(id, PlayerReport { is_removed: true, ..report }).await?;
        Ok(message)
    }

    /// Deletes a report with its evidence.
    #[transaction(join)]
    async fn close(&mut self, id: u64, user: String) -> CallResult<(), KitError> {
        if let Some(by) = self.about(id, &user).await?.by {
            self.ids_by_reporter.remove(&(by, id)).await?;
        }
        self.open.remove(&id).await?;
        Ok(())
    }

    /// For an erasure: the user's reports stay, without the user's id.
    #[idempotent]
    async fn forget_reporter(&mut self, by: String) -> Result<(), PlatformError> {
        for mut report in self.filed_by(&by).await? {
            self.ids_by_reporter.remove(&(by.clone(), report.id)).await?;
            report.by = None;
            report.messages.iter_mut().for_each(ChatMessage::forget_receiver);
            self.open.insert(report.id, report).await?;
        }
        Ok(())
    }
}

impl Reports {
    async fn filed_by(&self, by: &str) -> Result<Vec<PlayerReport>, PlatformError> {
        let ids = (by.to_owned(), 0)..(by.to_owned(), u64::MAX);
        let mut reports = Vec::new();
        for ((_, id), ()) in self.ids_by_reporter.range(ids, MAX_OPEN_OF_A_USER).await? {
            reports.extend(self.open.get(&id).await?);
        }
        Ok(reports)
    }

    async fn about(&self, id: u64, user: &str) -> CallResult<PlayerReport, KitError> {
        let report = self.open.get(&id).await?.filter(|report| report.user == user);
        Ok(report.ok_or_else(|| Code::NotFound.error("no open report about this user has that id"))?)
    }
}

/// The grain, for the desk and the GM.
pub(crate) fn open_reports(ctx: &Ctx<impl Grain>) -> ReportsRef {
    ctx.get::<Reports>(REPORTS)
}
