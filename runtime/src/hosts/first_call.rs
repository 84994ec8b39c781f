//! The local call that activates a sharded grain.
//!
//! The plain path (`deliver`) enters the grain in the catalog and claims it afterwards, so that a shard that closes
//! either finds the activation or refuses the claim (R8). That takes two searches and two looks at the directory. Here
//! both steps share one lock of the catalog, which has the same effect. A grain that has nothing to load and no
//! `activate` then starts without a future. The tests in `first_calls.rs` run on both paths.

use std::sync::{Arc, atomic::Ordering};

use millet_core::{BootTime, GrainId, Key, model::Ownership};
use millet_directory::{Claim, owners::ShardClaim};

use crate::{
    activation::{Activation, Lease, catalog::Locked, host::Host},
    calling::{
        binding::{NotDelivered, Unasked},
        message::{FirstPoll, IntoBox as _, Message},
    },
    lifecycle::start::{self, Created},
    turns::run::{may_poll_here, start_call, start_created},
};

impl Host {
    /// Delivers a call for which `entry` has no activation. `now` was read just before.
    #[inline(never)]
    pub(super) fn first_call(
        &self,
        mut entry: Locked<'_>,
        key: &Key,
        message: &mut Message,
        now: BootTime,
    ) -> Result<(), Unasked> {
        let entered = match self.claim_at_once(key, now) {
            ShardClaim::Here(claim) => self.enter(&mut entry, key, claim),
            ShardClaim::NotHere => return Err((NotDelivered::Elsewhere, None)),
            ShardClaim::Undecided => None,
        };
        drop(entry);
        let Some(act) = entered else {
            return self.queue_call(None, key, message, FirstPoll::Inline(now));
        };
        let spawner = &*self.deps.spawner;
        let created = start::create_checked(&act);
        let is_ready = created.as_ref().is_ok_and(|created| self.is_ready(created));
        match (created, is_ready.then(|| act.activate_if_valid()).flatten()) {
            (Ok(Created { grain, .. }), Some(now)) => {
                self.activated(key);
                act.note_taken(0);
                start_call(act, spawner, grain, message, now);
            }
            (created, _) => start_created(act, spawner, created, message.into_box()),
        }
        Ok(())
    }

    /// Bounds, quarantine, backoff and runs on another stack are left to the plain path.
    fn claim_at_once(&self, key: &Key, now: BootTime) -> ShardClaim {
        if self.options.ownership == Ownership::Leased
            || self.room().is_some()
            || self.troubled.load(Ordering::Acquire) > 0
            || !may_poll_here(&*self.deps.spawner)
        {
            return ShardClaim::Undecided;
        }
        self.deps.owners.claim_if_here(&GrainId::new(self.ty.clone(), key.clone()), now)
    }

    /// `None` if this runtime can activate no more. The plain path says why.
    fn enter(&self, entry: &mut Locked<'_>, key: &Key, claim: Claim) -> Option<Arc<Activation>> {
        let lease = Lease::new(claim.session, claim.grant, claim.shard, self.next_number()?);
        let me = self.me.upgrade()?;
        self.catalog.add(entry, || Activation::claimed(key.clone(), me, lease))
    }

    /// Whether [`start::activate`] has nothing to do for this grain.
    fn is_ready(&self, created: &Created) -> bool {
        created.slots.is_empty()
            && !self.grain.migrates
            && self.has_empty_activate()
            && self.orders.is_empty()
    }
}
