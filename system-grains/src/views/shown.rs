//! The value of a view that gateways get, and the patches that have led to it. Pure.

use bytes::Bytes;
use millet_codec::patch::Value;
use millet_core::SessionId;
use millet_edge::view::{
    History, Read, Update, Version,
    by_user::{FullAnswer, FullRead},
    failure,
};

use crate::views::frames::{Frame, Frames};

/// What a view's method has returned.
pub(crate) enum Computed {
    Shared(Value),
    Parts(Box<Frame>),
}

pub(crate) struct Shown {
    /// Set while the method returns parts. `value` is then the failure for gateways that do not know parts.
    frames: Option<Box<Frames>>,
    /// The error says why there is none, as clients are told.
    value: Result<Value, Bytes>,
    history: History,
}

impl Shown {
    /// Without a value yet.
    pub(crate) fn new(series: u64) -> Self {
        Self { frames: None, value: Err(Bytes::new()), history: History::at(Version { series, count: 0 }) }
    }

    /// Takes the newest result. False if it is the same. `series` gives a random number.
    pub(crate) fn set(&mut self, new: Result<Computed, Bytes>, series: impl FnOnce() -> u64) -> bool {
        let value = match (new, &mut self.frames) {
            (Ok(Computed::Parts(frame)), Some(frames)) => return frames.set(*frame),
            (Ok(Computed::Parts(frame)), None) => {
                self.frames = Some(Box::new(Frames::new(series(), *frame)));
                self.set_value(Err(failure("view_failed", "this view has parts; upgrade the gateway")));
                return true;
            }
            (Ok(Computed::Shared(value)), _) => Ok(value),
            (Err(failure), _) => Err(failure),
        };
        self.frames.take().is_some() | self.set_value(value)
    }

    fn set_value(&mut self, new: Result<Value, Bytes>) -> bool {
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
        self.value.as_ref().map_or(0, |value| value.snapshot().len())
            + self.history.bytes()
            + self.frames.as_deref().map_or(0, Frames::bytes)
    }

    /// Whether patches wait for this read, and it needs nothing else. Then the view need not be computed for it.
    pub(crate) fn has_patches_for(&self, read: &Read) -> bool {
        if let Some(frames) = &self.frames {
            return frames.has_patches_for(read);
        }
        !read.wants_snapshot && read.has.and_then(|has| self.history.after(has)?.next()).is_some()
    }

    pub(crate) fn answer(&mut self, host: SessionId, asked: &FullRead) -> FullAnswer {
        let by_user = self.frames.as_mut().map(|frames| frames.updates(asked));
        FullAnswer { host, update: self.update(&asked.read), by_user }
    }

    fn update(&self, read: &Read) -> Result<Update, Bytes> {
        let value = self.value.as_ref().map_err(Bytes::clone)?;
        let patches: Option<Vec<_>> =
            read.has.and_then(|has| Some(self.history.after(has)?.cloned().collect()));
        let snapshot =
            (read.wants_snapshot || patches.is_none()).then(|| Bytes::copy_from_slice(value.snapshot()));
        Ok(Update { head: self.history.head(), patches, snapshot })
    }
}
