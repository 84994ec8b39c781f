//! Sends a [`NodeCall`] to another node, along the ordinary call path.

use std::time::Duration;

use millet_core::{
    BoxFuture, Chain, Envelope, GrainId, Outcome, RequestId, Sender, SessionId, envelope::no_context,
};

use crate::{directory::Directory, node_call::NodeCall, owners::Owners as _};

impl Directory {
    /// Calls a node itself. It ends `within` this time.
    pub(crate) fn call_node(
        &self,
        to: SessionId,
        call: NodeCall,
        within: Duration,
    ) -> BoxFuture<'static, Outcome> {
        self.call(Envelope {
            target: GrainId::of_node(to),
            method: NodeCall::METHOD,
            args: NodeCall::encode(&call),
            request: RequestId(0),
            deadline: self.deps.clock.boottime().after(within),
            chain: Chain(None),
            sender: self.living_session().map(|session| Sender { session, epoch: None }),
            grant: None,
            one_way: false,
            context: no_context(),
        })
    }
}
