//! Binds the ports of the table before anything starts: a taken port stops the node early.

use std::net::SocketAddr;

use super::{Addresses, StartError};
use crate::{
    adapters::listen::{self, Port},
    config::NodeSettings,
    ports::{ByDoor, Door, Opens},
    security::Security,
    world::{Listener, World},
};

/// The ports that a node has.
#[derive(Default)]
pub(super) struct Listeners(ByDoor<Option<Bound>>);

struct Bound {
    port: Port,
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
        let mut all = Self::default();
        for door in Door::ALL {
            let row = door.row();
            let wanted = match (row.opens, in_memory) {
                (Opens::Always, true) => Some("127.0.0.1:0"),
                (Opens::UnlessEmpty, true) => None,
                (Opens::OnGateways, true) | (_, false) => row.address(node),
            };
            let Some(wanted) = wanted else { continue };
            let (listener, address) =
                listen::bind(&*security.net(door, world), row.listen.key, wanted).await?;
            security.check(door, row.listen.key, address)?;
            let port = Port::new(door.name(), row.speaks);
            all.0[door as usize] = Some(Bound { port, address, listener: Some(listener) });
        }
        Ok(all)
    }

    /// Hands a listener to what serves it, once.
    pub(super) fn take(&mut self, door: Door) -> Option<(Port, Box<dyn Listener>)> {
        let bound = self.0[door as usize].as_mut()?;
        Some((bound.port.clone(), bound.listener.take()?))
    }

    pub(super) fn address(&self, door: Door) -> Option<SocketAddr> {
        self.0[door as usize].as_ref().map(|bound| bound.address)
    }

    pub(super) fn addresses(&self) -> Addresses {
        let [peer, api, admin] = [Door::Peers, Door::Callers, Door::People].map(|door| self.address(door));
        Addresses { peer, api, admin }
    }

    /// For metrics.
    pub(super) fn ports(&self) -> impl Iterator<Item = (Door, Port)> {
        Door::ALL
            .into_iter()
            .zip(&self.0)
            .filter_map(|(door, bound)| Some((door, bound.as_ref()?.port.clone())))
    }
}
