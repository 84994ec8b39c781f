//! Assigns the sweeps of each grain type to nodes: its oldest hosts whose build can sweep. Pure.
//!
//! Only a type's hosts are sure to have its store. Where all nodes host the same types, the same few do all the work.

use millet_core::{GrainType, SessionId, model::SessionInfo};
use millet_directory::{View, neighbours};

/// One session's share of the work.
pub(crate) struct Duty<'a> {
    /// The sessions that sweep, the oldest first.
    able: Vec<&'a SessionInfo>,
    own: Option<SessionId>,
    node_count: usize,
}

impl<'a> Duty<'a> {
    /// So many nodes look after each type.
    pub(crate) fn new(view: &'a View, own: Option<SessionId>, node_count: usize) -> Self {
        let able = view.sessions().filter(|session| neighbours::sweeps(view, session)).collect();
        Self { able, own, node_count }
    }

    /// Whether this session has no work.
    pub(crate) fn is_empty(&self) -> bool {
        let own = self.able.iter().find(|session| Some(session.id) == self.own);
        !own.is_some_and(|own| own.node.types.iter().any(|declared| self.covers(&declared.ty)))
    }

    /// A type without a host falls to the oldest nodes, which report it.
    pub(crate) fn covers(&self, ty: &GrainType) -> bool {
        let is_hosted = self.is_hosted(ty);
        let chosen = self.able.iter().filter(|session| !is_hosted || hosts(session, ty));
        chosen.take(self.node_count).any(|session| Some(session.id) == self.own)
    }

    /// Whether a node whose build has sends hosts the type.
    pub(crate) fn is_hosted(&self, ty: &GrainType) -> bool {
        self.able.iter().any(|session| hosts(session, ty))
    }
}

fn hosts(session: &SessionInfo, ty: &GrainType) -> bool {
    session.node.types.iter().any(|declared| declared.ty == *ty)
}

#[cfg(test)]
mod tests {
    use millet_core::{
        NodeId, Revision,
        model::{Change, NodeInfo, SessionState, TypeDecl, WatchEvent, Watched},
    };

    use super::{neighbours::declaration, *};

    #[test]
    fn of_a_hundred_nodes_the_two_oldest_hosts_with_a_new_build_sweep_a_type() {
        let ty = |name| GrainType::new(name).unwrap();
        let session = |id: u64| {
            let hosted = TypeDecl { ty: ty(if id == 70 { "a.Rare" } else { "a.Common" }), ..declaration() };
            let types = [hosted].into_iter().chain((id > 3).then(declaration)).collect();
            let (name, peer_addr, api_addr) = Default::default();
            let node = NodeInfo { id: NodeId(id), name, peer_addr, api_addr, types };
            Change::Session(SessionInfo { id: SessionId(id), node, state: SessionState::Alive })
        };
        let mut view = View::default();
        view.apply(&Watched::Event(WatchEvent {
            revision: Revision(100),
            changes: (1..=100).map(session).collect(),
        }));
        let those = |view: &View, test: &dyn Fn(Duty<'_>) -> bool| {
            Vec::from_iter((1..=100).filter(|id| test(Duty::new(view, Some(SessionId(*id)), 2))))
        };
        assert_eq!(those(&view, &|duty| !duty.is_empty()), [4, 5, 70]);
        assert_eq!(those(&view, &|duty| duty.covers(&ty("a.Rare"))), [70]);
        assert_eq!(those(&view, &|duty| duty.covers(&ty("a.Removed"))), [4, 5]);
        view.apply_ended(&[SessionId(4)], Revision(101));
        assert_eq!(those(&view, &|duty| duty.covers(&ty("a.Common"))), [5, 6]);
    }
}
