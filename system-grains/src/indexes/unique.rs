//! The grain `millet.Claims`, which decides who gets the unique keys that hash to it (K4).
//!
//! It stores no key. The index itself says who has one, so an erasure, a rename or a restore releases a key without anybody
//! telling this grain. What it adds is the lock: a transaction that claims a key holds this grain until its commit, and the
//! next one looks at the index only when that commit is stored.

use bytes::Bytes;
use millet_core::{GrainId, PlatformError, sabotage, store::index::IndexId};
use millet_runtime::{
    Create, Ctx, Grain, Persistent,
    commit::{fields::indexed::IndexName, indexes::Target, rules::Attempt},
    indexes::transaction_of,
};
use serde::{Deserialize, Serialize};

/// Claims in different buckets do not wait for each other. All builds must agree on this number and on the hash.
const BUCKETS: u64 = 4096;

/// A key, and the grain that wants it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Wanted {
    index: IndexId,
    name: String,
    key: Bytes,
    by: GrainId,
}

/// One bucket of keys.
pub struct Claims {
    /// Every grant changes it, so that the grant's commit is fenced and the next one builds on it.
    granted_count: Persistent<u64>,
    /// What the running attempt has been granted, which the index does not have yet.
    granted: Vec<(Attempt, Wanted)>,
}

pub(super) fn key_of(index: IndexId, key: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(key, index.0) % BUCKETS
}

impl Wanted {
    pub(super) fn new(index: IndexName, by: GrainId, key: Bytes) -> Self {
        Self { index: index.id(), name: index.name.into(), key, by }
    }
}

impl Grain for Claims {
    type Service = ClaimsService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { granted_count: c.state::<u64>("granted").never_restored(), granted: Vec::new() }
    }

    millet_runtime::states!(granted_count);
}

#[millet_macros::grain(name = "millet.Claims", key = int, crate = crate)]
impl Claims {
    /// False if another grain has the key, or has claimed it in this transaction.
    #[transaction(join)]
    async fn claim(&mut self, ctx: &Ctx<Self>, wanted: Wanted) -> Result<bool, PlatformError> {
        let transaction = transaction_of(ctx).expect("the method only joins");
        self.granted.retain(|(attempt, _)| *attempt == transaction.attempt());
        let same = self.granted.iter().find(|(_, own)| own.index == wanted.index && own.key == wanted.key);
        if let Some((_, own)) = same {
            return Ok(own.by == wanted.by);
        }
        let earlier = Some(transaction.earlier_commits());
        sabotage!(K4, let earlier = None);
        if let Some(stored) = earlier {
            stored.await?;
        }
        let index = Target { ty: wanted.by.ty.clone(), id: wanted.index, name: wanted.name.clone() };
        let holder = index.other_holder(ctx.detached().commits(), wanted.key.clone(), &wanted.by.key).await?;
        if holder.is_none() {
            *self.granted_count += 1;
            self.granted.push((transaction.attempt(), wanted));
        }
        Ok(holder.is_none())
    }
}
