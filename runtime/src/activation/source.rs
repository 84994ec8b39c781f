//! Where a new grain gets its states and resources from: its host, or a stand-in that writes the program's manifest.

use std::{
    any::{Any, TypeId},
    sync::Arc,
};

use millet_codec::manifest::signature::TaskSignature;

use super::{layout::Layout, slots::Slot};

/// Where slots and resources come from.
pub(crate) trait Source: Sync {
    fn slot(&self, store: &str, name: &'static str) -> Result<Arc<Slot>, String>;
    fn resource(&self, ty: TypeId, name: &'static str) -> Result<Arc<dyn Any + Send + Sync>, String>;
    /// Hears the types of the slot that is asked for next.
    fn note(&self, _: Layout) {}
    /// Hears the grain's stored tasks.
    fn note_tasks(&self, _: fn() -> Vec<TaskSignature>) {}
}

pub(crate) fn find_resource<T: Send + Sync + 'static>(source: &dyn Source) -> Result<Arc<T>, String> {
    let name = std::any::type_name::<T>();
    let found = source.resource(TypeId::of::<T>(), name)?;
    found.downcast().map_err(|_| format!("the resource under {name} is of another type"))
}
