//! The private decoders of tokens and keys, for `proof/fuzz`.

use std::{sync::Arc, time::Duration};

use aws_lc_rs::hmac;
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet_core::{BootTime, Clock};
use millet_edge::link::Tokens as _;

use crate::security::{
    causes::Causes,
    client_tokens::ClientTokens,
    jwt::{Signed, Wanted},
    keys::Keys,
    watched::Current,
};

/// A key file with the secret of [`sign`].
pub const KEY_FILE: &[u8] = b"hs256:a secret of the fuzzer, 32 bytes or more";

/// A token with a valid signature, so that its claims are read.
pub fn sign(header: &[u8], claims: &[u8]) -> String {
    let signed = [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".");
    let key = hmac::Key::new(hmac::HMAC_SHA256, &KEY_FILE["hs256:".len()..]);
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(hmac::sign(&key, signed.as_bytes())))
}

/// Whether the token counts as a player's, and as an operator's, at the time 0 and for the audience `game`.
pub fn accepts(key_file: &[u8], token: &[u8]) -> [bool; 2] {
    let Ok(keys) = Keys::read(key_file) else { return [false; 2] };
    let wanted = Wanted { audience: "game".into(), or_nobody: false };
    let operators = Signed::new(keys, &wanted);
    let is_operator = operators.bearer(token, [0; 32], 0).is_ok();
    let players = ClientTokens {
        keys: Current::new(operators.keys),
        fetches: None,
        wanted,
        issuer: String::new(),
        clock: Arc::new(Stopped),
        causes: Causes::default(),
    };
    [players.check(&String::from_utf8_lossy(token)).is_ok(), is_operator]
}

struct Stopped;

impl Clock for Stopped {
    fn boottime(&self) -> BootTime {
        BootTime(0)
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    fn wall_ms(&self) -> u64 {
        0
    }
}
