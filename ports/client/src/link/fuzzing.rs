//! Gives a connection any bytes, for `proof/fuzz`. Every token is valid, every login is admitted, and every call
//! returns its arguments, so the decoders behind a login are reached too.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet_core::{
    AppError, BootTime, ClientMark, ErrorKind, KeyKind, MethodId, MethodInfo, ServiceInfo, SessionId,
};
use serde_json::{Value, json};

use super::{ExtraClaims, Link, Now, Policy, Settings, Token, Tokens};
use crate::{
    Reason,
    connection_id::ConnectionId,
    protocol::{Admit, Order, Ordered},
    proxy::Proxies,
    routes::{Codec, Routes},
    stream::{Blocks, Position, Tail},
    wire::Framing,
};

const ECHO: ServiceInfo = ServiceInfo {
    name: "fuzz.Echo",
    keys: KeyKind::Text,
    methods: &[MethodInfo { name: "any", id: MethodId::of("any"), shared: false, idempotent: true }],
    descriptors: None,
    arguments: &[],
    outside: &[],
};

/// The packets with which a gateway answers these reads from a socket.
pub fn answers<'a>(reads: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut now = Now { boot: BootTime(0), wall_ms: 0, is_valid: true };
    let id = ConnectionId { gateway: SessionId(1), number: 1 };
    let mut link = Link::new(policy(), id, [127, 0, 0, 1].into(), 0, None, now.boot);
    let (mut framing, mut out) = (Framing::default(), Vec::new());
    for bytes in reads {
        framing.receive(bytes, &[]);
        if framing.is_open() {
            link.opened(framing.take_upgrade(), now);
        }
        while link.takes_input(now) {
            match framing.packet() {
                Ok(Some((kind, body))) => link.packet(kind, &body, now),
                Ok(None) => break,
                Err(reason) => link.input_ended(reason, now),
            }
            serve(&mut link, now);
            out.extend(link.output(now).0);
            now.boot = now.boot.after(Duration::from_millis(10));
        }
    }
    out
}

/// Does the part of the grains.
fn serve(link: &mut Link, now: Now) {
    let since = Position::default();
    if link.take_login().is_some() {
        let admit = Admit { session: 1, since, inherited: 0, rooms: Default::default(), revoked_ms: None };
        link.order(Ordered::new(link.id, Order::Admit(admit)), now);
    }
    let streams = link.changed_streams().map_or(0, |streams| streams.len());
    for index in 0..streams {
        link.pull(index, &Tail::new(since), &mut Blocks::default(), now);
    }
    link.answer_login(now);
    while let Some(call) = link.next_call(now) {
        link.answered(call.number, Ok(call.args), now);
    }
    link.tick(now);
}

fn policy() -> Arc<Policy> {
    let mut routes = Routes::default();
    for method in [("own", ClientMark::Own), ("any", ClientMark::Any), ("open", ClientMark::Open)] {
        routes.add(&ECHO, method, Box::new(Echo)).expect("a valid name");
    }
    let settings = Settings {
        origins: Vec::new(),
        heartbeat: Duration::from_secs(10),
        connections: 1,
        packets_per_second: 1000,
        pending_per_address: 1000,
        failures_per_second: 1000,
    };
    let proxies = Proxies::parse(&["127.0.0.1".into()]).expect("an address");
    let policy = Policy::new(settings, proxies, routes, Some(Arc::new(Echo)));
    let rules = json!({ "min_version": "1", "dictionary": ["fuzz.Echo.own"] });
    policy.set_rules(serde_json::from_value(rules).expect("valid rules"));
    Arc::new(policy)
}

struct Echo;

impl Codec for Echo {
    fn arguments(&self, json: &str) -> Result<Bytes, ErrorKind> {
        Ok(json.to_owned().into())
    }

    fn binary_to_json(&self, arguments: &[u8]) -> Result<String, ErrorKind> {
        self.result(arguments)
    }

    fn result(&self, result: &[u8]) -> Result<String, ErrorKind> {
        Ok(String::from_utf8_lossy(result).into())
    }

    fn error(&self, _: &AppError) -> Value {
        Value::Null
    }
}

impl Tokens for Echo {
    fn check(&self, token: &str) -> Result<Token, Reason> {
        Ok(Token { user: token.into(), issued_ms: 0, expires_ms: 3_600_000 })
    }

    fn check_with_claims(&self, token: &str) -> Result<(Token, ExtraClaims), Reason> {
        Ok((self.check(token)?, ExtraClaims { device: None, channels: 2 }))
    }
}

#[cfg(test)]
mod tests {
    use crate::wire::{Data, Kind, put_packet};

    #[test]
    fn the_fuzzer_gets_past_the_login() {
        let mut sent = Vec::new();
        put_packet(&mut sent, Kind::Handshake, &[br#"{"user":{"version":"1","token":"ada"}}"#]);
        put_packet(&mut sent, Kind::Ack, &[]);
        Data::Request(1.into(), b"fuzz.Echo.own").put(&mut sent, r#"{"n":7}"#);
        let answers = super::answers(sent.chunks(5));
        assert!(answers.ends_with(br#"{"n":7}"#), "{}", answers.escape_ascii());
    }
}
