//! Adds an entry to each commit of an activation whose type has [`history`](crate::history) (H1). `operator` does that
//! for writes between two activations.
//!
//! The history is opened with the activation's first change, so one that only reads costs the store nothing more.

mod operator;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

use millet_core::{
    BoxFuture, Envelope, ErrorKind, limits,
    store::{Part, StoreError},
};

use crate::{
    Active, Cause,
    fields::{
        field::{Field, Fields},
        retry::{is_outage, retry},
    },
    history::{
        self, Entry,
        journal::{Journal, Recorded},
        reading::Source,
        recorder::{Recorder, sends_to_program},
    },
    message::Message,
    once,
    rules::{Timestamp, is_change},
    save::{changes::Changes, direct},
};
pub use operator::OperatorWrite;

impl Active {
    /// A turn ends, or saves. The states that it has touched get this cause.
    pub fn note_cause(&self, fields: Fields<'_>, cause: history::Cause) {
        self.journal().causes.lock().note(fields, cause, self.node().clock.wall_ms());
    }

    /// Of a turn that is about to run on the borrowed grain, if the type has history.
    pub(crate) fn cause_of(&self, call: &Envelope, why: Cause) -> Option<Box<history::Cause>> {
        self.resident.history()?;
        let mut cause = history::Cause::of(self.resident.method(call.method)?.0, &call.chain, &call.context);
        if why == Cause::Message {
            cause.sender = self.journal().senders.lock().get(&call.request.0).cloned();
        }
        Some(Box::new(cause))
    }

    pub(crate) fn note_sender(&self, message: &Message) {
        if self.resident.history().is_some() {
            self.journal().senders.lock().insert(message.request, message.from.to_string());
        }
    }

    pub(crate) fn forget_sender(&self, message: &Message) {
        if self.resident.history().is_some() {
            self.journal().senders.lock().remove(&message.request);
        }
    }

    /// The transaction that holds the grain has got this time. Call it before the verdict takes effect (H1).
    pub(crate) fn note_commit_time(&self, at_ms: Option<u64>) {
        if let Some(at_ms) = at_ms.filter(|_| self.resident.history().is_some()) {
            self.journal().commit_ms.fetch_max(at_ms, Ordering::Relaxed);
        }
    }

    /// The turns from now on may be rolled back.
    pub(crate) fn checkpoint_causes(&self) {
        if self.resident.history().is_some() {
            self.journal().causes.lock().set_checkpoint();
        }
    }

    /// Those turns were rolled back.
    pub(crate) fn forget_causes(&self) {
        if self.resident.history().is_some() {
            self.journal().causes.lock().roll_back();
        }
    }

    /// The causes of a state's unsaved changes, for the image of a migrating grain.
    pub fn pack_causes(&self, state: &str) -> Vec<history::Cause> {
        let pack = |terms: history::Terms<'_>| self.journal().causes.lock().pack(state, terms.build);
        self.resident.history().map(pack).unwrap_or_default()
    }

    /// The state has arrived with unsaved changes, which have these causes.
    pub fn unpack_causes(&self, state: &mut dyn Field, causes: Vec<history::Cause>) {
        if let Some(terms) = self.resident.history().filter(|_| !causes.is_empty()) {
            state.leave_behind();
            self.journal().causes.lock().unpack(state.slot().name, terms.build, causes);
        }
    }

    /// Adds the history's part to `changes`. `None` for a type without history.
    #[inline]
    pub(crate) fn record<'a>(
        &'a self,
        fields: Fields<'a>,
        changes: &'a mut Changes,
        transaction: Option<Timestamp>,
    ) -> Option<BoxFuture<'a, Result<(), ErrorKind>>> {
        let terms = self.resident.history()?;
        Some(Box::pin(async move {
            let (journal, parts) = (self.journal(), &mut changes.parts);
            journal.causes.lock().forget_unchanged(fields);
            let (mut old_rows, mut has_changes, mut has_receipt) =
                (BTreeMap::new(), sends_to_program(parts), false);
            fields(&mut |field| {
                let name = field.slot().name;
                if parts.iter().any(|part| part.write().slot == name && is_change(part)) {
                    has_changes = true;
                    has_receipt |= name == once::SLOT || field.slot().is_secret();
                    old_rows.extend(field.table().map(|table| (name, table.before.clone())));
                }
            });
            if !has_changes {
                return Ok(());
            }
            let (source, mut held) =
                (self.source().map_err(unrecorded)?, journal.recorder.clone().lock_owned().await);
            let recorder = match &mut *held {
                Some(recorder) => &*recorder,
                closed => {
                    let slots = self.resident.slots();
                    closed.insert(Box::pin(self.with_retries(|| Recorder::open(&source, &slots))).await?)
                }
            };
            let entry = || Entry {
                causes: journal.causes.lock().of(parts, source.now_ms),
                transaction: transaction.map(|id| format!("{}-{}-{}", id.wall_ms, id.session.0, id.number)),
                has_receipt,
                ..Entry::default()
            };
            let draft =
                self.with_retries(|| recorder.draft(&source, terms, (parts, &old_rows), entry())).await?;
            let Some(mut draft) = draft else { return Ok(()) };
            if draft.is_gap {
                tracing::warn!(grain = %source.grain, "a change is too large for the grain's history, which gets a gap");
            }
            parts.push(recorder.part(&source, &mut draft));
            let unfit = |why| ErrorKind::Aborted { why: format!("with its history, {why}") };
            direct::check(parts).map_err(unfit)?;
            changes.recorded = Some(Box::new(Recorded { journal, recorder: held, draft }));
            Ok(())
        }))
    }

    /// The turn of the message that removes expired entries (H2). It needs no grain, and no type with history.
    pub(crate) async fn trim_history(&self, due_ms: u64) -> Result<(), ErrorKind> {
        let (source, terms) = (self.source().map_err(unrecorded)?, self.resident.history());
        // The next change opens it again.
        *self.journal().recorder.lock().await = None;
        let recorder = self.with_retries(|| Recorder::open(&source, &[])).await?;
        let mut draft = self.with_retries(|| recorder.trim(&source, terms, due_ms)).await?;
        let parts: Vec<Part> = draft.iter_mut().map(|draft| recorder.part(&source, draft)).collect();
        self.stage(&mut |_| {}, Changes { needs_commit: !parts.is_empty(), parts, recorded: None });
        Ok(())
    }

    fn journal(&self) -> Arc<Journal> {
        self.state().journal.get_or_insert_default().clone()
    }

    fn source(&self) -> Result<Source<'_>, StoreError> {
        let (owner, store) = (self.owner(), self.node().store().map_err(StoreError::Unsupported)?);
        Ok(Source { owner, store: &**store, grain: owner.grain(), now_ms: self.node().clock.wall_ms() })
    }

    /// Retries through an outage of the store.
    async fn with_retries<T, F>(&self, ask: impl Fn() -> F) -> Result<T, ErrorKind>
    where
        F: Future<Output = Result<T, StoreError>> + Send,
    {
        let until = self.owner().now().after(limits::DEFAULT_DEADLINE);
        retry(self.owner(), until, ask, is_outage).await.map_err(|error| {
            if let StoreError::Fenced { .. } | StoreError::SessionEnded(_) = error {
                self.end_if_fenced(&ErrorKind::Fenced);
            }
            unrecorded(error)
        })
    }
}

fn unrecorded(error: StoreError) -> ErrorKind {
    ErrorKind::Unavailable { what: format!("the grain's history cannot be written: {error}") }
}
