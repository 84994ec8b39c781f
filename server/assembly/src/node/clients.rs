//! The role `gateway`: makes the edge's gateway from the settings, and hands it the client port's connections.

use std::{sync::Arc, time::Duration};

use futures::StreamExt as _;
use millet_directory::Directory;
use millet_edge::{
    budget::Budget,
    listen::{Deps, Gateway, Settings},
    routes::Routes,
};
use millet_ports::{listen::Port, security::Security};
use millet_world::{
    Incoming, Listener, World,
    config::{NodeSettings, ports::PortId},
};
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected as _;

use super::{files::Polled, proxied::proxies};

/// Half of `node.client_buffer_bytes`: connections have one half, streams the other.
pub(super) fn budget(node: &NodeSettings) -> Arc<Budget> {
    Budget::new(usize::try_from(node.client_buffer_bytes / 2).unwrap_or(usize::MAX))
}

/// The settings of a node's gateway.
pub(super) fn settings(node: &NodeSettings) -> Settings {
    Settings {
        origins: node.client_origins.clone(),
        heartbeat: Duration::from_millis(node.client_heartbeat_ms),
        connections: match node.client_connections {
            0 => PortId::Client.row().connections.most(),
            most => most.try_into().unwrap_or(usize::MAX),
        },
        packets_per_second: node.client_packets_per_second.try_into().unwrap_or(u32::MAX),
        pending_per_address: node.client_pending_per_address.try_into().unwrap_or(u32::MAX),
        failures_per_second: node.client_failures_per_second.try_into().unwrap_or(u32::MAX),
    }
}

/// A node's gateway. Dropping it closes the port and all connections.
pub(super) struct Clients {
    pub(super) gateway: Arc<Gateway>,
    pub(super) buffers: Arc<Budget>,
    pub(super) closing: CancellationToken,
}

impl Clients {
    pub(super) fn new(
        world: &World,
        node: &NodeSettings,
        security: &Security,
        directory: &Arc<Directory>,
        streams: &Arc<Budget>,
        routes: Routes,
    ) -> Self {
        let buffers = budget(node);
        let deps = Deps {
            directory: directory.clone(),
            clock: world.clock.clone(),
            entropy: world.entropy.clone(),
            spawner: world.spawner.clone(),
            tokens: security.client_tokens(),
            buffers: buffers.clone(),
            streams: streams.clone(),
        };
        let gateway = Gateway::behind(proxies(node), deps, settings(node), routes);
        if !node.client_advertise.is_empty() {
            gateway.advertise(node.client_advertise.clone());
        }
        Self { gateway, buffers, closing: CancellationToken::new() }
    }

    /// The file of its rules, if the settings name one.
    pub(super) fn rules_file(&self, node: &NodeSettings) -> Option<Polled> {
        let (gateway, path) = (self.gateway.clone(), &node.client_rules_file);
        let apply =
            move |text: &str| millet_world::config::client_rules(text).map(|rules| gateway.set_rules(rules));
        (!path.is_empty()).then(|| Polled::new(path.into(), Box::new(apply)))
    }

    /// Accepts connections on the grains' threads, where the gateway serves them.
    pub(super) fn serve(&self, world: &World, port: Port, listener: Box<dyn Listener>) {
        let (gateway, closing) = (self.gateway.clone(), self.closing.clone());
        let accepting = async move {
            let mut incoming = Incoming::new(listener);
            while let Some(Some(accepted)) = closing.run_until_cancelled(incoming.next()).await {
                // A task that wakes late gets a waiting connection before it sees the cancellation.
                if closing.is_cancelled() {
                    break;
                }
                match accepted.and_then(|accepted| port.count(accepted).moved_here()) {
                    Ok(socket) => {
                        let from = socket.connect_info();
                        gateway.accept(Box::new(socket), from);
                    }
                    Err(e) => tracing::warn!(error = %e, "a client's connection could not be accepted"),
                }
            }
        };
        world.spawner.spawn(PortId::Client.name(), Box::pin(accepting));
    }

    /// Closes the port and sends the clients to other gateways.
    pub(super) async fn leave(&self, within: Duration) {
        self.closing.cancel();
        self.gateway.leave(within).await;
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.closing.cancel();
        self.gateway.stop();
    }
}
