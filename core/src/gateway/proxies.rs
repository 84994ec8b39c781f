//! The proxies that may name a client (`node.client_proxies`). Pure.

use std::net::{IpAddr, SocketAddr};

/// The networks of trusted proxies.
#[derive(Clone, Debug, Default)]
pub struct Proxies(Vec<Network>);

/// The first `bits` of an IPv6 address. IPv4 is kept in its mapped form.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    #[doc(hidden)]
    pub address: u128,
    #[doc(hidden)]
    pub bits: u32,
}

impl Proxies {
    /// From addresses and networks, such as `10.0.0.7` and `10.0.0.0/8`.
    ///
    /// # Errors
    /// The first entry that is neither.
    pub fn parse(entries: &[String]) -> Result<Self, &str> {
        entries
            .iter()
            .map(|entry| Network::parse(entry).ok_or(entry.as_str()))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Whether a connection from this address comes from a trusted proxy.
    pub fn trusts(&self, address: IpAddr) -> bool {
        let differs = |network: &Network| (network.address ^ mapped(address)).checked_shr(128 - network.bits);
        self.0.iter().any(|network| differs(network).unwrap_or_default() == 0)
    }

    /// The client of a connection from `peer`. Each proxy appends the address that it sees, and the client may have
    /// written anything before that. So the last entry counts that is no trusted proxy.
    #[doc(hidden)]
    pub fn client(&self, peer: IpAddr, forwarded_for: &str) -> IpAddr {
        let mut entries = forwarded_for.rsplit(',').map(str::trim);
        let mut client = peer;
        while self.trusts(client)
            && let Some(entry) = entries.next()
            && let Ok(next) =
                entry.parse().or_else(|_| entry.parse().map(|with_port: SocketAddr| with_port.ip()))
        {
            client = next;
        }
        client
    }
}

impl Network {
    #[doc(hidden)]
    pub fn parse(text: &str) -> Option<Self> {
        let (address, bits) =
            text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr = address.parse().ok()?;
        let all = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(all), |bits| bits.parse().ok()).filter(|bits| *bits <= all)?;
        Some(Self { address: mapped(address), bits: 128 - all + bits })
    }
}

/// An address as IPv6.
#[inline]
pub fn mapped(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(v4) => v4.to_ipv6_mapped().to_bits(),
        IpAddr::V6(v6) => v6.to_bits(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trusted_proxies_name_a_client() {
        let proxies = Proxies::parse(&["10.0.0.0/8", "fd00::/8", "192.0.2.1"].map(String::from)).unwrap();
        for (peer, header, client) in [
            ("10.1.2.3", "198.51.100.7", "198.51.100.7"),
            ("::ffff:10.1.2.3", "203.0.113.9, 198.51.100.7:4711, 192.0.2.1", "198.51.100.7"),
            ("fd12::1", "[2001:db8::7]:80", "2001:db8::7"),
            ("10.1.2.3", "198.51.100.7, unknown", "10.1.2.3"),
            ("10.1.2.3", "", "10.1.2.3"),
            ("192.0.2.2", "198.51.100.7", "192.0.2.2"),
            ("11.0.0.1", "10.0.0.1", "11.0.0.1"),
        ] {
            assert_eq!(proxies.client(peer.parse().unwrap(), header).to_string(), client, "{peer} {header}");
        }
        assert!(Proxies::parse(&["::/0".into()]).unwrap().trusts([1, 2, 3, 4].into()));
        for wrong in ["10.0.0.0/33", "proxy.example", "10.0.0.1:80", ""] {
            assert_eq!(Proxies::parse(&[wrong.into()]).err(), Some(wrong));
        }
    }
}
