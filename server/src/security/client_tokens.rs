//! The tokens that clients of a gateway log in with (E30). They have keys and an audience of their own, and give no role.
//!
//! Nothing is remembered or counted here: the gateway counts failures by address, and checks the user's id.

use std::sync::Arc;

use millet_core::Clock;
use millet_edge::{
    Reason,
    link::{Token, Tokens},
};
use serde::Deserialize;

use super::{
    Current, SecurityError,
    jwt::{self, LEEWAY_SECONDS, Wanted},
    keys::Keys,
    watched::Part,
};

/// Checks tokens with the keys that are in force.
pub(super) struct ClientTokens {
    pub(super) keys: Arc<Current<Keys>>,
    pub(super) wanted: Wanted,
    pub(super) clock: Arc<dyn Clock>,
}

#[derive(Deserialize)]
struct Claims {
    exp: f64,
    nbf: Option<f64>,
    iat: Option<f64>,
    /// Anything but text is told as a bad user, not as a bad signature.
    #[serde(default)]
    sub: serde_json::Value,
}

impl Tokens for ClientTokens {
    fn check(&self, token: &str) -> Result<Token, Reason> {
        let (claims, audience) =
            jwt::read::<Claims>(&self.keys.get(), token.as_bytes()).ok_or(Reason::BadToken)?;
        if !self.wanted.is_in(&audience) {
            return Err(Reason::TokenAudience);
        }
        let now_ms = self.clock.wall_ms();
        if now_ms >= millis(claims.exp + LEEWAY_SECONDS) {
            return Err(Reason::TokenExpired);
        }
        if claims.nbf.is_some_and(|begin| now_ms < millis(begin - LEEWAY_SECONDS)) {
            return Err(Reason::BadToken);
        }
        let user = claims.sub.as_str().unwrap_or_default().to_owned();
        Ok(Token { user, issued_ms: claims.iat.map_or(0, millis), expires_ms: millis(claims.exp) })
    }
}

/// Later times count as this one, the end of the year 9999, so that sums with them cannot overflow.
const LAST_SECOND: f64 = 253_402_300_799.0;

#[expect(clippy::cast_possible_truncation, reason = "clamped to what fits")]
fn millis(seconds: f64) -> u64 {
    (seconds.clamp(0.0, LAST_SECOND) * 1000.0).round() as u64
}

/// Refuses the file `changed` if one key would sign for both clients and operators.
pub(super) fn keep_apart(
    changed: &Part,
    clients: &Keys,
    operators: &super::Tokens,
) -> Result<(), SecurityError> {
    if operators.keys().is_some_and(|keys| keys.overlap(clients)) {
        return Err(changed.refuse(
            "has a key that is in both security.jwt_key_file and client_jwt_key_file: whoever signs players' tokens \
             could sign an operator's; give clients a key of their own",
        ));
    }
    Ok(())
}
