//! What placement and migration ask of a host.

use std::{ops::RangeInclusive, sync::Arc};

use millet_core::Key;

use crate::activation::{Activation, catalog::PARTS, cold::System, host::Host};

impl Host {
    fn keys_where(&self, most: usize, from: usize, wanted: &dyn Fn(&Activation) -> bool) -> Vec<Key> {
        let is_wanted = |act: &Activation| act.lease.get().is_some() && wanted(act);
        let mut keys = Vec::new();
        for part in 0..PARTS {
            if keys.len() == most {
                break;
            }
            for act in self.catalog.pick(from % PARTS + part, most - keys.len(), &is_wanted) {
                keys.push(act.key.clone());
            }
        }
        keys
    }

    /// Offers the activations that may be ended early, with their ages, until `most` are taken. Returns how many.
    fn offer_sheddable(
        &self,
        ages_ms: &RangeInclusive<u32>,
        most: usize,
        mut take: impl FnMut(u32, &Arc<Activation>) -> bool,
    ) -> usize {
        let now = self.deps.ms(self.deps.clock.boottime());
        let parts = if self.is_bounded && self.idle_ms.is_some() { PARTS } else { 0 };
        let age = |act: &Activation| act.idle_for(now).filter(|age| ages_ms.contains(age));
        let mut taken = 0;
        for part in 0..parts {
            for act in self.catalog.pick(part, usize::MAX, &|act| age(act).is_some()) {
                if taken == most {
                    return taken;
                }
                taken += usize::from(age(&act).is_some_and(|age| take(age, &act)));
            }
        }
        taken
    }

    /// The keys of up to `most` grains that hold a lease, the first from the catalog's part `from`.
    pub(crate) fn keys(&self, most: usize, from: usize) -> Vec<Key> {
        self.keys_where(most, from, &|_| true)
    }

    /// As `keys`, of grains that have no spawned work.
    pub(crate) fn keys_without_work(&self, most: usize, from: usize) -> Vec<Key> {
        self.keys_where(most, from, &|act| !act.has_work())
    }

    /// Activates a grain without a message, unless it is in quarantine or backoff.
    pub(crate) fn wake_unless_failing(&self, key: &Key) {
        if self.may_activate(key).is_ok() {
            self.begin(key);
        }
    }

    /// For how many milliseconds each activation that may be ended early has been idle, if that is `least_ms` or more.
    pub(crate) fn idle_ages(&self, least_ms: u32) -> Vec<u32> {
        let mut ages = Vec::new();
        self.offer_sheddable(&(least_ms..=u32::MAX), usize::MAX, |age, _| {
            ages.push(age);
            true
        });
        ages
    }

    /// Asks up to `most` of those activations to end whose age is in the range. Returns how many.
    pub(crate) fn shed(&self, ages_ms: &RangeInclusive<u32>, most: usize) -> usize {
        self.offer_sheddable(ages_ms, most, |idle_ms, act| act.push_system(System::Collect(idle_ms)))
    }
}
