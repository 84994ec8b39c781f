//! Facts about other nodes that stored work needs: which have died (T17), and whether all derive request ids alike
//! (T14).

use millet_core::{
    GrainType,
    model::{SessionInfo, SessionState, TypeDecl},
    offer::{BUILD_MARKER, FOLLOWS_SHARDS, Offer},
};

use crate::view::View;

/// The version of [`declaration`] from which a node derives a nested call's id from callee and method.
const IDS_BY_CALLEE: u32 = 2;

/// The sessions that a node has seen end without leaving in good order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Deaths {
    /// How many, since the node's start.
    pub count: u64,
    /// The wall time of the last. Before any, that of the node's start, which may have followed one.
    pub last_ms: u64,
}

/// What a host of grains declares beside its types. It is an offer, so older builds pass it on unchanged.
pub fn declaration() -> TypeDecl {
    let offer = Offer { is_preferred: true, versions: (1, FOLLOWS_SHARDS), ..Offer::default() };
    offer.declaration(&marker()).expect("it is not the default offer")
}

/// Whether the session's build sweeps inboxes.
pub fn sweeps(view: &View, session: &SessionInfo) -> bool {
    view.offer(session.id, &marker()).is_preferred
}

/// Whether a host derives the ids of nested calls from their position, as builds up to 0.1.1 do.
pub(crate) fn has_old_nodes(view: &View) -> bool {
    let marker = marker();
    view.sessions().any(|s| !s.node.types.is_empty() && !view.offer(s.id, &marker).serves(IDS_BY_CALLEE))
}

/// Whether the end of this session is a death.
pub(crate) fn was_serving(session: &SessionInfo) -> bool {
    session.state == SessionState::Alive
}

fn marker() -> GrainType {
    GrainType::new(BUILD_MARKER).expect("the name is valid")
}
