//! Holds new calls to a sharded type back, shortly before its number of shards changes.
//!
//! All its shards close at once then. A turn that called a grain of its own type would wait for a closed shard, and the
//! change would wait for that turn. In a pause such calls still pass, so the turns end first. No safety rests on it.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};

use millet_core::{BootTime, Clock, Frame, GrainType};
use parking_lot::Mutex;

/// The paused types of a node.
#[derive(Default)]
pub(crate) struct Pauses {
    /// Spares calls the lock while no type is paused.
    has_any: AtomicBool,
    /// The generation that is paused, and until when.
    types: Mutex<BTreeMap<GrainType, (u32, BootTime)>>,
}

impl Pauses {
    pub(crate) fn set(&self, ty: &GrainType, generation: u32, until: BootTime) {
        let mut types = self.types.lock();
        types.insert(ty.clone(), (generation, until));
        self.has_any.store(true, Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Ordering::Relaxed)
    }

    /// Whether a call must wait. `callers` are the grains that wait for it.
    #[cold]
    pub(crate) fn holds(
        &self,
        ty: &GrainType,
        generation: u32,
        callers: &[Frame],
        clock: &dyn Clock,
    ) -> bool {
        let (now, mut types) = (clock.boottime(), self.types.lock());
        types.retain(|_, (_, until)| now < *until);
        self.has_any.store(!types.is_empty(), Ordering::Relaxed);
        types.get(ty).is_some_and(|(paused, _)| *paused == generation)
            && !callers.iter().any(|caller| caller.grain.ty == *ty)
    }
}
