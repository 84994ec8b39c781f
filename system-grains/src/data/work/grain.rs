//! Checks, stores and starts the imported work of one grain, on a node that hosts it.

use std::collections::BTreeSet;

use millet_core::{
    GrainId,
    store::{Commit, MessageId, Outgoing, StateStore},
};
use millet_runtime::{
    Detached,
    commit::inbox::{Order, Verb},
};
use serde::{Deserialize, Serialize};

use super::{
    inbox::{Inbox, PAUSE},
    line::Work,
    receipts::Receipts,
    verdict::{Found, Verdict, WorkCounts, WorkOptions},
};
use crate::{
    data::{error::DataError, stores::Held},
    reminders::export::{self as reminders, Id},
};

/// Work that is due within this time is paused until all is stored.
const SOON_MS: u64 = 3_600_000;
/// A commit that also takes from an inbox may exceed its limit, as the exported inbox may have done.
const NO_MESSAGE: MessageId = MessageId { due_ms: 1, number: i64::MAX.unsigned_abs() };

/// One line of a piece.
#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(super) line: u64,
    /// This cluster has exported it.
    pub(super) is_own: bool,
    pub(super) work: Work,
}

/// Lines of one grain that fit into one commit, and where they go.
pub(crate) struct Piece<'a> {
    pub(crate) out: &'a Detached,
    pub(crate) store: &'a dyn StateStore,
    pub(crate) grain: &'a GrainId,
    pub(crate) entries: &'a [Entry],
}

/// What is to be written of a piece.
pub(crate) struct Plan<'a> {
    pub(crate) counts: WorkCounts,
    work: Vec<&'a Work>,
    receipts: Receipts,
    new_receipts: BTreeSet<u128>,
    is_paused: bool,
}

impl Plan<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.work.is_empty() && self.new_receipts.is_empty()
    }
}

impl<'a> Piece<'a> {
    /// Whether this node could run every line.
    pub(crate) fn check(&self) -> Result<(), DataError> {
        self.entries.iter().try_for_each(|Entry { line, work, .. }| {
            let checked = match work {
                Work::Reminder(name, reminder) => reminder.check(name),
                Work::Message { .. } if self.store.has_tables() => Ok(()),
                Work::Message { .. } => Err("the store has no inboxes".into()),
            };
            checked.map_err(|why| DataError::in_line(*line, format!("{why}; correct or remove the line")))
        })
    }

    /// The plan stays true only while the grain is `held`.
    pub(crate) async fn plan(
        &self,
        held: Option<Held<'_>>,
        options: WorkOptions,
    ) -> Result<Plan<'a>, DataError> {
        let identities = Vec::from_iter(self.entries.iter().map(|entry| entry.work.identity()));
        let mut receipts = Receipts::read(self.store, self.grain, held).await?;
        receipts.look_up(self.store, self.grain, &identities).await?;
        let (inbox, mut seen) = (self.inbox(u64::MAX).await?, BTreeSet::new());
        let (counts, work, new_receipts) = Default::default();
        let mut plan = Plan { counts, work, receipts, new_receipts, is_paused: inbox.is_paused() };
        for (Entry { work, is_own, .. }, identity) in self.entries.iter().zip(identities) {
            let found = match work {
                // Files that were joined may have a line twice.
                _ if !seen.insert(identity) || inbox.found.contains(&identity) => Found::Same,
                Work::Message { .. } => Found::Nothing,
                Work::Reminder(name, reminder) => match reminders::find(self.out, &self.id(name)).await? {
                    Some(found) if found.is_same(reminder) => Found::Same,
                    Some(_) => Found::Other,
                    None => Found::Nothing,
                },
            };
            let has_receipt = plan.receipts.has(identity, options.rerun);
            let verdict = options.judge(found, has_receipt, *is_own);
            plan.counts.count(verdict);
            plan.work.extend((verdict == Verdict::Written).then_some(work));
            plan.new_receipts.extend((!has_receipt && (!is_own || options.rerun > 0)).then_some(identity));
        }
        Ok(plan)
    }

    /// The receipts go last. A retry finds a reminder that lacks its receipt, because that has not started.
    pub(crate) async fn store(&self, held: Held<'_>, options: WorkOptions) -> Result<WorkCounts, DataError> {
        let plan = self.plan(Some(held), options).await?;
        let (soon_ms, mut sent) = (self.out.clock().wall_ms() + SOON_MS, Vec::new());
        let outgoing = |due_ms, body| Outgoing { to: self.grain.clone(), due_ms, body };
        for work in plan.work {
            match work {
                Work::Reminder(name, reminder) => {
                    reminders::import(self.out, self.id(name), reminder.clone(), work.is_due_by(soon_ms))
                        .await?;
                }
                Work::Message { due_ms, body } => sent.push(outgoing(*due_ms, body.clone())),
            }
        }
        if !plan.is_paused && sent.iter().any(|message| message.due_ms <= soon_ms) {
            sent.insert(0, outgoing(0, PAUSE.into()));
        }
        if self.store.has_tables() {
            let taken = Vec::from_iter((!sent.is_empty()).then_some(NO_MESSAGE));
            let part = plan
                .receipts
                .adding(held, &plan.new_receipts, options.rerun)
                .with_sent(sent)
                .with_taken(taken);
            self.store.commit(Commit::new(vec![part])?).await?;
        }
        Ok(plan.counts)
    }

    /// Lets run what [`store`](Self::store) has paused, perhaps by another node's clock.
    pub(crate) async fn start(&self) -> Result<(), DataError> {
        let soon_ms = self.out.clock().wall_ms() + 2 * SOON_MS;
        for id in self.inbox(soon_ms).await?.pauses {
            self.out.commits().order(self.grain, Order { verb: Verb::Drop, first: id, last: id }).await?;
        }
        for Entry { work, .. } in self.entries {
            if let Work::Reminder(name, reminder) = work
                && work.is_due_by(soon_ms)
            {
                reminders::start(self.out, &self.id(name), reminder).await?;
            }
        }
        Ok(())
    }

    /// Looks for the piece's messages that are due by this time.
    async fn inbox(&self, by_ms: u64) -> Result<Inbox, DataError> {
        let messages = Vec::from_iter(self.entries.iter().filter_map(|Entry { work, .. }| match work {
            Work::Message { due_ms, .. } => (*due_ms <= by_ms).then(|| (work.identity(), *due_ms)),
            Work::Reminder(..) => None,
        }));
        Ok(Inbox::read(self.store, self.grain, &messages).await?)
    }

    fn id(&self, name: &str) -> Id {
        Id { grain: self.grain.clone(), name: name.into() }
    }
}
