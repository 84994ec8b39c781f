//! The grain `millet.Counters`: the counters and sequences whose names hash to its key.
//!
//! An answer leaves only after its row is stored, so no block of ids is given out twice.

use std::ops::Range;

use millet_core::{CallError, ErrorKind, PlatformError};
use millet_runtime::{Create, Ctx, Grain, PagedTable};
use serde::{Deserialize, Serialize};

/// Names in different buckets are saved at the same time. Stored data depends on this number and on the hash.
pub(crate) const BUCKETS: u64 = 256;
/// The ids that a node takes at once. A node that stops leaves a gap of less than this.
const BLOCK_IDS: u64 = 1000;
/// The cache of each table: 32 MiB for all buckets.
const CACHE_BYTES: usize = 64 * 1024;

/// The sum would not fit into an `i64`. The counter is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[error("the counter is at {value}, and the sum would not fit into 64 bits")]
pub struct Overflow {
    /// The counter's value.
    pub value: i64,
}

pub(crate) fn key_of(name: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(name.as_bytes()) % BUCKETS
}

/// Some of the cluster's counters and sequences.
pub struct Bucket {
    /// A counter at 0 has no row.
    counters: PagedTable<String, i64>,
    /// The first id that no node has taken.
    sequences: PagedTable<String, u64>,
}

impl Grain for Bucket {
    type Service = BucketService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            counters: c.paged_table("counters").cache_bytes(CACHE_BYTES).never_restored(),
            sequences: c.paged_table("sequences").cache_bytes(CACHE_BYTES).never_restored(),
        }
    }

    millet_runtime::states!(counters, sequences);
}

#[millet_macros::grain(name = "millet.Counters", key = int, crate = crate)]
impl Bucket {
    /// Adds to a counter, and returns the sum.
    async fn add(&mut self, _ctx: &Ctx<Self>, name: String, amount: i64) -> Result<i64, CallError<Overflow>> {
        let value = self.counters.get(&name).await?.unwrap_or(0);
        let sum = value.checked_add(amount).ok_or(CallError::App(Overflow { value }))?;
        match sum {
            0 => self.counters.remove(&name).await?,
            _ => self.counters.insert(name, sum).await?,
        };
        Ok(sum)
    }

    /// A counter's value.
    async fn value(&self, _ctx: &Ctx<Self>, name: String) -> Result<i64, PlatformError> {
        Ok(self.counters.get(&name).await?.unwrap_or(0))
    }

    /// Takes the next block of a sequence.
    async fn take_block(&mut self, _ctx: &Ctx<Self>, name: String) -> Result<Range<u64>, PlatformError> {
        let first = self.sequences.get(&name).await?.unwrap_or(1);
        let used_up =
            || ErrorKind::BadArgument { why: format!("the ids of {name:?} are used up; use another name") };
        let end = first.checked_add(BLOCK_IDS).ok_or_else(used_up)?;
        self.sequences.insert(name, end).await?;
        Ok(first..end)
    }
}
