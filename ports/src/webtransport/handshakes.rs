//! Bounds the connections that the gateway's own limits do not see yet: those before the client's stream.

use std::{
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
};

use millet_edge::Reason;
use parking_lot::Mutex;

/// Handshakes at a time: `full`.
pub(crate) const MOST: usize = 1024;
/// Of one address: `address_limit`.
const MOST_OF_ADDRESS: usize = 128;
/// With so many under way, a client first proves its address (RFC 9000, section 8.1.2). So forged addresses reach
/// neither limit.
const MOST_UNPROVEN: usize = 64;

/// The address of each handshake that is under way.
#[derive(Clone, Default)]
pub(crate) struct Handshakes(Arc<Mutex<Vec<IpAddr>>>);

/// Counts one handshake until it is dropped.
pub(crate) struct Permit(Handshakes, IpAddr);

impl Handshakes {
    pub(crate) fn need_proof(&self) -> bool {
        self.0.lock().len() >= MOST_UNPROVEN
    }

    pub(crate) fn begin(&self, from: IpAddr) -> Result<Permit, Reason> {
        let network = match from.to_canonical() {
            // One household has a whole /64.
            IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64))),
            v4 @ IpAddr::V4(_) => v4,
        };
        let mut all = self.0.lock();
        if all.len() >= MOST {
            return Err(Reason::Full);
        }
        if all.iter().filter(|other| **other == network).count() >= MOST_OF_ADDRESS {
            return Err(Reason::AddressLimit);
        }
        all.push(network);
        Ok(Permit(self.clone(), network))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut all = self.0.0.lock();
        if let Some(at) = all.iter().position(|other| *other == self.1) {
            all.swap_remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handshakes_are_bounded_for_a_network_and_in_sum() {
        let all = Handshakes::default();
        let begin = |network: u16, host: u16| {
            all.begin(Ipv6Addr::new(0x2001, 0xdb8, 0, network, 0, 0, 0, host).into())
        };
        let mut held: Vec<_> = (0..2000).filter_map(|host| begin(0, host).ok()).collect();
        assert_eq!((held.len(), begin(0, 1).err()), (MOST_OF_ADDRESS, Some(Reason::AddressLimit)));
        held.extend((1..2000).filter_map(|network| begin(network, 1).ok()));
        assert_eq!((held.len(), begin(1, 1).err(), all.need_proof()), (MOST, Some(Reason::Full), true));
        held.clear();
        assert!(!all.need_proof());
    }
}
