//! The login tokens of a gateway's clients (E30). They have their own keys and audience, and grant no role.
//!
//! No token is remembered here: the gateway counts failures by address, and checks the user's id.

use std::sync::Arc;

use millet_core::Clock;
use millet_edge::{
    Reason,
    link::{ExtraClaims, Token, Tokens},
};
use serde::Deserialize;
use serde_json::Value;

use super::{
    Current, SecurityError,
    causes::{Cause, Causes, Refused},
    jwt::{self, LEEWAY_SECONDS, Verified, Wanted},
    keys::Keys,
    published::Fetches,
    watched::Part,
};

/// Checks tokens with the keys that are in force.
pub(super) struct ClientTokens {
    pub(super) keys: Arc<Current<Keys>>,
    /// If the keys come from a URL.
    pub(super) fetches: Option<Arc<Fetches>>,
    pub(super) wanted: Wanted,
    /// The required `iss`; empty: any issuer.
    pub(super) issuer: String,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) causes: Causes,
}

#[derive(Deserialize)]
struct Claims {
    exp: f64,
    nbf: Option<f64>,
    iat: Option<f64>,
    /// Untyped, so that a value other than a string is reported as a bad user, not as a bad signature.
    #[serde(default)]
    sub: Value,
    #[serde(default)]
    iss: Value,
    /// Cognito's access tokens have this instead of `aud`.
    #[serde(default)]
    client_id: Value,
    millet_device: Option<Value>,
    #[serde(default)]
    millet_channels: Value,
}

impl Tokens for ClientTokens {
    fn check(&self, token: &str) -> Result<Token, Reason> {
        self.check_with_claims(token).map(|(token, _)| token)
    }

    fn check_with_claims(&self, token: &str) -> Result<(Token, ExtraClaims), Reason> {
        let (now_ms, known) = (self.clock.wall_ms(), self.fetches.as_ref().map(|it| (it, it.succeeded())));
        let claims = self.claims(token, now_ms).map_err(|refused| {
            if known.is_some_and(|(fetches, known)| fetches.may_bring(&refused, known)) {
                return Reason::Busy;
            }
            self.causes.note("client", &refused, now_ms / 1000);
            if refused.cause == Cause::Audience { Reason::TokenAudience } else { Reason::BadToken }
        })?;
        if now_ms >= millis(claims.exp + LEEWAY_SECONDS) {
            return Err(Reason::TokenExpired);
        }
        let user = claims.sub.as_str().unwrap_or_default().to_owned();
        let mut extra = ExtraClaims::default();
        extra.device = claims.millet_device.map(|class| class.as_str().unwrap_or_default().into());
        extra.channels = claims.millet_channels.as_u64().unwrap_or_default().try_into().unwrap_or(usize::MAX);
        Ok((Token { user, issued_ms: claims.iat.map_or(0, millis), expires_ms: millis(claims.exp) }, extra))
    }
}

impl ClientTokens {
    fn claims(&self, token: &str, now_ms: u64) -> Result<Claims, Refused> {
        let Verified { header, claims, audience } = jwt::read::<Claims>(&self.keys.get(), token.as_bytes())?;
        let is_ahead = |time: Option<f64>| time.is_some_and(|time| now_ms < millis(time - LEEWAY_SECONDS));
        let cause = match () {
            () if !self.wanted.is_in(&audience.or(claims.client_id.as_str())) => Cause::Audience,
            () if !self.issuer.is_empty() && claims.iss != self.issuer => Cause::Issuer,
            () if is_ahead(claims.nbf) => Cause::Early,
            // A token issued in the future would survive a kick.
            () if is_ahead(claims.iat) => Cause::Future,
            () => return Ok(claims),
        };
        Err(header.refused(cause))
    }
}

/// The end of the year 9999. Later times are clamped to it, so that sums cannot overflow.
const LAST_SECOND: f64 = 253_402_300_799.0;

#[expect(clippy::cast_possible_truncation, reason = "clamped to what fits")]
pub(super) fn millis(seconds: f64) -> u64 {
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
