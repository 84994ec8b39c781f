//! A node's current IP address, as opposed to its advertised name.

use std::net::{IpAddr, SocketAddr};

use super::{Config, ConfigError, refuse};

impl Config {
    /// The node's current address, given the one that `node.peer_listen` bound. `None`: only the name is known.
    ///
    /// # Errors
    /// `node.peer_address` is not an IP address that can be dialled.
    #[doc(hidden)]
    pub fn reached_at(&self, bound: Option<SocketAddr>) -> Result<Option<SocketAddr>, ConfigError> {
        let (text, own) = (self.node.peer_address.trim(), bound.filter(|addr| !addr.ip().is_unspecified()));
        if text.is_empty() {
            return Ok(own);
        }
        let port = bound.map(|addr| addr.port());
        let ip = text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
        // Port 1 is a placeholder until the listener is bound.
        let addr = ip.map(|ip| SocketAddr::new(ip, port.unwrap_or(1))).ok().or_else(|| text.parse().ok());
        match addr {
            Some(addr) if !addr.ip().is_unspecified() && addr.port() != 0 => Ok(Some(addr)),
            _ => refuse(format!(
                "node.peer_address is {text:?}; it is an IP address that others can dial, with or without a port: \
                 10.0.0.7, 10.0.0.7:7400 or [fd00::7]:7400. Names belong into node.peer_advertise"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reached(text: &str, bound: &str) -> Result<Option<String>, String> {
        let mut config = Config::default();
        config.node.peer_address = text.into();
        let at = config.reached_at(Some(bound.parse().expect("an address")));
        at.map(|at| at.map(|at| at.to_string())).map_err(|e| e.to_string())
    }

    #[test]
    fn a_pods_address_needs_no_port_and_what_was_bound_counts_where_nothing_is_said() {
        let all = "0.0.0.0:7400";
        for (text, bound, at) in [
            ("10.0.0.7", all, Some("10.0.0.7:7400")),
            ("fd00::7", "[::]:7400", Some("[fd00::7]:7400")),
            ("[fd00::7]", all, Some("[fd00::7]:7400")),
            ("10.0.0.7:17400", all, Some("10.0.0.7:17400")),
            ("", "127.0.0.3:7400", Some("127.0.0.3:7400")),
            ("", all, None),
        ] {
            assert_eq!(reached(text, bound), Ok(at.map(str::to_owned)), "{text} {bound}");
        }
        for text in ["game-0.game", "0.0.0.0", "10.0.0.7:0", "10.0.0.7:x"] {
            let said = reached(text, all).expect_err("nobody can dial it");
            assert!(said.contains(text) && said.contains("node.peer_advertise"), "{said}");
        }
    }
}
