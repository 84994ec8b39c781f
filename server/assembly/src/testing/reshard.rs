//! Changes a type's number of shards in a test's cluster, by the steps of `milletctl stub reshard` (D6).

use std::time::Duration;

use futures::future::join_all;
use millet_core::{Clock as _, GrainType, PlatformError, Service};
use millet_raft_meta::machine::Resharding;
use millet_system_grains::data::DataError;

use super::{Cluster, LOOK, PATIENCE, pass};

/// How long the type's activations have to end, in each round.
const PAUSE: Duration = Duration::from_millis(2_500);
/// Calls that were under way in one round activate grains again.
const ROUNDS: u32 = 3;
/// A pause outlasts its round by this much, so that the shards are revoked before calls go on.
const UNTIL_REVOKED: Duration = Duration::from_secs(1);

impl Cluster {
    /// Gives a sharded type this number of shards. Its calls wait meanwhile, and its activations save and end.
    ///
    /// # Errors
    /// The type is leased or has no host, the number is not valid, or an activation has not ended in time.
    ///
    /// # Panics
    /// If no node runs.
    pub async fn reshard<S: Service>(&self, shards: u32) -> Result<(), DataError> {
        self.reshard_type(&GrainType::of_service(S::NAME).map_err(PlatformError::new)?, shards).await
    }

    async fn reshard_type(&self, ty: &GrainType, shards: u32) -> Result<(), DataError> {
        let generation = self.first_running().directory().view().type_row(ty).map(|row| row.generation);
        let generation = generation.ok_or_else(|| DataError::Invalid(format!("no node has hosted {ty}")))?;
        let change = Resharding { ty: ty.id(), generation, shards };
        if !self.memory.meta.may_reshard(change).map_err(DataError::Refused)? {
            return Ok(());
        }
        for _ in 0..ROUNDS {
            self.end_activations(ty, generation).await?;
        }
        self.memory.meta.reshard(change).map_err(DataError::Refused)?;
        let is_served = || {
            let mut views = self.running().map(|node| node.directory().view());
            views.all(|view| view.shard_count(ty) == Some(shards) && view.unowned_shards(ty) == 0)
        };
        let served = async {
            while !is_served() {
                pass(LOOK).await;
            }
        };
        let late = |_| DataError::Interrupted(format!("{ty} does not have {shards} shards with owners yet"));
        tokio::time::timeout(PATIENCE, served).await.map_err(late)
    }

    async fn end_activations(&self, ty: &GrainType, generation: u32) -> Result<(), DataError> {
        let until = self.clock.boottime().after(PAUSE);
        self.running().for_each(|node| node.directory().pause(ty, generation, until.after(UNTIL_REVOKED)));
        let left = join_all(self.running().map(|node| node.runtime().empty_shards(ty, until))).await;
        match left.into_iter().sum() {
            0_usize => Ok(()),
            count => Err(DataError::Interrupted(format!(
                "nothing has changed: {count} of the activations of {ty} did not end within {PAUSE:?}"
            ))),
        }
    }
}
