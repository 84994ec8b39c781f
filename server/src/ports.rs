//! The ports of a node, as one table: setting, trust, protocols and limits.
//!
//! Binding, TLS, metrics and the checks of the settings go over it, and a test compares docs/config.md with it. What is
//! served on a port is decided in `node`.

use crate::{config::NodeSettings, world::os};

/// Who comes to a listener.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Door {
    /// Other nodes, which show a certificate.
    Peers,
    /// Callers outside the cluster.
    Callers,
    /// People, probes and collectors.
    People,
    /// Players and other clients of a gateway.
    Clients,
}

impl Door {
    /// All of them, in the order of their numbers.
    pub const ALL: [Self; 4] = [Self::Peers, Self::Callers, Self::People, Self::Clients];

    /// What the log calls its listener.
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// The table.
    pub(crate) fn row(self) -> Row {
        match self {
            Self::Peers => Row {
                name: "peer listener",
                listen: Setting { key: "node.peer_listen", of: |n| &n.peer_listen },
                advertise: Some(Setting { key: "node.peer_advertise", of: |n| &n.peer_advertise }),
                opens: Opens::Always,
                trust: Trust::Certificate,
                speaks: Speaks::Grpc,
                connections: Connections::Any,
                is_public: false,
            },
            Self::Callers => Row {
                name: "api",
                listen: Setting { key: "node.api_listen", of: |n| &n.api_listen },
                advertise: Some(Setting { key: "node.api_advertise", of: |n| &n.api_advertise }),
                opens: Opens::UnlessEmpty,
                trust: Trust::Token,
                speaks: Speaks::Calls,
                connections: Connections::EighthsOfFiles(2),
                is_public: true,
            },
            Self::People => Row {
                name: "admin listener",
                listen: Setting { key: "node.admin_listen", of: |n| &n.admin_listen },
                advertise: None,
                opens: Opens::UnlessEmpty,
                trust: Trust::Token,
                speaks: Speaks::GrpcAndGet,
                // Tools, probes and collectors need a few dozen, and each may hold as many answers as it has streams.
                connections: Connections::ClosingIdlest(256),
                is_public: false,
            },
            Self::Clients => Row {
                name: "client listener",
                listen: Setting { key: "node.client_listen", of: |n| &n.client_listen },
                advertise: None,
                opens: Opens::OnGateways,
                trust: Trust::Login,
                speaks: Speaks::Pomelo,
                connections: Connections::EighthsOfFiles(5),
                is_public: true,
            },
        }
    }
}

/// One value for each port, by `door as usize`.
pub(crate) type ByDoor<T> = [T; Door::ALL.len()];

/// One port.
pub(crate) struct Row {
    name: &'static str,
    pub(crate) listen: Setting,
    /// What others are told to dial.
    pub(crate) advertise: Option<Setting>,
    pub(crate) opens: Opens,
    pub(crate) trust: Trust,
    pub(crate) speaks: Speaks,
    pub(crate) connections: Connections,
    /// Strangers come here. Their TLS handshakes run on another thread than those of nodes and probes.
    pub(crate) is_public: bool,
}

impl Row {
    /// Where a node with these settings listens, if it has this port.
    pub(crate) fn address<'a>(&self, node: &'a NodeSettings) -> Option<&'a str> {
        let address = (self.listen.of)(node);
        let is_open = match self.opens {
            Opens::Always => true,
            Opens::UnlessEmpty => !address.is_empty(),
            Opens::OnGateways => node.is_gateway(),
        };
        is_open.then_some(address)
    }

    /// The key and the value of the advertised address, if one is set.
    pub(crate) fn advertised<'a>(&self, node: &'a NodeSettings) -> Option<(&'static str, &'a str)> {
        self.advertise.map(|setting| (setting.key, (setting.of)(node))).filter(|(_, text)| !text.is_empty())
    }
}

/// A port's name in the log as a label of metrics.
pub(crate) fn label(name: &str) -> &str {
    name.trim_end_matches(" listener")
}

/// A setting that holds an address.
#[derive(Clone, Copy)]
pub(crate) struct Setting {
    pub(crate) key: &'static str,
    of: fn(&NodeSettings) -> &str,
}

/// Which nodes have a port.
#[derive(Clone, Copy)]
pub(crate) enum Opens {
    Always,
    UnlessEmpty,
    OnGateways,
}

/// What the other side has to show.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    /// A node's certificate.
    Certificate,
    /// A token with a role, in each request.
    Token,
    /// A user's login, once for a connection.
    Login,
}

/// What a port lets in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Speaks {
    /// gRPC between nodes, so HTTP/2 only.
    Grpc,
    /// gRPC of callers outside.
    Calls,
    /// GET over HTTP/1.1 too.
    GrpcAndGet,
    /// pomelo's packets, over WebSocket or TCP. `millet-edge` serves them.
    Pomelo,
}

impl Speaks {
    /// What TLS offers (ALPN).
    pub(crate) fn alpn(self) -> &'static [&'static str] {
        match self {
            Self::Grpc | Self::Calls => &["h2"],
            Self::GrpcAndGet => &["h2", "http/1.1"],
            Self::Pomelo => &["http/1.1"],
        }
    }
}

/// How many connections a port takes at once.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Connections {
    /// Nodes know each other.
    Any,
    /// A part of the files that the process may open. The node's log must always find one, or a metadata member ends.
    EighthsOfFiles(usize),
    /// One more closes the one that has been idle longest: a probe that finds no room would have the node restarted.
    ClosingIdlest(usize),
}

impl Connections {
    /// The number for this process.
    pub(crate) fn most(self) -> usize {
        match self {
            Self::Any => usize::MAX,
            Self::EighthsOfFiles(eighths) => (os::file_limit().saturating_mul(eighths) / 8).max(1),
            Self::ClosingIdlest(most) => most,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(door: Door) -> String {
        let row = door.row();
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
            Speaks::Grpc => "gRPC, lanes",
            Speaks::Calls => "gRPC",
            Speaks::GrpcAndGet => "gRPC, GET",
            Speaks::Pomelo => "pomelo over WebSocket or TCP",
        };
        let connections = match row.connections {
            Connections::Any => "any number".to_owned(),
            Connections::EighthsOfFiles(eighths) => format!("{eighths}/8 of the file limit"),
            Connections::ClosingIdlest(most) => most.to_string(),
        };
        let (port, key, alpn) = (label(row.name), row.listen.key, row.speaks.alpn().join(", "));
        format!("| `{port}` | `{key}` | {opens} | {trust} | {speaks} | {alpn} | {connections} |\n")
    }

    #[test]
    fn the_pages_table_of_ports_is_this_one() {
        let table = format!("---|\n{}\n", Door::ALL.map(line).concat());
        assert!(include_str!("../../docs/config.md").contains(&table), "docs/config.md lacks:\n{table}");
        assert!(Door::ALL.iter().enumerate().all(|(n, door)| *door as usize == n));
    }
}
