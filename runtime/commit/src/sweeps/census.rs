//! Counts the parked messages in the store, so that their gauge outlives the nodes that parked them.

use std::{collections::BTreeMap, time::Duration};

use crate::fields::retry::catch_store_panic;
use futures::future::try_join_all;
use millet_core::{
    GrainType,
    store::{StateStore, StoreError},
};

use crate::sweeps::{FIRST_PARKED, Sweeper, count, duty::Duty};

/// Between two counts while no session changes.
const PERIOD: Duration = Duration::from_secs(30);
/// After a count that has failed.
const RETRY: Duration = Duration::from_secs(2);
/// After a count the node rests so many times as long as it took, up to [`LONGEST_REST`].
const REST_FACTOR: u32 = 10;
const LONGEST_REST: Duration = Duration::from_secs(600);
/// Inboxes that are read at once, a page of each.
const READS: usize = 32;

impl Sweeper {
    pub(crate) async fn keep_counting(&self, store: &dyn StateStore) {
        loop {
            let (seen, view, began) = (self.sessions(), self.directory.view(), self.clock.boottime());
            let duty = Duty::new(&view, self.directory.living_session(), 1);
            let pause = match catch_store_panic(parked(store, duty)).await {
                Ok(parked) => {
                    self.report.set_parked(parked);
                    let took = self.clock.boottime().since(began);
                    tokio::time::sleep((took * REST_FACTOR).min(LONGEST_REST)).await;
                    PERIOD
                }
                Err(StoreError::Unsupported(_)) => PERIOD,
                Err(error) => {
                    tracing::debug!(%error, "parked messages were not counted; the last count stays");
                    RETRY
                }
            };
            self.sessions_change(&seen, pause).await;
        }
    }
}

async fn parked(store: &dyn StateStore, duty: Duty<'_>) -> Result<BTreeMap<GrainType, u64>, StoreError> {
    let (mut parked, mut after, mut goes_on) = (BTreeMap::new(), None, !duty.is_empty());
    while goes_on {
        let mut page = store.parked(after.as_ref(), READS).await?;
        (goes_on, after) = (page.has_more && !page.items.is_empty(), page.items.last().cloned());
        page.items.retain(|grain| duty.covers(&grain.ty));
        let reads = Vec::from_iter(page.items.iter().map(|grain| count(store, grain, FIRST_PARKED, 0)));
        let counts = try_join_all(reads).await?;
        for (grain, counts) in page.items.into_iter().zip(counts).filter(|(_, counts)| counts.parked > 0) {
            *parked.entry(grain.ty).or_default() += counts.parked;
        }
    }
    Ok(parked)
}
