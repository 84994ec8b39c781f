//! Reads a client's data packet, and hands it to one of the gateway's own routes or to the calls.

use super::{Link, Logout, Now, carrier, forms::SentArguments};
use crate::{
    Reason,
    wire::{self, Data},
};

impl Link {
    pub(super) fn data(&mut self, packet: &[u8], now: Now) -> Result<(), Reason> {
        let (chosen, packet) =
            if self.has_extension { wire::take_request_id(packet)? } else { (None, packet) };
        let binary = Data::read_binary(packet).filter(|_| self.capabilities.takes_binary);
        let (is_binary, dictionary) = (binary.is_some(), self.dictionary.clone());
        let read =
            || dictionary.as_ref().map_or_else(|| Data::read(packet), |it| wire::read_coded(it, packet));
        let (id, route, body) = match binary.unwrap_or_else(read)? {
            (Data::Request(id, route), body) => (Some(id), route, body),
            (Data::Notify(route), body) => (None, route, body),
            (Data::Response(_) | Data::Failure(_) | Data::Push(_), _) => return Err(Reason::BadPacket),
        };
        let route = wire::read_text(route).ok_or(Reason::BadPacket)?;
        match (&*route, wire::read_text(body)) {
            (route, _) if is_binary && self.channel_limit().is_none() => {
                self.request(id, chosen, route, SentArguments::Binary(body), now)
            }
            (_, None) => self.refuse(id, Reason::BadPacket),
            (carrier::OPEN, Some(body)) if self.has_extension => self.open_channels(id, &body, now),
            _ if self.channel_limit().is_some() => self.refuse(id, Reason::UnknownRoute),
            ("millet.login", Some(body)) => self.login_by_request(id, &body, now),
            ("millet.renew", Some(body)) => self.renew(id, &body, now),
            ("millet.watch", Some(body)) if self.has_extension => self.watch(id, &body, true),
            ("millet.unwatch", Some(body)) if self.has_extension => self.watch(id, &body, false),
            ("millet.logout", Some(_)) => {
                self.logout = Some(Logout(id));
                // The calls before it are still made.
                self.input_ended(Reason::Closed, now);
            }
            (route, Some(body)) => self.request(id, chosen, route, SentArguments::Json(&body), now),
        }
        Ok(())
    }
}
