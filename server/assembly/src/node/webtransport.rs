//! A gateway's UDP port. A build without the feature `webtransport` refuses its setting.

use std::net::{SocketAddr, UdpSocket};

use millet_ports::listen::BindError;
use millet_world::{
    World,
    config::{ConfigError, NodeSettings},
};

use super::StartError;

const KEY: &str = "node.client_webtransport_listen";

/// Binds the port, if the node has it.
pub(super) async fn bind(
    world: &World,
    node: &NodeSettings,
) -> Result<Option<(UdpSocket, SocketAddr)>, StartError> {
    let addr = &node.client_webtransport_listen;
    if addr.is_empty() || !node.is_gateway() {
        return Ok(None);
    }
    if !cfg!(feature = "webtransport") {
        let rule = format!(
            "{KEY} is {addr:?}, but this program has no WebTransport; build it with millet's feature webtransport"
        );
        return Err(ConfigError::Contradiction { rule }.into());
    }
    let error = |source| BindError { key: KEY, addr: addr.clone(), source };
    let socket = world.net.bind_udp(addr).await.map_err(error)?;
    let address = socket.local_addr().map_err(error)?;
    Ok(Some((socket, address)))
}
