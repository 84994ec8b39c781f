//! Lets an operator read, replace or clear a stored state, above all one that its grain cannot load.
//!
//! Reading fences no activation. A write is an order that the grain's next activation carries out between its claim and
//! its load. That activation holds the lease (R1), has the highest token, and opens the store before it writes (R2, R3,
//! R25). The previous activation has ended in good order by then.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_commit::fields::slots::Slot;
use millet_core::{ErrorKind, GrainId, Key, MethodId};

use crate::{
    Runtime,
    activation::host::Host,
    activation::orders::{Accepted, NotWritten, StateWrite, StateWritten, Task},
    hosts::ordered::StoredState,
    state::edit::GRACE,
};

/// Takes an order back when nobody waits for it any more.
struct PendingOrder<'a> {
    host: &'a Host,
    key: &'a Key,
    number: u64,
}

impl PendingOrder<'_> {
    fn take_back(&self) -> bool {
        self.host.take_back(self.key, self.number)
    }
}

impl Drop for PendingOrder<'_> {
    fn drop(&mut self) {
        self.take_back();
    }
}

impl Runtime {
    /// The stored states of a grain, on whichever node it is active. Fences no activation.
    ///
    /// # Errors
    /// Its type is not hosted here, it cannot be made, or a store does not answer.
    pub async fn stored_states(&self, grain: &GrainId) -> Result<Vec<StoredState>, String> {
        self.hosting(grain)?.stored(&grain.key).await
    }

    /// See [`crate::data::declared_slots`].
    pub(crate) fn slots_for_scan(&self, grain: &GrainId) -> Option<Result<Vec<Arc<Slot>>, String>> {
        if !self.hosts.by_name.get(&grain.ty)?.has_changed_states() && self.build_name().is_empty() {
            return Some(Err("the program has no build name".into()));
        }
        self.declared_slots(grain)
    }

    /// Creates a grain to learn its states and tables. `None` if its type is not hosted here.
    #[doc(hidden)]
    pub fn declared_slots(&self, grain: &GrainId) -> Option<Result<Vec<Arc<Slot>>, String>> {
        let (host, mut slots) = (self.hosts.by_name.get(&grain.ty)?, Vec::new());
        Some(host.declared(&grain.key, &mut |field| slots.push(field.slot().clone())).map(|()| slots))
    }

    /// Whether the grain declares a state or table of this name as secret.
    ///
    /// # Errors
    /// Its type is not hosted here, or it cannot be made.
    #[doc(hidden)]
    pub fn is_secret(&self, grain: &GrainId, state: &str) -> Result<bool, String> {
        let (host, mut is_secret) = (self.hosting(grain)?, false);
        host.declared(&grain.key, &mut |field| {
            is_secret |= field.slot().name == state && field.slot().is_secret()
        })?;
        Ok(is_secret)
    }

    /// Whether [`Runtime::write_state`] could write this, as far as its type says.
    ///
    /// # Errors
    /// Why the type refuses this write.
    pub fn check_state(&self, grain: &GrainId, write: &StateWrite) -> Result<(), NotWritten> {
        self.host_of(grain)?.check(&grain.key, write)
    }

    /// Whether a method of a type that is hosted here could read these arguments. Nothing runs.
    #[doc(hidden)]
    pub fn check_arguments(&self, grain: &GrainId, method: MethodId, args: Bytes) -> Result<(), String> {
        self.hosting(grain)?.check_arguments(method, args).map_err(|why| why.to_string())
    }

    /// Ends the activation of a grain, if there is one, and has the next one write a state before it loads any.
    /// Nothing keeps the grain from being activated afterwards.
    ///
    /// # Errors
    /// [`NotWritten`]; only `Unknown` may have been done.
    ///
    /// Cancel safety: what has not begun when it is dropped will not be done; what has begun ends.
    pub async fn write_state(
        &self,
        grain: &GrainId,
        write: StateWrite,
        limit: Duration,
    ) -> Result<StateWritten, NotWritten> {
        let host = self.host_of(grain)?;
        let until = self.deps.clock.boottime().after(limit);
        let Accepted { number, mut heard } = host.order(&grain.key, Task::Write(write))?;
        let order = PendingOrder { host, key: &grain.key, number };
        // Every activation that starts from here on finds the order.
        let end = |guard: &_| {
            let _is_active = host.end_one(&grain.key, guard, false);
        };
        let left = self.ended(until, end).await;
        if left == 0 {
            host.wake(&grain.key);
        }
        let unheard = || NotWritten::Unknown("the runtime has stopped".into());
        let now = self.deps.clock.boottime();
        let outcome = match tokio::time::timeout(until.since(now), &mut heard).await {
            Ok(outcome) => outcome.unwrap_or_else(|_| Err(unheard())),
            Err(_) if order.take_back() => return Err(NotWritten::Late(limit)),
            Err(_) => match tokio::time::timeout(GRACE, heard).await {
                Ok(outcome) => outcome.unwrap_or_else(|_| Err(unheard())),
                Err(_) => Err(NotWritten::Unknown("the store does not answer".into())),
            },
        };
        if outcome.is_ok() {
            host.release(&grain.key);
        }
        outcome
    }

    fn host_of(&self, grain: &GrainId) -> Result<&Arc<Host>, NotWritten> {
        self.hosting(grain).map_err(|what| NotWritten::Refused(ErrorKind::Unavailable { what }))
    }

    fn hosting(&self, grain: &GrainId) -> Result<&Arc<Host>, String> {
        self.hosts
            .by_name
            .get(&grain.ty)
            .ok_or_else(|| format!("grains of type {} are not hosted here", grain.ty))
    }
}
