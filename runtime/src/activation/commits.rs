//! An activation's part in sends, transactions and shared commits. The package `millet-commit` has their rules.

use std::{any::TypeId, sync::Arc, task::Waker};

use bytes::Bytes;
use millet_commit::fields::Owner as _;
use millet_commit::{
    Active, CommitQueue, Commits, Neighbours, Node, Resident, Settings,
    fields::slots::Slot,
    history::Terms,
    indexes::{Verdict, Wanted},
};
use millet_core::{
    BoxFuture, ErrorKind, MethodId,
    marks::{Fingerprint, Marks},
    sabotage,
};

use super::{Activation, cold::System, flags::Flag, indexes::Reserver, phase::Phase};
use crate::{EndReason, Grains};

impl Activation {
    /// `None` unless it has used any of these, and after its end.
    #[inline]
    pub(crate) fn commits(&self) -> Option<Arc<Commits>> {
        if self.flags.has(Flag::Commits) { self.inner.lock().cold.as_ref()?.commits.clone() } else { None }
    }

    /// Makes them if need be. After its end they refuse all work.
    pub(crate) fn active(self: &Arc<Self>) -> Active {
        let mut inner = self.inner.lock();
        if matches!(inner.phase, Phase::New | Phase::Gone) {
            let closed = Commits::default();
            closed.close(&ErrorKind::Fenced);
            return Active::new(self.clone(), Arc::new(closed));
        }
        self.flags.set(Flag::Commits);
        Active::new(self.clone(), inner.cold().commits.get_or_insert_default().clone())
    }

    /// The commits of transactions that have released the grain early, if this turn must wait for them. Unless the grain
    /// is hot, only further transactions see what is not stored: other turns may act outside of Millet.
    #[inline(always)]
    pub(crate) fn commits_before(
        &self,
        method: Option<MethodId>,
    ) -> Option<BoxFuture<'static, Result<(), ErrorKind>>> {
        sabotage!(Q1Plain, return None);
        let is_transaction = |method| self.host.grain.service.marks_of(method).transaction.is_some();
        if self.host.grain.service.marks.is_empty()
            || self.host.options.is_hot
            || method.is_some_and(is_transaction)
        {
            return None;
        }
        self.staged_commits()
    }

    #[inline]
    pub(crate) fn has_history(&self) -> bool {
        self.host.options.history.is_some()
    }

    /// Whether an operator's writes need more than the store: entries of a history or of indexes.
    pub(crate) fn records_operators(&self) -> bool {
        self.has_history() || !self.host.grain.indexes.is_empty()
    }

    /// Whether anything waits in its two queues.
    pub(crate) fn is_wanted(&self) -> bool {
        self.flags.has_system_work()
            || self.inner.lock().cold.as_ref().is_some_and(|cold| cold.has_messages())
    }

    /// For a dormant activation: true if its grain is needed, false if it is to end. Else the waker is kept.
    pub(crate) fn needs_grain(&self, waker: &Waker) -> Option<bool> {
        let (has_ended, mut inner) = (self.has_ended(), self.inner.lock());
        let cold = inner.cold();
        cold.reader_wake = Some(waker.clone());
        if has_ended || cold.system.iter().any(|item| matches!(item, System::End(..))) {
            return Some(false);
        }
        (cold.has_messages() || !cold.system.is_empty()).then_some(true)
    }
}

impl Resident for Activation {
    fn node(&self) -> &Arc<Node> {
        &self.host.deps.commits
    }
    fn queue(&self) -> &CommitQueue {
        &self.host.deps.commit_queue
    }
    fn neighbours(&self) -> Option<Arc<dyn Neighbours>> {
        self.host.deps.neighbours.get()?.upgrade()
    }
    fn settings(&self) -> Settings {
        let options = &self.host.options;
        Settings {
            is_hot: options.is_hot,
            waiting_calls: options.mailbox.saturating_mul(2),
            requests_kept: options.requests_kept,
            message_tries: options.message_tries,
            player_answer_bytes: options.player_answer_bytes,
            versions: (*options.versions.start(), *options.versions.end()),
            renamed_from: options.renamed_from,
        }
    }
    fn build_name(&self) -> &str {
        &self.host.deps.build_name
    }
    fn history(&self) -> Option<Terms<'_>> {
        let (options, build) = (&self.host.options, &self.host.deps.build_name);
        Some(Terms {
            keep: options.history?,
            keep_bytes: options.history_bytes,
            topic: options.changes_topic,
            build,
        })
    }
    fn slots(&self) -> Vec<Arc<Slot>> {
        self.host.slots.lock().iter().map(|(_, slot)| slot.clone()).collect()
    }
    fn reserve(&self, key: Wanted, is_wanted: bool) -> BoxFuture<'static, Verdict> {
        let deps = &self.host.deps;
        match deps.resources.get(&TypeId::of::<Reserver>()).and_then(|any| any.downcast_ref()) {
            Some(Reserver(reserve)) => reserve(Grains(deps.clone()), key, is_wanted),
            None => Box::pin(async { Verdict::Unknown("this node has no claims of unique keys".into()) }),
        }
    }
    fn method(&self, id: MethodId) -> Option<(&'static str, Marks)> {
        Some((self.host.method(id)?.name, self.host.grain.service.marks_of(id)))
    }
    fn is_idempotent(&self, id: MethodId) -> bool {
        self.host.method(id).is_some_and(|info| info.idempotent && !info.shared)
    }
    fn check_arguments(&self, method: MethodId, args: Bytes) -> Result<(), ErrorKind> {
        self.host.check_arguments(method, args)
    }
    fn fingerprint(&self, method: MethodId, args: Bytes) -> Result<Fingerprint, ErrorKind> {
        (self.host.grain.service.fingerprint)(method, args)
    }
    fn do_timers_move(&self) -> bool {
        self.flags.has(Flag::TimersMove)
    }
    fn lend(self: Arc<Self>) {
        self.push_system(System::Lend);
    }
    fn watch_for_rings(self: Arc<Self>) {
        self.watch();
    }
    fn end(self: Arc<Self>, why: &ErrorKind) {
        self.fail(why);
        tracing::warn!(grain = %self.id(), error = %why, "save failed; the activation ends");
        self.push_system(System::End(EndReason::SaveFailed, None));
    }
}
