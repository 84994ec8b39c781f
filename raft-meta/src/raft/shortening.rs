//! Asks for a snapshot when a group's log is long (`length`), and then cuts the log.

use openraft::{Raft, errors::Fatal};

use super::{
    codec::ours,
    length::Length,
    machine::Machine,
    types::{Cfg, LogId},
};

/// Keeps one group's log short.
#[derive(Default)]
pub(super) struct Shortening {
    /// The snapshot that there was when another one was asked for because of the log's length.
    since: Option<Option<LogId>>,
}

impl Shortening {
    /// Looks at the log, whose last snapshot is this. An error says that the group has stopped.
    pub(super) async fn look(
        &mut self,
        raft: &Raft<Cfg, Machine>,
        length: &Length,
        snapshot: Option<LogId>,
    ) -> Result<(), Fatal<Cfg>> {
        if length.is_full() {
            self.since = Some(snapshot);
            raft.trigger().snapshot().await?;
        }
        if self.since.is_some_and(|since| since < snapshot)
            && let Some(snapshot) = snapshot
        {
            // Otherwise entries are kept for followers that are a little behind: so many, however long.
            self.since = None;
            tracing::debug!(upto = ours(snapshot.index), "the log is cut by its length");
            raft.trigger().purge_log(snapshot.index).await?;
        }
        Ok(())
    }
}
