//! What a grain sees while it is made: its key, its states, the process's resources.

use std::{
    any::{Any, TypeId},
    marker::PhantomData,
    sync::Arc,
};

use millet_core::Key;

use crate::{
    Grain, Persistent, Placement,
    activation::{host::Host, slots::Slot},
    state::stored::Storable,
};

/// What [`Grain::create`] works with.
pub struct Create<'a, G: Grain> {
    key: &'a Key,
    source: &'a dyn Source,
    /// Every state declared so far.
    pub(crate) declared: Vec<Arc<Slot>>,
    _grain: PhantomData<fn() -> G>,
}

/// Where slots and resources come from.
pub(crate) trait Source: Sync {
    fn slot(&self, store: &str, name: &'static str) -> Result<Arc<Slot>, String>;
    fn resource(&self, ty: TypeId, name: &'static str) -> Result<Arc<dyn Any + Send + Sync>, String>;
}

/// The unwind payload with which `Create` aborts, without a panic message. Callers get `ActivateFailed`.
pub(crate) struct CannotCreate(pub(crate) String);

impl<'a, G: Grain> Create<'a, G> {
    pub(crate) fn new(key: &'a Key, source: &'a dyn Source) -> Self {
        Self { key, source, declared: Vec::new(), _grain: PhantomData }
    }

    /// The key of the grain that is made.
    pub fn key(&self) -> &Key {
        self.key
    }

    /// Declares a state in the store called `default`. Its value is loaded before `activate` runs; until
    /// then it is `T::default()`. To choose another mode than write-through, name the type:
    /// `c.state::<Profile>("profile").write_behind(…)`. Visit it in `persist` (`millet::states!`), or activation fails.
    pub fn state<T: Storable>(&mut self, name: &'static str) -> Persistent<T> {
        self.state_in("default", name)
    }

    /// Declares a state in the store of this name.
    pub fn state_in<T: Storable>(&mut self, store: &str, name: &'static str) -> Persistent<T> {
        let slot = self.source.slot(store, name).unwrap_or_else(|why| refuse(why));
        if self.declared.iter().any(|s| Arc::ptr_eq(s, &slot)) {
            refuse(format!("state {name:?} is declared twice; give each state a name of its own"));
        }
        self.declared.push(slot.clone());
        Persistent::new(slot)
    }

    /// A resource given to the builder with `.resource(…)`. Without one of this type the activation fails.
    pub fn resource<T: Send + Sync + 'static>(&mut self) -> Arc<T> {
        find_resource(self.source).unwrap_or_else(|why| refuse(why))
    }
}

fn refuse(why: String) -> ! {
    std::panic::resume_unwind(Box::new(CannotCreate(why)))
}

pub(crate) fn find_resource<T: Send + Sync + 'static>(source: &dyn Source) -> Result<Arc<T>, String> {
    let name = std::any::type_name::<T>();
    let found = source.resource(TypeId::of::<T>(), name)?;
    found.downcast().map_err(|_| format!("the resource under {name} is of another type"))
}

impl<G: Grain> Source for Host<G> {
    fn slot(&self, store: &str, name: &'static str) -> Result<Arc<Slot>, String> {
        if let Placement::Pool(_) = self.options.placement {
            return Err(format!(
                "the workers of a pool have no state; remove state {name:?}, or make the type leased"
            ));
        }
        let mut slots = self.slots.lock();
        if let Some((_, slot)) = slots.iter().find(|(s, slot)| s == store && slot.name == name) {
            return Ok(slot.clone());
        }
        let found = self.deps.stores.get(store).ok_or_else(|| {
            let mut known: Vec<_> = self.deps.stores.keys().map(String::as_str).collect();
            known.sort_unstable();
            format!(
                "no state store {store:?} for state {name:?}; known: {}; add it with `.store({store:?}, …)`",
                known.join(", ")
            )
        })?;
        let slot = Slot::new(name, found.clone());
        slots.push((store.to_owned(), slot.clone()));
        Ok(slot)
    }

    fn resource(&self, ty: TypeId, name: &'static str) -> Result<Arc<dyn Any + Send + Sync>, String> {
        let found = self.deps.resources.get(&ty).cloned();
        found
            .ok_or_else(|| format!("no resource of type {name}; give one to the builder with `.resource(…)`"))
    }
}
