//! An activation's commits, one after another. A turn *stages* its changes: memory counts them as stored, and the next
//! turn may run. Turns that are staged while a commit is under way share the next one (`group`).
//!
//! No output leaves before all that was staged earlier is stored. A commit that fails ends the activation, and fails
//! everything behind it.

use std::collections::VecDeque;

use millet_core::{
    BoxFuture, ErrorKind, limits, sabotage,
    store::{Outgoing, StoreError},
};
use tokio::sync::oneshot;

use crate::{
    Active, Commits,
    errors::{reason, unanswered},
    fields::{
        field::Fields,
        staging::Due,
        writing::{TURN, failure},
    },
    rules::group::Group,
    state::{Output, Pipeline, Stage},
    storing::{Changes, InboxChange},
};

/// With more commits than these waiting or under way, the next turn waits.
const COMMITS: usize = 2;
/// With so many outputs behind one commit, the next turn waits.
const OUTPUTS: usize = 4096;

impl Commits {
    /// Whether memory has changes that the store may lack.
    pub fn is_ahead(&self) -> bool {
        let pipeline = &self.state().pipeline;
        !pipeline.stages.is_empty() || pipeline.failure.is_some()
    }

    /// Whether an output of the grain has to wait for a commit.
    pub fn holds_outputs(&self) -> bool {
        sabotage!(Gate, return false);
        self.is_ahead()
    }

    /// How many outputs wait for the last commit.
    fn held_count(&self) -> usize {
        self.state().pipeline.stages.back().map_or(0, |stage| stage.outputs.len())
    }

    /// Whether the next turn should wait for [`stored`](Self::stored).
    pub fn is_crowded(&self) -> bool {
        self.held_count() >= OUTPUTS || self.state().pipeline.stages.len() > COMMITS
    }

    /// Runs `output` once all that is staged now is stored, and after earlier outputs.
    pub fn when_stored(&self, output: Output) {
        let mut state = self.state();
        if let Some(stage) = state.pipeline.stages.back_mut() {
            return stage.outputs.push(output);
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
        let mut state = self.state();
        if state.pipeline.failure.is_some() || !needs_commit {
            return;
        }
        let stages = &mut state.pipeline.stages;
        let needs_task = stages.is_empty();
        if !stages
            .back()
            .and_then(|stage| stage.group.as_ref())
            .is_some_and(|group| group.has_room_for(&parts))
        {
            stages.push_back(Stage { group: Some(Group::default()), outputs: Vec::new() });
        }
        let group = stages.back_mut().and_then(|stage| stage.group.as_mut()).expect("the last stage is open");
        let saved: Vec<_> = parts.iter().filter_map(|part| Some((part, group.add(part)?))).collect();
        if let Some(correction) = recorded.and_then(|recorded| recorded.accept(&saved)) {
            group.add(&correction);
        }
        drop(state);
        if needs_task {
            self.node().spawner.spawn("commits", Box::pin(self.clone().send_stages()));
        }
        saved.into_iter().for_each(|(part, version)| self.mark_saved(fields, part, version));
    }

    async fn send_stages(self) {
        loop {
            let group = self.state().pipeline.stages.front_mut().and_then(|stage| stage.group.take());
            let stored = match group.expect("the task runs while there are stages").into_commit() {
                Ok(commit) => self.store(&commit, self.owner().now().after(limits::DEFAULT_DEADLINE)).await,
                Err(error) => Err(error),
            };
            if let Err(error) = stored {
                return self.fail_stages(error);
            }
            // Each output has its own exit check, which cannot wait for a frozen session.
            self.may_leave().await;
            if !self.finish_stage() {
                return;
            }
        }
    }

    /// Runs the outputs of the first stage. It stays until then, so that no later output overtakes them. Returns whether
    /// there is another.
    fn finish_stage(&self) -> bool {
        loop {
            let mut state = self.state();
            let stages = &mut state.pipeline.stages;
            let outputs = std::mem::take(&mut stages[0].outputs);
            if outputs.is_empty() {
                stages.pop_front();
                if stages.is_empty() {
                    stages.shrink_to_fit();
                }
                return !stages.is_empty();
            }
            drop(state);
            outputs.into_iter().for_each(|output| output(Ok(())));
        }
    }

    fn fail_stages(&self, error: StoreError) {
        let why = not_saved(&error);
        // Before the end can begin: the commit may still arrive (R3).
        self.owner().unsettle();
        self.resident.clone().end(&why);
        let failed = Pipeline { stages: VecDeque::new(), failure: Some(Box::new(error)) };
        let stages = std::mem::replace(&mut self.state().pipeline, failed).stages;
        stages.into_iter().flat_map(|stage| stage.outputs).for_each(|output| output(Err(&why)));
    }
}

fn not_saved(error: &StoreError) -> ErrorKind {
    ErrorKind::Unknown { why: reason(failure(TURN, error)) }
}
