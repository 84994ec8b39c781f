//! One commit: an activation's parts of it, and its way to the store.

use std::time::Duration;

use crate::fields::{
    STORE_BACKOFF,
    field::Fields,
    loading,
    slots::Slot,
    staging::{self, Changed, Undo},
    writing::{answered, is_definite},
};
use millet_core::{
    BootTime, ErrorKind,
    control::{Point, reached},
    limits,
    store::{Change, Commit, INBOX_SLOT, MessageId, Outgoing, Part, StoreError, Version},
};

use crate::{Active, Counter, rules::is_change};

/// So long a commit waits for room in an inbox. It slows a sender down to its receiver's pace.
const FULL_PATIENCE: Duration = Duration::from_secs(2);

impl Active {
    /// A part for each state, with these messages. `Aborted` says why they fit into no commit.
    pub(crate) async fn parts(
        &self,
        fields: Fields<'_>,
        undo: Option<&Undo>,
        sent: Vec<Outgoing>,
        taken: Vec<MessageId>,
    ) -> Result<Vec<Part>, ErrorKind> {
        let (owner, unfit) = (self.owner(), |why| ErrorKind::Aborted { why });
        let store = self.node().store().map_err(unfit)?;
        staging::purge_refilled(owner, fields).await?;
        let changed =
            undo.map_or(if sent.is_empty() { Changed::Through } else { Changed::Automatic }, Changed::Since);
        let mut parts = staging::parts(owner, fields, store, changed).map_err(unfit)?;
        // Messages need a part whose version rises. Those that are taken need the one that every reader of the inbox opens.
        if !taken.is_empty() || (!sent.is_empty() && !parts.iter().any(is_change)) {
            let version = self.open_inbox().await?;
            parts.push(
                Part::new(owner.write(&owner.grain(), INBOX_SLOT, version), Change::Clear).with_taken(taken),
            );
        }
        if let Some(carrier) = parts.iter().position(is_change).filter(|_| !sent.is_empty()) {
            let part = parts.remove(carrier).with_sent(sent);
            parts.insert(carrier, part);
        }
        Commit::new(parts).map(Commit::into_parts).map_err(|error| unfit(error.to_string()))
    }

    /// Fences earlier readers of the inbox. The caller has the grain.
    pub(crate) async fn open_inbox(&self) -> Result<Version, ErrorKind> {
        if let Some(version) = self.state().inbox_version {
            return Ok(version);
        }
        let store = self.node().store().map_err(|why| ErrorKind::Aborted { why })?;
        let (slot, until) =
            (Slot::new(INBOX_SLOT, store.clone()), self.owner().now().after(limits::DEFAULT_DEADLINE));
        let opened = Box::pin(loading::open(self.owner(), &slot, until)).await;
        let version = opened.inspect_err(|why| self.end_if_fenced(why))?.version;
        Ok(*self.state().inbox_version.insert(version))
    }

    pub(crate) fn end_if_fenced(&self, why: &ErrorKind) {
        if *why == ErrorKind::Fenced {
            self.end("a later activation has opened the grain".into());
        }
    }

    /// Notes the version that a state has, or will have, with what memory holds now.
    pub(crate) fn mark_saved(&self, fields: Fields<'_>, slot: &str, version: Version) {
        if slot == INBOX_SLOT {
            self.state().inbox_version = Some(version);
        } else if let Ok(store) = self.node().store() {
            staging::mark_saved(fields, store, slot, version);
        }
    }

    /// Sends a commit under this activation's lease, and wakes its receivers (T11). Every error but `Unknown` is certain.
    pub(crate) async fn store(&self, commit: &Commit, until: BootTime) -> Result<(), StoreError> {
        let (node, result) = (self.node(), self.try_until(commit, until).await);
        let sent =
            || commit.parts().iter().flat_map(Part::sent).filter(|sent| sent.due_ms != MessageId::NEVER_MS);
        if result.is_ok() {
            self.owner().count_saves(commit.changes().filter(|part| part.value().is_some()).count() as u64);
            node.count(Counter::Sent, sent().count());
            node.count(Counter::Taken, commit.parts().iter().map(|part| part.taken().len()).sum());
        }
        if matches!(result, Ok(()) | Err(StoreError::Unknown(_))) {
            sent().for_each(|sent| node.wake_at(&sent.to, sent.due_ms));
        }
        result.inspect_err(|error| node.note_refusal(commit, error))
    }

    async fn try_until(&self, commit: &Commit, until: BootTime) -> Result<(), StoreError> {
        let (owner, store) = (self.owner(), self.node().store().map_err(StoreError::Invalid)?);
        let (began, mut backoff, mut may_arrive) = (owner.now(), STORE_BACKOFF, false);
        let error = loop {
            if !self.may_leave().await {
                break StoreError::SessionEnded(owner.token().session);
            }
            reached(Point::BeforeSave);
            let Err(error) = answered(async { store.commit(commit.clone()).await }).await else {
                return Ok(());
            };
            may_arrive |= !is_definite(&error);
            let until = match error {
                // The built-in store learns that all its members have commits just after the cluster's first start.
                StoreError::Unavailable(_) | StoreError::Unsupported(_) => until,
                StoreError::Full(_) => until.min(began.after(FULL_PATIENCE)),
                _ => break error,
            };
            if !owner.pause(backoff.pause(), until).await {
                break error;
            }
        };
        Err(match error {
            StoreError::Unknown(_) => error,
            // T6
            _ if may_arrive => StoreError::Unknown(error.to_string()),
            _ => error,
        })
    }
}
