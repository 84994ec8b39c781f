//! The reminders of a grain whose Rust type is not known: for erasing it, at once or at a time.

use millet_core::{Epoch, GrainId, PlatformError};
use millet_runtime::Detached;

use crate::reminders::{
    reminder::{list, not_kept, store},
    repeat::{Missed, Repeat, Timing},
    table::{Call, Change, Id, Terms},
};

/// The reminders of one grain. Errors and cancel safety are those of [`Reminder`](crate::reminders::Reminder).
pub struct Untyped<'a> {
    /// Makes the calls.
    pub out: &'a Detached,
    /// The grain that has them.
    pub grain: &'a GrainId,
    /// The activation that holds it.
    pub by: Epoch,
}

impl Untyped<'_> {
    /// Their names. There are none in a cluster that keeps no reminders.
    pub async fn names(&self) -> Result<Vec<String>, PlatformError> {
        match list(self.out, &self.id(""), |_| true).await {
            Err(error) if *error.kind() == not_kept() => Ok(Vec::new()),
            found => Ok(found?.into_iter().map(|info| info.name).collect()),
        }
    }

    /// Has `method` called once, without arguments, on a host that serves this `version` of the interface.
    pub async fn set(
        &self,
        name: &str,
        method: &str,
        version: u32,
        due_ms: u64,
    ) -> Result<(), PlatformError> {
        let call = Call { method: method.into(), args: String::new() };
        let timing = Timing { due_ms, count: 1, repeat: Repeat::Never, missed: Missed::Once };
        let terms = Terms { version: Some(version).filter(|version| *version != 1), ..Terms::default() };
        store(self.out, self.id(name), self.by, Change::Set(call, timing), terms).await.map(drop)
    }

    /// Removes one, if it is set.
    pub async fn cancel(&self, name: &str) -> Result<(), PlatformError> {
        store(self.out, self.id(name), self.by, Change::Cancel, Terms::default()).await.map(drop)
    }

    fn id(&self, name: &str) -> Id {
        Id { grain: self.grain.clone(), name: name.into() }
    }
}
