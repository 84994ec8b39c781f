//! Reads the figures of the client edge.

use std::sync::{Arc, Weak};

use millet_edge::{budget::Budget, listen::Gateway};

use super::{Exposition, Metric, collect::certificate};
use crate::{adapters::listen::Port, config::ports::label, security::Expiry};

/// What a node holds for clients.
pub(crate) struct ClientSources {
    pub(crate) gateway: Option<GatewaySources>,
    /// The messages that a gateway keeps, and those that the grains of users and rooms do.
    pub(crate) streams: Arc<Budget>,
}

/// A gateway and its port.
pub(crate) struct GatewaySources {
    pub(crate) gateway: Weak<Gateway>,
    pub(crate) buffers: Arc<Budget>,
    pub(crate) port: Port,
    pub(crate) expiry: Option<Expiry>,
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
        out.number(Metric::ClientMessages, figures.messages);
        out.number(Metric::ClientGaps, figures.gaps);
        for (reason, count) in figures.refusals {
            out.labelled(Metric::ClientRefusals, &[reason.name()], count);
        }
    }
}
