//! Bans, and the list of banned addresses as a gateway keeps it. Pure.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr},
};

use millet_core::Epoch;
use serde::{Deserialize, Serialize};

use crate::{
    Farewell, Reason,
    proxy::{Network, mapped},
};

/// Keeps a user or an address out for a time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ban {
    /// When it ends, in milliseconds since 1970.
    pub until_ms: u64,
    /// What the client is told.
    pub reason: String,
}

impl Ban {
    /// A ban until this time, or until the end of the year 9999, which every client can still show as a date.
    pub fn new(until_ms: u64, reason: String) -> Self {
        Self { until_ms: until_ms.min(253_402_300_799_000), reason }
    }

    /// Whether it is in force.
    pub fn holds_at(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms
    }
}

/// Why a login does not count. It extends the encoding of [`Farewell`], so an older gateway reads a ban as a kick.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Refusal {
    pub(crate) reason: Reason,
    pub(crate) text: Option<String>,
    #[serde(default)]
    pub(crate) banned_until_ms: Option<u64>,
}

impl From<Farewell> for Refusal {
    fn from(Farewell { reason, text }: Farewell) -> Self {
        Self { reason, text, banned_until_ms: None }
    }
}

impl From<&Ban> for Refusal {
    fn from(ban: &Ban) -> Self {
        Self { reason: Reason::Kicked, text: Some(ban.reason.clone()), banned_until_ms: Some(ban.until_ms) }
    }
}

/// A gateway asks the grain `millet.Bans` for its list, unless that has this version.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ReadBans {
    /// The version that the gateway has.
    pub known: Option<(Epoch, u64)>,
}

/// All bans of addresses.
#[derive(Debug, Serialize, Deserialize)]
pub struct BanList {
    /// The activation of `millet.Bans`, and how many changes it has made.
    pub version: (Epoch, u64),
    /// By [`network_name`].
    pub bans: Vec<(String, Ban)>,
}

/// The one spelling of an address or a network, such as `192.0.2.0/24`. An IPv6 address without a length means its /64,
/// since one household has all of that. `None` for other text.
pub fn network_name(text: &str) -> Option<String> {
    let Network { address, bits } = Network::parse(text)?;
    let is_household = !text.contains('/') && Ipv6Addr::from_bits(address).to_ipv4_mapped().is_none();
    let bits = if is_household { 64 } else { bits };
    Some(match Ipv6Addr::from_bits(prefix(address, bits)).to_canonical() {
        IpAddr::V4(v4) => format!("{v4}/{}", bits - 96),
        IpAddr::V6(v6) => format!("{v6}/{bits}"),
    })
}

/// Bans by the family (true for IPv4) and length of their network, then by its address.
#[derive(Default)]
pub(crate) struct BannedNetworks(BTreeMap<(bool, u32), BTreeMap<u128, Ban>>);

impl BannedNetworks {
    pub(crate) fn new(bans: Vec<(String, Ban)>) -> Self {
        let mut networks = Self::default();
        for (name, ban) in bans {
            if let Some(Network { address, bits }) = Network::parse(&name) {
                networks.0.entry((!name.contains(':'), bits)).or_default().insert(address, ban);
            }
        }
        networks
    }

    /// Of the bans in force for an address, the one that ends last.
    pub(crate) fn find(&self, address: IpAddr, now_ms: u64) -> Option<&Ban> {
        let family = self.0.iter().filter(|((is_v4, _), _)| *is_v4 == address.to_canonical().is_ipv4());
        let bans = family.filter_map(|((_, bits), bans)| bans.get(&prefix(mapped(address), *bits)));
        bans.max_by_key(|ban| ban.until_ms).filter(|ban| ban.holds_at(now_ms))
    }
}

fn prefix(address: u128, bits: u32) -> u128 {
    address & u128::MAX.checked_shl(128 - bits).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_the_longest_ban_of_its_networks() {
        let bans = [("192.0.2.9/24", 10), ("::ffff:192.0.2.7", 20), ("2001:db8::1", 30), ("::1", 40)];
        let bans = bans.map(|(text, until)| (network_name(text).unwrap(), Ban::new(until, String::new())));
        assert_eq!(
            bans.clone().map(|(name, _)| name),
            ["192.0.2.0/24", "192.0.2.7/32", "2001:db8::/64", "::/64"]
        );
        let networks = BannedNetworks::new(bans.into());
        for (address, now_ms, until_ms) in [
            ("192.0.2.7", 9, Some(20)),
            ("::ffff:192.0.2.8", 9, Some(10)),
            ("192.0.2.8", 10, None),
            ("198.51.100.7", 0, None),
            ("2001:db8::2", 0, Some(30)),
            ("2001:db8:0:1::1", 0, None),
        ] {
            assert_eq!(networks.find(address.parse().unwrap(), now_ms).map(|ban| ban.until_ms), until_ms);
        }
    }

    #[test]
    fn older_nodes_read_a_ban_as_a_kick_and_their_refusals_are_read() {
        let kick = Farewell { reason: Reason::Kicked, text: Some("spam".into()) };
        let ban = rmp_serde::to_vec_named(&Refusal::from(&Ban::new(7, "spam".into()))).unwrap();
        assert_eq!(rmp_serde::from_slice::<Farewell>(&ban).unwrap(), kick);
        let old = rmp_serde::to_vec_named(&kick).unwrap();
        assert_eq!(rmp_serde::from_slice::<Refusal>(&old).unwrap(), kick.into());
    }
}
