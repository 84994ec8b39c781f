//! A game server's connection, which carries channels instead of a session (docs/clients/game-servers.md).
//!
//! Each channel has the bytes of an ordinary connection. `listen::channels` serves them.

use serde_json::{Value, json};

use super::{Link, Now, policy::Rate};
use crate::{
    Reason, limits,
    wire::{self, Id, Kind},
};

/// What precedes a channel's number and bytes: a notify or a push with the route `millet.channel`.
const FROM_CLIENT: &[u8] = b"\x02\x0emillet.channel";
const TO_CLIENT: &[u8] = b"\x06\x0emillet.channel";
/// The route that makes a connection a carrier, and renews its token.
pub(super) const OPEN: &str = "millet.channels";

#[derive(Default)]
pub(super) struct Carrier {
    /// How many channels it may have at a time.
    limit: usize,
    /// The parts that one read has brought, by channel.
    parts: Vec<(u32, Vec<u8>)>,
    /// Its input is over, and some channels have yet to finish theirs.
    is_draining: bool,
    /// Bad renewals. The connection's own rate would not bound them: each part resets it.
    guesses: Rate,
}

impl Link {
    /// How many channels it may have. `None` if it is no carrier, or has ended.
    pub(crate) fn channel_limit(&self) -> Option<usize> {
        let limit = self.extras.as_ref()?.carrier.as_ref()?.limit;
        (!self.admission.is_closing()).then_some(limit)
    }

    /// What has come for the channels. An empty part closes its channel.
    pub(crate) fn take_parts(&mut self) -> Vec<(u32, Vec<u8>)> {
        self.carrier().map(|carrier| std::mem::take(&mut carrier.parts)).unwrap_or_default()
    }

    /// After an orderly end of the input, the carrier stays while `drain` returns true, up to a call's deadline.
    pub(crate) fn drain_channels(&mut self, drain: impl FnOnce() -> bool) {
        if self.is_input_over
            && let Some(carrier) = self.carrier()
        {
            carrier.is_draining = drain();
        }
    }

    pub(super) fn is_draining(&self) -> bool {
        self.extras.as_ref().and_then(|extras| extras.carrier.as_ref()).is_some_and(|it| it.is_draining)
    }

    /// Whether the next write has room for another part.
    pub(crate) fn takes_parts(&self) -> bool {
        self.out.len() < limits::WRITE_BYTES
    }

    /// Adds a channel's bytes to the next write, which needs a valid node session (E6).
    pub(crate) fn put_part(&mut self, channel: u32, bytes: &[u8]) {
        wire::put_packet(&mut self.out, Kind::Data, &[TO_CLIENT, &channel.to_be_bytes(), bytes]);
    }

    /// True if this data packet was a part for a channel.
    pub(super) fn take_part(&mut self, packet: &[u8]) -> bool {
        let Some(carrier) = self.carrier() else { return false };
        let Some((channel, bytes)) = packet.strip_prefix(FROM_CLIENT).and_then(<[u8]>::split_first_chunk)
        else {
            return false;
        };
        carrier.parts.push((u32::from_be_bytes(*channel), bytes.to_vec()));
        // Each channel has a rate of its own.
        self.rate = Default::default();
        true
    }

    pub(super) fn open_channels(&mut self, id: Option<Id>, body: &str, now: Now) {
        if self.user.is_some() || self.calls.may_start_turns() || self.calls.has_waiting() {
            return self.refuse(id, Reason::NoChannels);
        }
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let token = body["token"].as_str().unwrap_or_default();
        // Its players' failures count against its address, and must not keep it from renewing.
        let allowed = match self.carrier().map(|carrier| carrier.guesses.free_at()) {
            Some(free_at) if free_at > now.boot => Err(Reason::Flood),
            Some(_) => Ok(()),
            None => self.policy.may_authenticate(self.address, now.boot),
        };
        match allowed.and_then(|()| self.policy.claims(token)) {
            Ok((_, claims)) if claims.channels == 0 => self.close(Reason::NoChannels.into()),
            Ok((token, claims)) => {
                let limit = claims.channels.min(limits::CHANNELS);
                self.extras.get_or_insert_default().carrier.get_or_insert_default().limit = limit;
                self.release_address_quota();
                let left_ms = self.expire_at(Some(token.expires_ms), now);
                self.answer(id, &json!({ "channels": limit, "expires_in_ms": left_ms }).to_string());
            }
            Err(reason) => {
                if matches!(reason, Reason::BadToken | Reason::Busy) {
                    self.policy.failed(self.address, now.boot);
                    if let Some(carrier) = self.carrier() {
                        carrier.guesses.take(limits::BAD_RENEWAL, now.boot);
                    }
                }
                self.refuse(id, reason);
            }
        }
    }

    fn carrier(&mut self) -> Option<&mut Carrier> {
        self.extras.as_mut()?.carrier.as_mut()
    }
}
