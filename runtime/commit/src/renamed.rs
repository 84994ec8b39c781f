//! Keeps a grain of a renamed type out of service until `milletctl data rename` has moved its data.
//!
//! A turn under the new name would begin with empty states and store them. The move could then keep only one side. So the
//! grain is not activated while the old name has a host, or has a value for its key. The command removes those values
//! only after it has stored them under the new name.

use millet_core::{ErrorKind, GrainId, GrainType, limits};

use crate::{
    Resident,
    fields::retry::{is_outage, retry},
    once,
};

/// Whether the grain may run. It is `Ok` at once for a type that was not renamed.
///
/// # Errors
/// `Unavailable` while its data may still be under the former name.
///
/// Cancel safety: only reads.
pub async fn require_moved(resident: &dyn Resident) -> Result<(), ErrorKind> {
    let (node, settings) = (resident.node(), resident.settings());
    let Some(ty) = settings.renamed_from.and_then(|name| GrainType::new(name).ok()) else { return Ok(()) };
    let GrainId { ty: new, key } = resident.grain();
    if ty == new {
        return Ok(());
    }
    let old = GrainId::new(ty, key);
    let waits = |why: &str| ErrorKind::Unavailable {
        what: format!("{new} waits for `milletctl data rename` to move {old}: {why}"),
    };
    if <[u32; 2]>::from(settings.versions).into_iter().any(|version| node.owners.has_host(&old.ty, version)) {
        return Err(waits("a node still hosts that type"));
    }
    // Of Millet's own states only the answers count. The command does not find a grain that has only a history.
    let mut places = Vec::from_iter(resident.slots().iter().map(|slot| (slot.store.clone(), slot.name)));
    places.retain(|(_, name)| !name.starts_with("millet."));
    places.extend(node.store().ok().map(|store| (store.clone(), once::SLOT)));
    let until = resident.now().after(limits::DEFAULT_DEADLINE);
    for (store, name) in places {
        let stored = retry(resident, until, || store.look(&old, name), is_outage).await;
        if stored.map_err(|error| waits(&error.to_string()))?.value.is_some() {
            return Err(waits("its data is still there"));
        }
    }
    Ok(())
}
