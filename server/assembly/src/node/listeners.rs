//! Binds the ports of the table before anything starts: a taken port stops the node early.

use std::net::{SocketAddr, UdpSocket};

use millet_ports::{
    listen::{Addresses, Port},
    security::Security,
};
use millet_world::{
    Listener, World,
    config::{
        NodeSettings,
        ports::{ByPort, Opens, PortId},
    },
};

use super::{StartError, proxied, webtransport};

/// The ports that a node has.
pub(super) struct Listeners {
    /// Metrics show those that are not bound too.
    ports: ByPort<Port>,
    bound: ByPort<Option<Bound>>,
    /// The client port's UDP side, until it is served.
    pub(super) webtransport: Option<(UdpSocket, SocketAddr)>,
}

struct Bound {
    address: SocketAddr,
    /// Until it is served.
    listener: Option<Box<dyn Listener>>,
}

impl Listeners {
    pub(super) async fn bind(
        world: &World,
        security: &Security,
        node: &NodeSettings,
        in_memory: bool,
    ) -> Result<Self, StartError> {
        if !in_memory {
            security.check_peers(node)?;
        }
        let webtransport = webtransport::bind(world, node).await?;
        let mut all = Self { ports: PortId::ALL.map(Port::of), bound: ByPort::default(), webtransport };
        for id in PortId::ALL {
            let row = id.row();
            let wanted = match (row.opens, in_memory) {
                (Opens::Always, true) => Some("127.0.0.1:0"),
                (Opens::UnlessEmpty, true) => None,
                (Opens::OnGateways, true) | (_, false) => row.address(node),
            };
            let Some(wanted) = wanted else { continue };
            let net = security.net_at(id, &proxied::world_of(id, world, node));
            let (listener, address) = millet_ports::listen::bind(&*net, row.listen.key, wanted).await?;
            security.check_at(id, row.listen.key, address)?;
            all.bound[id as usize] = Some(Bound { address, listener: Some(listener) });
        }
        Ok(all)
    }

    /// Hands a listener to what serves it, once.
    pub(super) fn take(&mut self, id: PortId) -> Option<(Port, Box<dyn Listener>)> {
        let listener = self.bound[id as usize].as_mut()?.listener.take()?;
        Some((self.port(id), listener))
    }

    /// A listener that is not served yet, for a server that puts it back.
    #[cfg(feature = "cluster")]
    pub(super) fn lend(&mut self, id: PortId) -> Option<(Port, &mut Option<Box<dyn Listener>>)> {
        Some((self.port(id), &mut self.bound[id as usize].as_mut()?.listener))
    }

    pub(super) fn address(&self, id: PortId) -> Option<SocketAddr> {
        self.bound[id as usize].as_ref().map(|bound| bound.address)
    }

    pub(super) fn addresses(&self) -> Addresses {
        let [peer, api, admin] = [PortId::Peer, PortId::Api, PortId::Admin].map(|id| self.address(id));
        Addresses { peer, api, admin }
    }

    pub(super) fn port(&self, id: PortId) -> Port {
        self.ports[id as usize].clone()
    }
}
