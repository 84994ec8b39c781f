//! The queued save, as one activation sees it: pipelined commits behind an output gate.
//!
//! A turn *stages* its changes in the node's queue: memory counts them as stored, and the next turn may run. Turns that are
//! staged while a commit is in flight share the next one.
//!
//! No output leaves before all that was staged earlier is stored (Q1). A commit that fails ends the activation, and fails
//! every commit and output behind it (Q2).

use std::sync::atomic::Ordering;

use millet_core::{
    BoxFuture, ErrorKind, sabotage,
    store::{Outgoing, StoreError},
};
use tokio::sync::oneshot;

use super::{
    changes::{Changes, InboxChange},
    encode::Due,
    store::{TURN, error_for_caller},
};
use crate::{
    Active, Commits,
    active::queue::{QueuePosition, QueuedActivation},
    errors::{reason, unanswered},
    fields::field::Fields,
    rules::queue::Ticket,
    state::Output,
};

/// The depth of the pipeline. With more commits waiting or in flight, the next turn waits.
const COMMITS: usize = 2;
/// With this many outputs behind the gate, the next turn waits.
const OUTPUTS: usize = 8192;

impl Commits {
    /// Whether memory has changes that the store may lack.
    pub fn is_ahead(&self) -> bool {
        let pipeline = &self.state().pipeline;
        pipeline.stored < pipeline.staged || pipeline.failure.is_some()
    }

    /// Whether an output of the grain has to wait for a commit.
    pub fn holds_outputs(&self) -> bool {
        sabotage!(Gate, return false);
        self.is_ahead()
    }

    /// Whether the next turn should wait for [`stored`](Self::stored).
    pub fn is_crowded(&self) -> bool {
        let pipeline = &self.state().pipeline;
        pipeline.outputs.len() >= OUTPUTS || pipeline.stored < pipeline.crowded
    }

    /// Runs `output` once all that is staged now is stored, and after earlier outputs.
    pub fn when_stored(&self, output: Output) {
        let mut state = self.state();
        let pipeline = &mut state.pipeline;
        if pipeline.stored < pipeline.staged && pipeline.failure.is_none() {
            return pipeline.outputs.push_back((pipeline.staged, output));
        }
        let failure = state.pipeline.failure.as_deref().map(not_saved);
        drop(state);
        output(failure.as_ref().map_or(Ok(()), Err));
    }

    /// Resolves once all that is staged now is stored. The error is `Unknown`.
    ///
    /// Cancel safety: may be dropped at any time.
    pub fn stored(&self) -> BoxFuture<'static, Result<(), ErrorKind>> {
        let (done, stored) = oneshot::channel();
        self.when_stored(Box::new(|result| drop(done.send(result.map_err(Clone::clone)))));
        Box::pin(async { stored.await.unwrap_or_else(|_| Err(unanswered())) })
    }

    /// The queue has taken a commit. No other turn has seen its changes yet.
    pub(crate) fn note_staged(&self, QueuePosition { ticket, depth }: QueuePosition) {
        let pipeline = &mut self.state().pipeline;
        pipeline.staged = pipeline.staged.max(ticket);
        if depth > COMMITS {
            pipeline.crowded = ticket;
        }
    }

    /// Runs the outputs of the commits up to this one. They count as stored only then, so that no later output overtakes.
    pub(crate) fn note_stored(&self, ticket: Ticket) {
        loop {
            let mut state = self.state();
            let pipeline = &mut state.pipeline;
            let count = pipeline.outputs.partition_point(|(awaited, _)| *awaited <= ticket);
            if count == 0 {
                pipeline.stored = ticket;
                return;
            }
            let later = pipeline.outputs.split_off(count);
            let due = std::mem::replace(&mut pipeline.outputs, later);
            drop(state);
            due.into_iter().for_each(|(_, output)| output(Ok(())));
        }
    }
}

impl Active {
    /// Stages the write-through changes and the sends of a plain turn.
    ///
    /// # Errors
    /// `Unknown`, whose text says why they fit into no commit. It ends the activation.
    pub fn stage_turn<'a>(&'a self, fields: Fields<'a>) -> BoxFuture<'a, Result<(), ErrorKind>> {
        let (sent, _) = std::mem::take(&mut self.state().sent);
        self.stage_due(fields, if sent.is_empty() { Due::Through } else { Due::Automatic }, sent)
    }

    /// Saves the fields that are due, and waits for the store. Errors as [`stage_turn`](Self::stage_turn).
    ///
    /// Cancel safety: the fields are staged, or still count as changed.
    pub fn save<'a>(self, fields: Fields<'a>, due: Due<'a>) -> BoxFuture<'a, Result<(), ErrorKind>> {
        Box::pin(async move {
            self.stage_due(fields, due, Vec::new()).await?;
            self.commits.stored().await
        })
    }

    fn stage_due<'a>(
        &'a self,
        fields: Fields<'a>,
        due: Due<'a>,
        sent: Vec<Outgoing>,
    ) -> BoxFuture<'a, Result<(), ErrorKind>> {
        Box::pin(async move {
            let changes = self.changes(fields, due, sent, InboxChange::default(), None).await;
            self.stage(
                fields,
                changes.map_err(|error| self.end(format!("{TURN} was not saved: {}", reason(error))))?,
            );
            Ok(())
        })
    }

    pub(crate) fn stage(&self, fields: Fields<'_>, Changes { parts, needs_commit, recorded }: Changes) {
        if !needs_commit {
            return;
        }
        let (released, mut queue) = ([QueuedActivation(self.clone())], self.queue());
        if self.commits.has_failed.load(Ordering::Relaxed) {
            return;
        }
        let added = queue.stages.add(&released, &parts, None);
        let saved = Vec::from_iter(added.changes(&parts));
        if let Some(correction) = recorded.and_then(|recorded| recorded.accept(&saved)) {
            queue.stages.amend(&added, &correction);
        }
        let depth = queue.stages.depth(&released[0]);
        drop(queue);
        self.commits.note_staged(QueuePosition { ticket: added.ticket, depth });
        if added.is_due {
            self.spawn_queue_driver(added.stage);
        }
        saved.into_iter().for_each(|(part, version)| self.mark_saved(fields, part, version));
    }

    /// A commit that memory counts as stored has failed, or is in doubt (Q2).
    pub(crate) fn note_failed(&self, error: &StoreError) {
        let why = not_saved(error);
        // Before the end can begin: the commit may still arrive (R3).
        self.owner().mark_write_in_doubt();
        self.resident.clone().end(&why);
        let mut state = self.state();
        state.pipeline.failure = Some(Box::new(error.clone()));
        let outputs = std::mem::take(&mut state.pipeline.outputs);
        drop(state);
        outputs.into_iter().for_each(|(_, output)| output(Err(&why)));
    }
}

fn not_saved(error: &StoreError) -> ErrorKind {
    ErrorKind::Unknown { why: reason(error_for_caller(TURN, error)) }
}
