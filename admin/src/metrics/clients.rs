//! Reads the figures of the client edge.

use std::sync::{Arc, Weak};

use millet_edge::{budget::Budget, listen::Gateway};
use millet_ports::{listen::Port, security::Expiry};
use millet_world::config::ports::label;

use super::{Exposition, Metric, collect::certificate};

/// The sources of a node's client metrics.
#[doc(hidden)]
pub struct ClientSources {
    /// If the node has the role `gateway`.
    pub gateway: Option<GatewaySources>,
    /// The budget for messages retained by the gateway and by user and room grains.
    pub streams: Arc<Budget>,
}

/// A gateway and its port.
#[doc(hidden)]
pub struct GatewaySources {
    /// Counts sessions and packets.
    pub gateway: Weak<Gateway>,
    /// The budget of the connections' buffers.
    pub buffers: Arc<Budget>,
    /// Counts connections.
    pub port: Port,
    /// The expiry of the port's certificate.
    pub expiry: Option<Expiry>,
}

impl ClientSources {
    pub(crate) fn show(&self, out: &mut Exposition) {
        self.gateway.iter().for_each(|gateway| gateway.show(out));
        out.labelled(Metric::ClientBuffers, &["streams"], self.streams.used() as u64);
    }
}

impl GatewaySources {
    fn show(&self, out: &mut Exposition) {
        let Some(figures) = self.gateway.upgrade().map(|gateway| gateway.figures()) else { return };
        let port = label(self.port.name());
        self.expiry.iter().for_each(|expiry| certificate(out, port, expiry));
        out.labelled(Metric::ConnectionsOpen, &[port], self.port.open());
        out.labelled(Metric::ClientBuffers, &["connections"], self.buffers.used() as u64);
        out.number(Metric::ClientSessions, figures.sessions);
        out.labelled(Metric::ClientLogins, &["login"], figures.logins);
        out.labelled(Metric::ClientLogins, &["resume"], figures.resumes);
        out.number(Metric::ClientCalls, figures.calls);
        out.calls("client", &figures.outcomes);
        out.number(Metric::ClientMessages, figures.messages);
        out.number(Metric::ClientGaps, figures.gaps);
        for (reason, count) in figures.refusals {
            out.labelled(Metric::ClientRefusals, &[reason.name()], count);
        }
    }
}
