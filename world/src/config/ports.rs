//! The ports of a node, as one table: setting, trust, protocols and limits.
//!
//! Binding, TLS, metrics and validation use the table, and a test compares docs/config.md with it. The node's assembly
//! decides which services a port serves.

use super::NodeSettings;
use crate::os;

/// One of a node's ports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PortId {
    Peer,
    Api,
    Admin,
    Client,
}

/// A listener, named after its users. The client port has its own settings and no variant here.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Door {
    /// Other nodes, which show a certificate.
    Peers,
    /// Callers outside the cluster.
    Callers,
    /// Operators, probes and metrics collectors.
    People,
}

impl Door {
    /// All variants, in discriminant order.
    pub const ALL: [Self; 3] = [Self::Peers, Self::Callers, Self::People];

    /// The listener's name in the log.
    pub fn name(self) -> &'static str {
        self.port().name()
    }

    pub fn port(self) -> PortId {
        PortId::ALL[self as usize]
    }
}

impl PortId {
    /// All ports, in discriminant order.
    pub const ALL: [Self; 4] = [Self::Peer, Self::Api, Self::Admin, Self::Client];

    /// The listener's name in the log.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// This port's row in the table.
    pub fn row(self) -> Row {
        match self {
            Self::Peer => Row {
                name: "peer listener",
                listen: Setting { key: "node.peer_listen", of: |n| &n.peer_listen },
                advertise: Some(Setting { key: "node.peer_advertise", of: |n| &n.peer_advertise }),
                opens: Opens::Always,
                trust: Trust::Certificate,
                speaks: Some(Speaks::Grpc),
                connections: Connections::Any,
                is_public: false,
            },
            Self::Api => Row {
                name: "api",
                listen: Setting { key: "node.api_listen", of: |n| &n.api_listen },
                advertise: Some(Setting { key: "node.api_advertise", of: |n| &n.api_advertise }),
                opens: Opens::UnlessEmpty,
                trust: Trust::Token,
                speaks: Some(Speaks::Calls),
                connections: Connections::QuarterOfFiles,
                is_public: true,
            },
            Self::Admin => Row {
                name: "admin listener",
                listen: Setting { key: "node.admin_listen", of: |n| &n.admin_listen },
                advertise: None,
                opens: Opens::UnlessEmpty,
                trust: Trust::Token,
                speaks: Some(Speaks::GrpcAndGet),
                // Tools, probes and collectors need a few dozen, and each may hold as many answers as it has streams.
                connections: Connections::ClosingIdlest(256),
                is_public: false,
            },
            Self::Client => Row {
                name: "client listener",
                listen: Setting { key: "node.client_listen", of: |n| &n.client_listen },
                advertise: None,
                opens: Opens::OnGateways,
                trust: Trust::Login,
                speaks: None,
                connections: Connections::OtherFiles,
                is_public: true,
            },
        }
    }
}

/// One value for each port, by `id as usize`.
pub type ByPort<T> = [T; PortId::ALL.len()];

/// A port's row in the table.
pub struct Row {
    name: &'static str,
    pub listen: Setting,
    /// The setting for the advertised address.
    pub advertise: Option<Setting>,
    pub opens: Opens,
    pub trust: Trust,
    /// `None`: pomelo's packets, over WebSocket or TCP. `millet-edge` serves them.
    pub speaks: Option<Speaks>,
    pub connections: Connections,
    /// Whether untrusted hosts connect. Their TLS handshakes do not share a thread with those of nodes and probes.
    pub is_public: bool,
}

impl Row {
    /// The protocols that TLS offers (ALPN).
    pub fn alpn(&self) -> &'static [&'static str] {
        match self.speaks {
            Some(Speaks::Grpc) => &["h2"],
            Some(Speaks::Calls | Speaks::GrpcAndGet) => &["h2", "http/1.1"],
            None => &["http/1.1"],
        }
    }

    /// Where a node with these settings listens, if it has this port.
    pub fn address<'a>(&self, node: &'a NodeSettings) -> Option<&'a str> {
        let address = (self.listen.of)(node);
        let is_open = match self.opens {
            Opens::Always => true,
            Opens::UnlessEmpty => !address.is_empty(),
            Opens::OnGateways => node.is_gateway(),
        };
        is_open.then_some(address)
    }

    /// The key and the value of the advertised address, if one is set.
    pub fn advertised<'a>(&self, node: &'a NodeSettings) -> Option<(&'static str, &'a str)> {
        self.advertise.map(|setting| (setting.key, (setting.of)(node))).filter(|(_, text)| !text.is_empty())
    }
}

/// Converts a port's name in the log to its metric label.
pub fn label(name: &str) -> &str {
    name.trim_end_matches(" listener")
}

/// A setting that holds an address.
#[derive(Clone, Copy)]
pub struct Setting {
    pub key: &'static str,
    of: fn(&NodeSettings) -> &str,
}

/// Which nodes have a port.
#[derive(Clone, Copy)]
pub enum Opens {
    Always,
    UnlessEmpty,
    OnGateways,
}

/// The credential that a port requires.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// A node's certificate.
    Certificate,
    /// A token with a role, in each request.
    Token,
    /// A user's login, once for a connection.
    Login,
}

/// The protocols that a port accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Speaks {
    /// gRPC between nodes, so HTTP/2 only.
    Grpc,
    /// gRPC from external callers, and POST over HTTP/1.1.
    Calls,
    /// gRPC, and GET over HTTP/1.1.
    GrpcAndGet,
}

/// How many connections a port takes at once.
#[derive(Clone, Copy, Debug)]
pub enum Connections {
    /// No limit, because only nodes connect.
    Any,
    /// A quarter of the process's open file limit.
    QuarterOfFiles,
    /// Seven eighths of the open file limit, minus the other ports' limits. The last eighth is reserved because a
    /// metadata member stops if it cannot open a log file.
    OtherFiles,
    /// At the limit, a new connection closes the longest idle one. A refused probe would get the node restarted.
    ClosingIdlest(usize),
}

impl Connections {
    /// The connection limit for this process.
    pub fn most(self) -> usize {
        match self {
            Self::Any => usize::MAX,
            Self::QuarterOfFiles => (os::file_limit() / 4).max(1),
            Self::OtherFiles => {
                let others = [PortId::Api, PortId::Admin].map(|id| id.row().connections.most());
                (os::file_limit() / 8 * 7).saturating_sub(others.iter().sum()).max(1)
            }
            Self::ClosingIdlest(most) => most,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(id: PortId) -> String {
        let row = id.row();
        let opens = match row.opens {
            Opens::Always => "always",
            Opens::UnlessEmpty => "unless empty",
            Opens::OnGateways => "with the role `gateway`",
        };
        let trust = match row.trust {
            Trust::Certificate => "a node's certificate",
            Trust::Token => "a token with a role",
            Trust::Login => "a user's login",
        };
        let speaks = match row.speaks {
            Some(Speaks::Grpc) => "gRPC, lanes",
            Some(Speaks::Calls) => "gRPC, POST",
            Some(Speaks::GrpcAndGet) => "gRPC, GET",
            None => "pomelo over WebSocket or TCP",
        };
        let connections = match row.connections {
            Connections::Any => "any number".to_owned(),
            Connections::QuarterOfFiles => "2/8 of the file limit".to_owned(),
            Connections::OtherFiles => "7/8 of the file limit, less those of `api` and `admin`".to_owned(),
            Connections::ClosingIdlest(most) => most.to_string(),
        };
        let (port, key, alpn) = (label(row.name), row.listen.key, row.alpn().join(", "));
        format!("| `{port}` | `{key}` | {opens} | {trust} | {speaks} | {alpn} | {connections} |\n")
    }

    #[test]
    fn the_pages_table_of_ports_is_this_one() {
        let table = format!("---|\n{}\n", PortId::ALL.map(line).concat());
        assert!(include_str!("../../../docs/config.md").contains(&table), "docs/config.md lacks:\n{table}");
        assert!(PortId::ALL.iter().enumerate().all(|(n, id)| *id as usize == n));
        assert_eq!(Door::ALL.map(Door::name), ["peer listener", "api", "admin listener"]);
    }
}
