//! The fields that most connections do not need: device class, session values, ban, channels and datagrams.
//!
//! They share one box, which keeps the other connections small.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{Link, Now, carrier::Carrier, datagrams::DatagramState};
use crate::{Farewell, Reason, bans::Refusal, login::Values, protocol::context};

#[derive(Default)]
pub(super) struct Extras {
    /// The class that the login names, and after its answer the session's.
    device: Option<Arc<str>>,
    values: Values,
    banned_until_ms: Option<u64>,
    pub(super) carrier: Option<Carrier>,
    pub(super) datagrams: Option<Box<DatagramState>>,
}

impl Link {
    pub(crate) fn device(&self) -> Option<&Arc<str>> {
        self.extras.as_ref()?.device.as_ref()
    }

    /// Ends the connection if its address is banned, and tells whether it is.
    pub(crate) fn close_if_banned(&mut self, now: Now) -> bool {
        let refusal = self.policy.bans.read().find(self.address, now.wall_ms).map(Refusal::from);
        // The handshake's refusal will tell it.
        let refusal = refusal.filter(|_| self.handshake != super::Handshake::Expected);
        refusal.map(|refusal| self.close_for(refusal)).is_some()
    }

    pub(super) fn close_for(&mut self, Refusal { reason, text, banned_until_ms }: Refusal) {
        let farewell = self.with_ban(Farewell { reason, text }, banned_until_ms);
        self.close(farewell);
    }

    /// Between nodes, a ban is a kick with a time.
    pub(super) fn with_ban(&mut self, farewell: Farewell, until_ms: Option<u64>) -> Farewell {
        if until_ms.is_none() || self.admission.is_closing() {
            return farewell;
        }
        self.extras.get_or_insert_default().banned_until_ms = until_ms;
        Farewell { reason: Reason::Banned, ..farewell }
    }

    /// Adds the time to an error or a farewell that tells of a ban.
    pub(super) fn tell_ban(&self, mut body: Value) -> Value {
        let until_ms = self.extras.as_ref().and_then(|extras| extras.banned_until_ms);
        if until_ms.is_some() && body["error"] == Reason::Banned.name() {
            body["details"] = json!({ "until_ms": until_ms });
        }
        body
    }

    pub(super) fn set_device(&mut self, device: Option<Arc<str>>) {
        if device.as_ref() != self.device() {
            self.extras.get_or_insert_default().device = device;
        }
    }

    /// Keeps the newest version, because orders may come late or twice.
    pub(super) fn set_values(&mut self, values: Values) {
        let known = &mut self.extras.get_or_insert_default().values;
        if values.version > known.version {
            *known = values;
        }
    }

    /// Further entries of a call's context (E29).
    pub(super) fn extra_context(&self, is_open: bool) -> [(&'static str, Option<String>); 3] {
        let extras = self.session.and(self.extras.as_ref());
        let values = extras.map(|extras| extras.values.text()).filter(|text| !text.is_empty());
        let has_address = is_open || self.policy.routes.has_address_bans;
        let address = has_address.then(|| self.address.to_canonical().to_string());
        [
            (context::DEVICE, extras.and_then(|extras| extras.device.as_deref()).map(str::to_owned)),
            (context::VALUES, values.map(str::to_owned)),
            (context::ADDRESS, address),
        ]
    }
}
