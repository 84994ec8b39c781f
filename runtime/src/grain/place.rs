//! What a turn can know and do about where its grain runs.

use millet_core::{NodeId, SessionId, labels::Labels};
use tokio::sync::oneshot;

use crate::{
    Ctx, Grain,
    activation::{
        any_ctx::AnyCtx,
        cold::{Destination, System},
    },
};

impl<G: Grain> Ctx<G> {
    /// The node that runs this activation. Its number is the key of that node's [per-node](crate::GrainOptions::per_node)
    /// grains.
    pub fn node(&self) -> NodeId {
        self.any.act.host.deps.owners.node()
    }

    /// That node's setting `node.labels`.
    pub fn labels(&self) -> &Labels {
        self.any.act.host.deps.labels.get()
    }

    /// Moves the grain after this turn, to another node that its placement chooses. False if there is none, if the grain
    /// has no lease of its own, or if it is ending.
    ///
    /// A grain that owes [later answers](Self::later) goes on serving until it has given them, or for its type's
    /// [`max_deadline`](crate::GrainOptions::max_deadline).
    pub fn migrate(&self) -> bool {
        self.any.migrate()
    }

    /// As [`migrate`](Self::migrate), to this node. False also if the grain is there already, or placement may not
    /// choose it.
    pub fn migrate_to(&self, node: NodeId) -> bool {
        self.any.migrate_to(node)
    }
}

impl AnyCtx {
    fn migrate(&self) -> bool {
        self.move_to(self.act.host.deps.owners.elsewhere(&self.act.id(), &[]))
    }

    fn migrate_to(&self, node: NodeId) -> bool {
        let host = &self.act.host;
        let to = host.deps.owners.hosts(&host.ty).into_iter().find(|to| to.node == node && !to.is_local);
        self.move_to(to.map(|to| to.session))
    }

    fn move_to(&self, to: Option<SessionId>) -> bool {
        let (act, told) = (&self.act, oneshot::channel().0);
        act.host.options.has_leases()
            && to.is_some_and(|to| {
                act.push_system(System::Move(Destination {
                    to,
                    told,
                    is_optional: false,
                    is_for_version: false,
                    is_own: true,
                }))
            })
    }
}
