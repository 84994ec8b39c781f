//! The grain `millet.Claims`, which decides who gets the unique keys that hash to it (K4).
//!
//! The index itself says who has a key, so an erasure, a rename or a restore releases one without anybody telling this
//! grain. What it adds is the lock: a transaction that claims a key holds this grain until its commit, and the next one
//! looks at the index only when that commit is stored. An operator's write is no transaction, and reserves its keys.

use millet_core::{BoxFuture, ErrorKind, GrainId, PlatformError, sabotage};
use millet_runtime::{
    Create, Ctx, Grain, Grains, Persistent,
    commit::{
        indexes::{Target, Verdict, Wanted},
        rules::Attempt,
    },
    indexes::transaction_of,
};
use serde::{Deserialize, Serialize};

/// Claims in different buckets do not wait for each other. All builds must agree on this number and on the hash.
const BUCKETS: u64 = 4096;
/// How long a reservation lasts if its writer does not end it. No store takes a write that is so late.
const RESERVED_MS: u64 = 600_000;
/// The most reservations of a bucket.
const RESERVATIONS: usize = 1024;

/// One bucket of keys.
pub struct Claims {
    /// Every grant changes it, so that the grant's commit is fenced and the next one builds on it.
    granted_count: Persistent<u64>,
    reserved: Persistent<Vec<Reserved>>,
    /// The keys that the running attempt has been granted, which the index does not have yet.
    granted: Vec<(Attempt, u128, GrainId)>,
}

#[derive(Serialize, Deserialize)]
struct Reserved {
    /// See [`hash`], in hexadecimal digits.
    key: String,
    by: GrainId,
    until_ms: u64,
}

/// The grain that decides on this key.
pub(super) fn bucket(wanted: &Wanted) -> u64 {
    hash(wanted) as u64 % BUCKETS
}

/// Reserves a key, or ends that.
pub(super) fn reserve(grains: Grains, wanted: Wanted, is_wanted: bool) -> BoxFuture<'static, Verdict> {
    Box::pin(async move {
        let answer = grains.get::<ClaimsService>(bucket(&wanted)).reserve(wanted, is_wanted).await;
        answer.unwrap_or_else(|error| Verdict::Unknown(error.to_string()))
    })
}

/// Names a key in all versions of its index.
fn hash(Wanted { name, key, by, index: _ }: &Wanted) -> u128 {
    xxhash_rust::xxh3::xxh3_128(&[by.ty.as_str().as_bytes(), b" ", name.as_bytes(), b" ", key].concat())
}

impl Grain for Claims {
    type Service = ClaimsService;

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            granted_count: c.state::<u64>("granted").never_restored(),
            reserved: c.state::<Vec<Reserved>>("reserved").never_restored(),
            granted: Vec::new(),
        }
    }

    millet_runtime::states!(granted_count, reserved);
}

#[millet_macros::grain(name = "millet.Claims", key = int, crate = crate)]
impl Claims {
    /// Grants a key for the caller's transaction, unless another grain has it, also within that transaction.
    #[transaction(join)]
    async fn claim(&mut self, ctx: &Ctx<Self>, wanted: Wanted) -> Result<Verdict, PlatformError> {
        let (transaction, key) = (transaction_of(ctx).expect("the method only joins"), hash(&wanted));
        self.granted.retain(|(attempt, ..)| *attempt == transaction.attempt());
        if let Some((.., holder)) = self.granted.iter().find(|(_, own, _)| *own == key) {
            return Ok(if *holder == wanted.by { Verdict::Granted } else { Verdict::Taken(holder.clone()) });
        }
        let earlier = Some(transaction.earlier_commits());
        sabotage!(K4, let earlier = None);
        if let Some(stored) = earlier {
            stored.await?;
        }
        let verdict = self.judge(ctx, &wanted).await;
        if verdict == Verdict::Granted {
            *self.granted_count += 1;
            self.granted.push((transaction.attempt(), key, wanted.by));
        }
        Ok(verdict)
    }

    /// Keeps a key for an operator's write, or ends that. As a plain turn, it begins when earlier claims are stored.
    #[idempotent]
    async fn reserve(&mut self, ctx: &Ctx<Self>, wanted: Wanted, is_wanted: bool) -> Verdict {
        let (key, now_ms) = (format!("{:x}", hash(&wanted)), ctx.detached().clock().wall_ms());
        let verdict = if is_wanted { self.judge(ctx, &wanted).await } else { Verdict::Granted };
        self.reserved.retain(|own| own.until_ms > now_ms && (own.key != key || own.by != wanted.by));
        if is_wanted && verdict == Verdict::Granted {
            if self.reserved.len() >= RESERVATIONS {
                return Verdict::Unknown(
                    "too many unique keys are reserved; try again in ten minutes".into(),
                );
            }
            self.reserved.push(Reserved { key, by: wanted.by, until_ms: now_ms + RESERVED_MS });
        }
        verdict
    }
}

impl Claims {
    async fn judge(&self, ctx: &Ctx<Self>, wanted: &Wanted) -> Verdict {
        let (node, key, by) = (ctx.detached(), format!("{:x}", hash(wanted)), &wanted.by);
        let now_ms = node.clock().wall_ms();
        if let Some(other) =
            self.reserved.iter().find(|own| own.key == key && own.by != *by && own.until_ms > now_ms)
        {
            return Verdict::Taken(other.by.clone());
        }
        let index = Target { ty: by.ty.clone(), id: wanted.index, name: wanted.name.clone() };
        match index.other_holder(node.commits(), wanted.key.clone(), &by.key).await {
            Ok(None) => Verdict::Granted,
            Ok(Some(holder)) => Verdict::Taken(GrainId::new(index.ty, holder)),
            Err(ErrorKind::Unavailable { what }) => Verdict::Unknown(what),
            Err(error) => Verdict::Unknown(error.to_string()),
        }
    }
}
