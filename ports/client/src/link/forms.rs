//! Capability negotiation: the handshake agrees on binary bodies, compression, datagrams and pomelo's route dictionary.

use std::borrow::Cow;

use bytes::Bytes;
use millet_core::ErrorKind;
use serde_json::Value;

use super::{Link, Now};
use crate::{
    routes::Route,
    wire::{Data, Id, block},
};

/// What a client with our extension has offered.
#[derive(Clone, Copy, Default)]
pub(super) struct Capabilities {
    pub(super) takes_binary: bool,
    pub(super) takes_lz4: bool,
    pub(super) takes_datagrams: bool,
}

impl Capabilities {
    pub(super) fn offered(offers: &Value) -> Self {
        Self {
            takes_binary: offers["binary"] == true,
            takes_lz4: offers["lz4"] == true,
            takes_datagrams: offers["datagrams"] == true,
        }
    }
}

/// A call's arguments as the client has sent them.
#[derive(Clone, Copy)]
pub(super) enum SentArguments<'a> {
    Json(&'a str),
    Binary(&'a [u8]),
}

impl<'a> SentArguments<'a> {
    /// Both forms pass the same checks and middleware, and the grain gets only what those have seen.
    pub(super) fn to_json(self, route: &Route, is_screened: bool) -> Result<Cow<'a, str>, ErrorKind> {
        match self {
            Self::Json(json) if is_screened => Ok(route.codec.respell(json)?.map_or(json.into(), Cow::from)),
            Self::Json(json) => Ok(json.into()),
            Self::Binary(bytes) => route.codec.binary_to_json(bytes).map(Cow::from),
        }
    }

    pub(super) fn bytes(self) -> &'a [u8] {
        match self {
            Self::Json(json) => json.as_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }
}

/// A method's result as the client will get it.
pub(super) enum ResultBody {
    Json(String),
    Binary(Bytes),
}

impl Link {
    /// Adds the agreed forms to `sys` of the handshake's answer.
    pub(super) fn add_capabilities(&mut self, sys: &mut Value, now: Now) {
        for (name, is_agreed) in
            [("binary", self.capabilities.takes_binary), ("lz4", self.capabilities.takes_lz4)]
        {
            if is_agreed {
                sys["millet"][name] = true.into();
            }
        }
        self.agree_on_datagrams(sys);
        self.dictionary = self.policy.rules().dictionary.clone().filter(|it| {
            !self.has_extension
                && (self.session.is_some()
                    || self.policy.may_send_dictionary(self.address, it.sys_bytes, now.boot))
        });
        for (name, value) in self.dictionary.iter().filter_map(|it| it.sys.as_object()).flatten() {
            sys[name] = value.clone();
        }
    }

    pub(super) fn result_bytes(&self, result: &ResultBody) -> usize {
        match result {
            ResultBody::Json(json) => self.readable(json).len(),
            ResultBody::Binary(bytes) => bytes.len(),
        }
    }

    pub(super) fn put_result(&mut self, id: Option<Id>, result: &ResultBody) {
        let (Some(id), start) = (id, self.out.len()) else { return };
        match result {
            ResultBody::Json(json) => self.answer(Some(id), json),
            ResultBody::Binary(bytes) => Data::Response(id).put_binary(&mut self.out, bytes),
        }
        if self.capabilities.takes_lz4
            && let Some(packet) = block::compress(&self.out[start..])
        {
            self.out.truncate(start);
            self.out.extend_from_slice(&packet);
        }
    }
}
