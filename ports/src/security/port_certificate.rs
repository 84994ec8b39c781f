//! The certificate that a port shows: the node's own, or a public one for clients.

use std::sync::Arc;

use millet_world::config::ports::PortId;
use rustls::ServerConfig;

use super::{
    Current,
    identity::{Identity, Public},
    validity::Validity,
};

/// A port's certificate, reloaded when its files change.
#[derive(Clone)]
pub enum PortCertificate {
    /// `security.cert_file`.
    Node(Arc<Current<Identity>>),
    /// `security.client_cert_file`.
    Public(Arc<Current<Public>>),
}

impl PortCertificate {
    /// The current TLS configuration for a new connection to this port.
    pub fn config(&self, id: PortId) -> Arc<ServerConfig> {
        match self {
            Self::Node(identity) => identity.get().servers[id as usize].clone(),
            Self::Public(public) => public.get().server.clone(),
        }
    }

    pub fn validity(&self) -> Validity {
        match self {
            Self::Node(identity) => identity.get().validity,
            Self::Public(public) => public.get().validity,
        }
    }
}
