//! Builds an activation's parts of a queued commit or of a transaction: its states, rows, sends and history entry.
//!
//! A state that has not changed gets a check of its token and version (T3), unless it is declared unchecked. This file also
//! updates memory once a commit is staged or stored, and wakes the receivers of a stored commit's sends.

use std::sync::Arc;

use bytes::Bytes;
use millet_core::{
    BootTime, ErrorKind, limits, sabotage,
    store::{Change, Commit, INBOX_SLOT, MessageId, Outgoing, Part, StateStore, StoreError, Version},
};
use xxhash_rust::xxh3::xxh3_128;

use super::{
    direct,
    encode::{self, Due, Encoded},
    store::{self, Request},
};
use crate::{
    Active, Counter,
    fields::{
        field::{Digest, Field, Fields},
        loading,
        slots::Slot,
    },
    history::journal::Recorded,
    rules::{Timestamp, deaths::Counts, is_change},
};

/// For a state of this size, a hash of its last commit is worth its memory.
const LARGE_BYTES: usize = 1024;

/// What a commit does with the inbox of its own grain.
#[derive(Default)]
pub(crate) struct InboxChange {
    pub(crate) taken: Vec<MessageId>,
    /// Replaces the stored ones.
    pub(crate) counts: Option<Counts>,
}

impl From<Vec<MessageId>> for InboxChange {
    fn from(taken: Vec<MessageId>) -> Self {
        Self { taken, counts: None }
    }
}

/// A turn's share of a commit: a change or a check for each state.
pub(crate) struct Changes {
    pub(crate) parts: Vec<Part>,
    /// The turn has written something, if only what was there (G2a).
    pub(crate) needs_commit: bool,
    /// The last part is that of the history.
    pub(crate) recorded: Option<Box<Recorded>>,
}

impl Active {
    /// Encodes the changes that are due, with these messages. `Aborted` says why they fit into no commit.
    pub(crate) async fn changes(
        &self,
        fields: Fields<'_>,
        due: Due<'_>,
        sent: Vec<Outgoing>,
        InboxChange { taken, counts }: InboxChange,
        transaction: Option<Timestamp>,
    ) -> Result<Changes, ErrorKind> {
        let (owner, unfit) = (self.owner(), |why| ErrorKind::Aborted { why });
        let (store, grain) = (self.node().store().map_err(unfit)?, owner.grain());
        let claims = transaction.map(|_| self.state().claims.clone()).unwrap_or_default();
        let mut encoded = encode::encode(fields, due, Some(store), &claims).map_err(unfit)?;
        encoded.retain(|one| one.is_change() || Arc::ptr_eq(&one.slot.store, store));
        for one in &mut encoded {
            check_store(&one.slot, store).map_err(unfit)?;
            if one.may_be_the_same() {
                self.compare_in_memory(fields, one);
            }
        }
        if let Some(prepared) = encode::prepare(owner, fields, &mut encoded) {
            prepared.await?;
        }
        let mut parts: Vec<_> = encoded.iter_mut().map(|one| one.take_part(owner, &grain)).collect();
        // Messages need a part whose version rises. Those that are taken need the one that every reader of the inbox opens.
        if !taken.is_empty() || counts.is_some() || (!sent.is_empty() && !parts.iter().any(is_change)) {
            let write = owner.write(&grain, INBOX_SLOT, Box::pin(self.open_inbox()).await?);
            let counts = counts.unwrap_or_else(|| self.state().deaths.clone()).without(&taken);
            parts.push(
                Part::new(write, counts.encode().map_or(Change::Clear, Change::Save)).with_taken(taken),
            );
        }
        let carrier = parts.iter().position(is_change);
        if let Some(carrier) = carrier.filter(|_| !sent.is_empty()) {
            let part = parts.remove(carrier).with_sent(sent);
            parts.insert(carrier, part);
        }
        let needs_commit = carrier.is_some() || encoded.iter().any(|one| one.seems_stored);
        direct::check(&parts).map_err(unfit)?;
        let mut changes = Changes { parts, needs_commit, recorded: None };
        if let Some(recorded) = self.record(fields, &mut changes, transaction) {
            recorded.await?;
        }
        Ok(changes)
    }

    /// Decides whether a state is unchanged without a read, which a hot grain would have to wait for.
    fn compare_in_memory(&self, fields: Fields<'_>, one: &mut Encoded) {
        let Change::Save(json) = &one.change else { return };
        let value = (one.version, xxh3_128(json));
        // A value that the store does not confirm next is written, which replaces this entry.
        if self.state().note_value(one.slot.name, value) == Some(value) {
            one.take_as_unchanged(fields);
        }
    }

    /// Checking that a value loads again is two thirds of encoding it. The bytes of its last commit need no second check.
    pub(crate) fn encode_for_undo(&self, field: &mut dyn Field) -> Result<Bytes, String> {
        let noted = self.state().noted_value(field.slot().name).copied();
        if let Some((_, hash)) = noted.filter(|&(version, hash)| version == field.version() && hash != 0)
            && !field.dirty()
            && let Ok(json) = field.show(usize::MAX)
            && xxh3_128(json.as_bytes()) == hash
        {
            return Ok(json.into());
        }
        let json = field.encode()?;
        if noted.is_none() && json.len() >= LARGE_BYTES {
            self.state().note_value(field.slot().name, (field.version(), 0));
        }
        Ok(json)
    }

    /// Fences earlier readers of the inbox. The caller has borrowed the activation.
    pub(crate) async fn open_inbox(&self) -> Result<Version, ErrorKind> {
        if let Some(version) = self.state().inbox_version {
            return Ok(version);
        }
        let store = self.node().store().map_err(|why| ErrorKind::Aborted { why })?;
        let (slot, until) =
            (Slot::new(INBOX_SLOT, store.clone()), self.owner().now().after(limits::DEFAULT_DEADLINE));
        let opened = Box::pin(loading::open(self.owner(), &slot, until)).await;
        let stored = opened.inspect_err(|why| self.end_if_fenced(why))?;
        let deaths = Counts::decode(stored.value.as_ref())
            .taken_over(self.node().owners.deaths().last_ms, |session| self.node().has_ended(session));
        let mut state = self.state();
        state.deaths = deaths;
        Ok(*state.inbox_version.insert(stored.version))
    }

    pub(crate) fn end_if_fenced(&self, why: &ErrorKind) {
        if *why == ErrorKind::Fenced {
            self.end("a later activation has opened the grain".into());
        }
    }

    /// Notes the version that a state has, or will have, with this change.
    pub(crate) fn mark_saved(&self, fields: Fields<'_>, part: &Part, version: Version) {
        let name = part.write().slot;
        if name == INBOX_SLOT {
            let mut state = self.state();
            (state.inbox_version, state.deaths) = (Some(version), Counts::decode(part.value()));
        } else if let Ok(store) = self.node().store() {
            fields(&mut |field| {
                if field.slot().name == name && Arc::ptr_eq(&field.slot().store, store) {
                    let table = field.table().filter(|_| self.commits.is_ahead());
                    sabotage!(Q11, let table = None);
                    if let Some(layer) = table.and_then(|table| table.mark_staged(version, part.table_rows()))
                    {
                        self.commits.when_stored(Box::new(move |_| drop(layer)));
                    }
                    field.saved(version, part.value().map(|json| Digest::of(json)));
                    if field.slot().indexes().is_some() {
                        field.slot().clone().indexes().inspect(|indexes| indexes.note_saved(field));
                    }
                    if let Some(noted) = self.state().noted_value(name) {
                        *noted = (version, part.value().map_or(0, |json| xxh3_128(json)));
                    }
                }
            });
        }
    }

    /// Sends a commit under this activation's lease, and wakes its receivers (T11). Every error but `Unknown` is certain.
    pub(crate) async fn store(&self, commit: &Commit, until: BootTime) -> Result<(), StoreError> {
        let (node, store) = (self.node(), self.node().store().map_err(StoreError::Invalid)?);
        let result = store::submit(self.owner(), &**store, Request::Commit(commit), until).await.map(drop);
        let sent =
            || commit.parts().iter().flat_map(Part::sent).filter(|sent| sent.due_ms != MessageId::NEVER_MS);
        if result.is_ok() {
            self.owner().count_saves(commit.changes().filter(|part| part.value().is_some()).count() as u64);
            node.count(Counter::Sent, sent().count());
            node.count(Counter::Taken, commit.parts().iter().map(|part| part.taken().len()).sum());
        }
        if matches!(result, Ok(()) | Err(StoreError::Unknown(_))) {
            let is_woken_here = |sent: &Outgoing| {
                let receiver = || self.resident.neighbours()?.find(&sent.to);
                result.is_ok() && sent.due_ms == 0 && receiver().is_some_and(|receiver| receiver.wake_here())
            };
            sent().filter(|sent| !is_woken_here(sent)).for_each(|sent| node.wake_at(&sent.to, sent.due_ms));
        }
        result.inspect_err(|error| node.note_refusal(commit, error))
    }
}

/// Fails unless the slot is in `store`.
pub(crate) fn check_store(slot: &Slot, store: &Arc<dyn StateStore>) -> Result<(), String> {
    if Arc::ptr_eq(&slot.store, store) {
        return Ok(());
    }
    Err(format!(
        "state {:?} is not in the store \"default\", which has the commits of sends, transactions, `#[once]` and hot \
         grains; declare it there",
        slot.name
    ))
}
