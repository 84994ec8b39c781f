//! Newest values in datagrams, in both directions (docs/clients/webtransport.md).
//!
//! A datagram only brings sooner what the reliable stream brings too, or replaces. So each may be lost or dropped.

use std::{collections::BTreeMap, ops::Range};

use serde_json::Value;

use super::{Link, Now};
use crate::{
    Reason,
    stream::{Excerpt, Tail},
};

/// The flag of a notify of which only the newest counts.
const NEWEST: u8 = 0x42;

/// Only a connection whose transport has datagrams has it.
#[derive(Default)]
pub(super) struct DatagramState {
    /// The data packets that the reliable stream has brought, without newest notifies.
    packets: u32,
    /// The number of each slot's last notify.
    newest: BTreeMap<u8, u32>,
    unsent: Vec<Vec<u8>>,
}

struct NewestNotify<'a> {
    slot: u8,
    number: u32,
    /// The other data packets that the client has sent before it.
    after: u32,
    notify: &'a [u8],
}

impl<'a> NewestNotify<'a> {
    fn read(packet: &'a [u8]) -> Option<Self> {
        let (&slot, rest) = packet.strip_prefix(&[NEWEST])?.split_first()?;
        let (number, rest) = rest.split_first_chunk::<4>()?;
        let (after, notify) = rest.split_first_chunk::<4>()?;
        let (number, after) = (u32::from_be_bytes(*number), u32::from_be_bytes(*after));
        matches!(notify, [0x02 | 0x82, ..]).then_some(Self { slot, number, after, notify })
    }
}

impl Link {
    /// The transport has datagrams. The handshake decides whether they are used.
    pub(crate) fn allow_datagrams(&mut self) {
        self.extras.get_or_insert_default().datagrams = Some(Box::default());
    }

    /// Takes a datagram of the client. One that would overtake a call is dropped (E7).
    pub(crate) fn datagram(&mut self, datagram: &[u8], now: Now) {
        self.last_seen = now.boot;
        self.rate.take(self.policy.packet_cost(), now.boot);
        self.charge(datagram.len(), now);
        let is_open =
            self.handshake == super::Handshake::Done && self.session.is_some() && self.pending.is_none();
        let Some(packets) = self.datagram_state().filter(|_| is_open).map(|state| state.packets) else {
            return;
        };
        let taken = match NewestNotify::read(datagram) {
            Some(newest) if newest.after == packets => self.newest_notify(&newest, now),
            Some(_) => Ok(()),
            None => Err(Reason::BadPacket),
        };
        if let Err(reason) = taken {
            self.close(reason.into());
        }
    }

    /// The datagrams that go with the write under way. They need a valid node session too (E6).
    pub(crate) fn take_datagrams(&mut self) -> Vec<Vec<u8>> {
        self.datagram_state().map(|state| std::mem::take(&mut state.unsent)).unwrap_or_default()
    }

    /// Answers the handshake's offer.
    pub(super) fn agree_on_datagrams(&mut self, sys: &mut Value) {
        self.capabilities.takes_datagrams &= self.datagram_state().is_some();
        if self.capabilities.takes_datagrams {
            sys["millet"]["datagrams"] = true.into();
        }
    }

    /// Takes a data packet of the reliable stream.
    pub(super) fn reliable_data(&mut self, packet: &[u8], now: Now) -> Result<(), Reason> {
        if let Some(state) = self.datagram_state() {
            match NewestNotify::read(packet) {
                Some(newest) => return self.newest_notify(&newest, now),
                None => state.packets = state.packets.wrapping_add(1),
            }
        }
        self.data(packet, now)
    }

    /// Copies the newest values among these messages, which the next write has, into datagrams.
    pub(super) fn put_datagrams(&mut self, index: usize, copy: &Tail, sent: Range<u64>, now: Now) {
        let subscription = &self.streams.list[index];
        let state = self.extras.as_mut().and_then(|extras| extras.datagrams.as_mut());
        if let (Some(state), Some(user), Some(earliest), None) =
            (state, self.user.as_deref(), subscription.replay_until, subscription.until())
        {
            let (name, takes_binary) = (subscription.name.for_client(), self.capabilities.takes_binary);
            let (rooms_version, chain) = (self.streams.version, &self.policy.routes.push_middleware);
            let is_screened = &|event: &str| chain.covers(event);
            Excerpt { copy, name, user, takes_binary, rooms_version, earliest, sent, is_screened }
                .cut(&mut state.unsent, now.boot);
        }
    }

    fn newest_notify(&mut self, newest: &NewestNotify<'_>, now: Now) -> Result<(), Reason> {
        let last = self.datagram_state().ok_or(Reason::BadPacket)?.newest.entry(newest.slot).or_default();
        if newest.number <= *last {
            return Ok(());
        }
        *last = newest.number;
        self.data(newest.notify, now)
    }

    fn datagram_state(&mut self) -> Option<&mut DatagramState> {
        if self.capabilities.takes_datagrams { self.extras.as_mut()?.datagrams.as_deref_mut() } else { None }
    }
}
