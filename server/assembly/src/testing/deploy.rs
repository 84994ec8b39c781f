//! Rolls another build of the program out to a test's cluster, and back.

use std::sync::Arc;

use super::Cluster;
use crate::{NodeBuilder, StartError};

impl Cluster {
    /// Nodes that start from now on get this build instead of the one given to [`start`](Self::start). Running nodes
    /// keep theirs, so [`add`](Self::add) then gives a cluster with two builds.
    pub fn use_build(&mut self, describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static) {
        self.describe = Arc::new(describe);
    }

    /// Replaces every running node by one of this build, as a rolling deploy does: a new node starts, and then an old one
    /// leaves. `between` runs after each start and each leave. To roll back, roll the earlier build out.
    ///
    /// Nodes from [`add_caller`](Self::add_caller) stay. The new nodes get new numbers, and nothing that
    /// [`add_with`](Self::add_with) gave the old ones.
    ///
    /// # Errors
    /// A new node has not started. The old ones that are left go on.
    pub async fn roll_out(
        &mut self,
        describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static,
        mut between: impl AsyncFnMut(&Self),
    ) -> Result<(), StartError> {
        self.use_build(describe);
        let hosts =
            (0..self.nodes.len()).filter(|node| self.is_running(*node) && !self.callers.contains(node));
        for old in Vec::from_iter(hosts) {
            self.add().await?;
            between(self).await;
            // A fault may have crashed it meanwhile.
            if self.is_running(old) {
                self.leave(old).await;
            }
            between(self).await;
        }
        Ok(())
    }
}
