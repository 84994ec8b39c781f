//! An activation, as the code that loads and saves its states and tables sees it.

use std::sync::Arc;

use millet_commit::fields::Owner;
use millet_core::{
    BootTime, BoxFuture, ErrorKind, GrainId, ShardId,
    control::{Point, reached},
    store::Token,
};

use crate::{
    EndReason,
    activation::{Activation, cold::System, flags::Flag},
    checks::LeaseStatus,
};

impl Owner for Activation {
    fn grain(&self) -> GrainId {
        self.id()
    }
    fn token(&self) -> Token {
        self.lease.get().expect("an activation that uses a store has a lease").token()
    }
    fn shard(&self) -> Option<ShardId> {
        self.lease.get()?.shard
    }
    fn now(&self) -> BootTime {
        self.host.deps.clock.boottime()
    }
    fn has_ended(&self) -> bool {
        self.lease_status() == LeaseStatus::Ended
    }
    fn may_write_now(&self) -> bool {
        let is_valid = self.lease_status().for_output() == LeaseStatus::Valid;
        if is_valid {
            reached(Point::ExitChecked);
        }
        is_valid
    }
    fn may_write(&self) -> BoxFuture<'_, bool> {
        Box::pin(self.may_leave(BootTime::NEVER))
    }
    fn staged_commits(&self) -> Option<BoxFuture<'static, Result<(), ErrorKind>>> {
        self.commits().filter(|commits| commits.is_ahead()).map(|commits| commits.stored())
    }
    fn count_saves(&self, count: u64) {
        self.host.deps.counters.saves.add(count);
    }
    fn mark_write_in_doubt(&self) {
        self.flags.set(Flag::SaveFailed);
        self.host.mark_unsettled(&self.key);
    }
    fn fail(&self, why: &ErrorKind) {
        self.flags.set(Flag::SaveFailed);
        self.host.deps.counters.saves_failed.add(1);
        self.host.failed(&self.key, self.does(), &why.to_string());
    }
    fn end_stale(self: Arc<Self>, why: &str) {
        if !self.flags.has(Flag::SaveFailed) {
            self.mark_write_in_doubt();
            self.host.failed(&self.key, self.does(), why);
            // Or shared turns could join one another for ever.
            self.push_system(System::End(EndReason::SaveFailed, None));
        }
    }
}
