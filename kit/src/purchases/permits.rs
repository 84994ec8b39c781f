//! Who may buy in a sandbox for now. A shop's review does so against the live server, often as a guest without a known id.

use std::collections::{BTreeMap, BTreeSet};

use millet::all::*;
use serde::{Deserialize, Serialize};

use crate::{Code, KitError, clock::now_ms, keys::user_key};

pub(super) const PERMITS: u64 = 0;
/// Stands for all users. No user has an empty id.
const EVERYBODY: &str = "";
// These two keep the state below 400 KB.
const MAX_PERMITS: usize = 50;
const MAX_PURCHASES: u32 = 200;
/// A forgotten permit must end by itself.
const MAX_SECONDS: u64 = 30 * 24 * 60 * 60;

/// The grain `kit.SandboxPermits/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::sharded(1)))]
pub struct SandboxPermits {
    /// By user.
    #[state("permits", never_restored)]
    permits: Persistent<BTreeMap<String, Permit>>,
}

#[derive(Serialize, Deserialize)]
struct Permit {
    until_ms: u64,
    max_count: usize,
    /// Those that it has admitted. A retry uses up nothing.
    receipts: BTreeSet<String>,
}

#[millet::grain(name = "kit.SandboxPermits", key = int)]
impl SandboxPermits {
    /// Replaces the permit of a user, or that of everybody. A `count` of 0 ends it.
    #[idempotent]
    #[transaction]
    async fn allow(
        &mut self,
        ctx: &Ctx<Self>,
        user: Option<String>,
        seconds: u64,
        count: u32,
    ) -> CallResult<(), KitError> {
        check_permit(seconds, count)?;
        user.as_deref().map(user_key).transpose()?;
        let (holder, now) = (user.unwrap_or_else(|| EVERYBODY.to_owned()), now_ms(ctx));
        self.permits.retain(|user, permit| *user != holder && now < permit.until_ms);
        if count > 0 {
            let has_room = self.permits.len() < MAX_PERMITS;
            Code::Limit.unless(has_room, "50 permits are in force; end one with a count of 0")?;
            let (until_ms, max_count) = (now + 1000 * seconds, count as usize);
            self.permits.insert(holder, Permit { until_ms, max_count, receipts: BTreeSet::new() });
        }
        Ok(())
    }

    /// Whether a permit covers this purchase, which then counts against it.
    #[idempotent]
    async fn admit(&mut self, ctx: &Ctx<Self>, user: String, receipt: String) -> bool {
        let covers = |permit: &Permit| {
            let has_room = permit.receipts.len() < permit.max_count || permit.receipts.contains(&receipt);
            has_room && now_ms(ctx) < permit.until_ms
        };
        let holder = [user.as_str(), EVERYBODY]
            .into_iter()
            .find(|holder| self.permits.get(*holder).is_some_and(covers));
        let Some(permit) = holder.and_then(|holder| self.permits.get_mut(holder)) else { return false };
        permit.receipts.insert(receipt);
        true
    }

    /// For an erasure.
    #[idempotent]
    async fn forget(&mut self, user: String) {
        if self.permits.contains_key(&user) {
            self.permits.remove(&user);
        }
    }
}

pub(crate) fn check_permit(seconds: u64, count: u32) -> Result<(), KitError> {
    Code::Invalid.unless((1..=MAX_SECONDS).contains(&seconds), "a permit lasts from a second to 30 days")?;
    Code::Invalid.unless(count <= MAX_PURCHASES, "a permit covers at most 200 purchases")
}

/// Joins the caller's transaction.
pub(crate) async fn allow_sandbox(
    ctx: &Ctx<impl Grain>,
    user: Option<String>,
    seconds: u64,
    count: u32,
) -> CallResult<(), KitError> {
    ctx.get::<SandboxPermits>(PERMITS).allow(user, seconds, count).await
}
