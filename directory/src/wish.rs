//! The constraints that one call puts on `locate` and `place`.

use millet_core::{Frame, GrainType, SessionId};

use crate::view::View;

/// The constraints of one call on the choice of a node.
#[derive(Clone, Copy, Default)]
pub(crate) struct PlacementRequest<'a> {
    /// These sessions have refused the grain.
    pub(crate) avoid: &'a [SessionId],
    /// The version of the interface that the call was written for, where that is not this build's.
    pub(crate) version: Option<u32>,
    /// The grains that wait for the call.
    pub(crate) callers: &'a [Frame],
}

impl PlacementRequest<'_> {
    /// The requested version if a host serves it, or else the oldest later one. A stored call can outlive its build.
    #[inline]
    pub(crate) fn version_in(&self, view: &View, ty: &GrainType) -> Option<u32> {
        let wanted = self.version?;
        let offers =
            view.sessions().filter(|s| view.is_eligible(s, ty)).map(|s| view.offer(s.id, ty).versions);
        let served = offers.filter(|(_, newest)| *newest >= wanted).map(|(oldest, _)| oldest.max(wanted));
        Some(served.min().unwrap_or(wanted))
    }
}
