//! Finds what a program means by the name of a state or table, and reads its values in the newest version.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

use millet_codec::json::versioned;
use millet_core::{BoxFuture, GrainId, store::StoreError};
use millet_runtime::{
    Detached,
    commit::fields::{slots::Slot, stored::panic_as_error},
    data,
};

use super::requests::{self, Declared};
use crate::data::{
    error::DataError,
    stores::{Place, Store, Stores},
};

/// A state or table that can be read.
#[derive(Clone)]
pub(super) struct Named {
    pub(super) stored_name: String,
    /// If this node hosts the type, and the type declares it.
    slot: Option<Arc<Slot>>,
}

impl Named {
    /// Looks `name` up for `grain`. A name that is stored needs no declaration; `is_stored` says that this one is.
    ///
    /// It is boxed so that it is compiled once, and not in each crate that reads stored data.
    #[inline(never)]
    pub(super) fn find<'a>(
        node: &'a Detached,
        place: (&'a Store, &'a GrainId),
        name: &'a str,
        is_stored: bool,
    ) -> BoxFuture<'a, Result<Self, DataError>> {
        Box::pin(Self::look_up(node, place, name, is_stored))
    }

    async fn look_up(
        node: &Detached,
        (store, grain): (&Store, &GrainId),
        name: &str,
        is_stored: bool,
    ) -> Result<Self, DataError> {
        let (slots, as_given) =
            (data::declared_slots(node, grain), Self { stored_name: name.into(), slot: None });
        let is_meant = |slot: &&Arc<Slot>| {
            Arc::ptr_eq(&slot.store, store) && [slot.name, slot.declared_name()].contains(&name)
        };
        if let Some(slot) = slots.iter().flatten().flatten().find(is_meant) {
            return Ok(Self { stored_name: slot.name.into(), slot: Some(slot.clone()) });
        }
        if name.starts_with("millet.") {
            return Ok(as_given);
        }
        let declared = match slots {
            Some(slots) => slots.ok().map(|slots| describe(node, &slots)),
            None => match requests::names(node, grain.clone()).await {
                // Released programs name no build, and may scan while no host runs.
                Err(_) if data::build_name(node).is_empty() => None,
                answer => answer?,
            },
        };
        let Some(declared) = declared else {
            if !data::build_name(node).is_empty() {
                tracing::warn!(ty = %grain.ty, name, "no host confirms this name; the scan upgrades no values");
            } else if !grain.ty.as_str().starts_with("kit.") && is_first_scan(grain, name) {
                tracing::warn!(ty = %grain.ty, name, "scans need `.build_name(…)` to check names and upgrade values");
            }
            return Ok(as_given);
        };
        let stores = Stores::new(data::stores(node));
        let mut in_store = declared.iter().filter(|state| state.place.store == stores.name_of(store));
        match in_store.find(|state| state.place.name == name || state.name == name) {
            Some(state) if state.has_versions => {
                return Err(DataError::Refused(format!(
                    "{name:?} has versions; scan it on a node that hosts {}, which upgrades the values",
                    grain.ty
                )));
            }
            Some(state) => return Ok(Self { stored_name: state.place.name.clone(), slot: None }),
            None if is_stored => return Ok(as_given),
            None => {}
        }
        let mut known = match store.slots(&grain.ty).await {
            Err(StoreError::Unsupported(_)) => return Ok(as_given),
            known => known?,
        };
        if known.iter().any(|stored| stored == name) {
            return Ok(as_given);
        }
        known.extend(declared.into_iter().map(|state| Place { name: state.name, ..state.place }.to_string()));
        known.retain(|name| !name.starts_with("millet."));
        known.sort_unstable();
        known.dedup();
        Err(DataError::Invalid(format!(
            "{} has no state or table {name:?}; known: [{}]",
            grain.ty,
            known.join(", ")
        )))
    }

    /// A stored value as JSON of the newest version.
    pub(super) fn upgraded<'a>(&self, stored: &'a [u8]) -> Result<Cow<'a, [u8]>, String> {
        match (&self.slot, versioned::split(stored).0) {
            (Some(slot), _) => panic_as_error(|| slot.upgraded(stored)).map(|(json, _)| json),
            (None, 1) => Ok(stored.into()),
            (None, version) => Err(format!(
                "a value has version {version}; read it on a node whose build declares it and has a `build_name`"
            )),
        }
    }
}

/// Of this type and name in this process, so that a program without a build name is not warned with every scan.
fn is_first_scan(grain: &GrainId, name: &str) -> bool {
    const REMEMBERED: usize = 1024;
    static SCANNED: Mutex<BTreeSet<(String, String)>> = Mutex::new(BTreeSet::new());
    let mut scanned = SCANNED.lock().unwrap_or_else(PoisonError::into_inner);
    scanned.len() == REMEMBERED || scanned.insert((grain.ty.to_string(), name.into()))
}

/// The states and tables of a grain. `None` if this node cannot tell.
pub(super) fn declared(node: &Detached, grain: &GrainId) -> Option<Vec<Declared>> {
    Some(describe(node, &data::declared_slots(node, grain)?.ok()?))
}

fn describe(node: &Detached, slots: &[Arc<Slot>]) -> Vec<Declared> {
    let stores = Stores::new(data::stores(node));
    let describe = |slot: &Arc<Slot>| Declared {
        place: Place { store: stores.name_of(&slot.store).into(), name: slot.name.into() },
        name: slot.declared_name().into(),
        has_versions: *slot.versions().end() > 1,
    };
    slots.iter().map(describe).collect()
}
