//! The value of a view that gateways get, and the patches that have led to it. Pure.

use bytes::Bytes;
use millet_edge::view::{History, Read, Update, Version};
use millet_patch::Value;

pub(crate) struct Shown {
    /// The error says why there is none, as clients are told.
    value: Result<Value, Bytes>,
    history: History,
}

impl Shown {
    /// Without a value yet.
    pub(crate) fn new(series: u64) -> Self {
        Self { value: Err(Bytes::new()), history: History::at(Version { series, count: 0 }) }
    }

    /// Takes the newest value. False if it is the same.
    pub(crate) fn set(&mut self, new: Result<Value, Bytes>) -> bool {
        if self.value == new {
            return false;
        }
        let head = self.history.head();
        match self.value.as_ref().ok().zip(new.as_ref().ok()).and_then(|(old, new)| old.diff(new)) {
            Some(patch) => self.history.push(patch.into()),
            None => self.history = History::at(Version { count: head.count + 1, ..head }),
        }
        self.value = new;
        true
    }

    pub(crate) fn bytes(&self) -> usize {
        self.value.as_ref().map_or(0, |value| value.snapshot().len()) + self.history.bytes()
    }

    /// Whether patches wait for this read, and it needs nothing else. Then the view need not be computed for it.
    pub(crate) fn has_patches_for(&self, read: &Read) -> bool {
        !read.wants_snapshot && read.has.and_then(|has| self.history.after(has)?.next()).is_some()
    }

    pub(crate) fn update(&self, read: &Read) -> Result<Update, Bytes> {
        let value = self.value.as_ref().map_err(Bytes::clone)?;
        let patches: Option<Vec<_>> =
            read.has.and_then(|has| Some(self.history.after(has)?.cloned().collect()));
        let snapshot =
            (read.wants_snapshot || patches.is_none()).then(|| Bytes::copy_from_slice(value.snapshot()));
        Ok(Update { head: self.history.head(), patches, snapshot })
    }
}
