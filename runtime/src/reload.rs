//! Changes the limits and the labels of a running runtime, when its node has reloaded its settings.

use std::sync::Arc;

use millet_core::labels::Labels;

use crate::{Runtime, activation::catalog::PARTS, site::Limits, upkeep};

impl Runtime {
    /// Replaces the limits. Messages that wait stay; activations above a new bound end when they are idle.
    #[doc(hidden)]
    pub fn set_limits(self: &Arc<Self>, limits: Limits) {
        let room = &self.deps.room;
        self.deps.backlog.set_limit(limits.mailbox_bytes);
        self.hosts.all().for_each(|host| host.set_limits(&limits));
        let is_bounded = limits.max_activations.is_some() || limits.max_memory.is_some();
        // `upkeep` raises the limit, because it knows what memory allows.
        let highest = if room.is_on() { room.limit() } else { u64::MAX };
        room.set_limit(highest.min(limits.max_activations.unwrap_or(u64::MAX)));
        *self.deps.limits.lock() = limits;
        if room.switch(is_bounded) || !is_bounded {
            return;
        }
        // A node without bounds does not count its activations.
        for host in self.hosts.all().filter(|host| host.is_bounded) {
            for part in 0..PARTS {
                let claimed = host.catalog.pick(part, usize::MAX, &|act| act.lease.get().is_some());
                claimed.iter().for_each(|act| host.give_place(act));
            }
        }
        upkeep::start(self);
    }

    /// Replaces the labels that grains and other nodes see. The hosted types stay.
    ///
    /// # Errors
    /// The labels have changed too often.
    #[doc(hidden)]
    pub fn set_labels(&self, labels: &Labels) -> Result<(), String> {
        self.deps.labels.set(labels)
    }
}
