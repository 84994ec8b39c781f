//! Gets a user's refresh token from Apple, and revokes it: `/auth/token` and `/auth/revoke` of the Sign in with Apple
//! REST API. Apple's review asks for the revocation when an account is deleted.

use std::sync::Arc;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::security::https::{Https, Request, escape};
use rustls::pki_types::{PrivatePkcs8KeyDer, pem::PemObject as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::jwt::{self, SigningKey};

pub(super) const ISSUER: &str = "https://appleid.apple.com";
/// A client secret is signed for each request.
const SECRET_SECONDS: u64 = 300;
/// Apple refuses a secret from the future, and this node's clock may be ahead.
const CLOCK_MARGIN_SECONDS: u64 = 60;
/// Apple's refresh tokens have about 70 bytes.
const TOKEN_BYTES: usize = 2_048;

/// A developer's key for Sign in with Apple.
#[derive(Clone)]
pub(super) struct AppleKey {
    team_id: String,
    key_id: String,
    pair: Arc<EcdsaKeyPair>,
}

/// What revokes one user's authorization of the game.
#[derive(Clone, Serialize, Deserialize)]
pub struct Grant {
    pub(super) provider: String,
    pub(super) client_id: String,
    pub(super) refresh_token: String,
}

/// Apple's endpoints, for one client id at one time.
pub(super) struct Apple<'a> {
    pub https: &'a Https,
    pub key: &'a AppleKey,
    /// What precedes `/token` and `/revoke`.
    pub url: &'a str,
    pub client_id: &'a str,
    pub now_ms: u64,
}

/// No text has a code, a token or a secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum AppleError {
    #[error("Apple says that the code or token is used, expired or for another client id")]
    InvalidGrant,
    #[error("{0}")]
    Unavailable(String),
}

impl AppleKey {
    /// `None` unless `p8` is a P-256 key in PEM.
    pub(super) fn new(team_id: &str, key_id: &str, p8: &str) -> Option<Self> {
        let pem = millet::core::text::read_pem(p8.as_bytes()).ok()?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(&pem).ok()?;
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der.secret_pkcs8_der()).ok()?;
        Some(Self { team_id: team_id.to_owned(), key_id: key_id.to_owned(), pair: Arc::new(pair) })
    }
}

impl Apple<'_> {
    /// Uses an authorization code up. Returns its subject and the refresh token.
    pub(super) async fn exchange(
        &self,
        code: &str,
        redirect_uri: Option<&str>,
    ) -> Result<(String, String), AppleError> {
        let mut form = vec![("grant_type", "authorization_code"), ("code", code)];
        form.extend(redirect_uri.map(|uri| ("redirect_uri", uri)));
        let answer = self.post("token", &form).await?;
        let token = answer["refresh_token"].as_str().filter(|token| (1..=TOKEN_BYTES).contains(&token.len()));
        let both = answer["id_token"].as_str().and_then(subject).zip(token.map(str::to_owned));
        both.ok_or_else(|| AppleError::Unavailable("Apple's answer lacks a token".into()))
    }

    /// It also succeeds for a token that is revoked already.
    pub(super) async fn revoke(&self, refresh_token: &str) -> Result<(), AppleError> {
        self.post("revoke", &[("token", refresh_token), ("token_type_hint", "refresh_token")]).await.map(drop)
    }

    async fn post(&self, path: &str, fields: &[(&str, &str)]) -> Result<Value, AppleError> {
        let mut form =
            format!("client_id={}&client_secret={}", escape(self.client_id), self.client_secret()?);
        form.extend(fields.iter().map(|(name, value)| format!("&{name}={}", escape(value))));
        let request =
            Request::post(format!("{}/{path}", self.url), "application/x-www-form-urlencoded", form);
        let sent = self.https.send(request).await;
        let response = sent.map_err(|error| AppleError::Unavailable(error.to_string()))?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match (response.status, answer["error"].as_str()) {
            (200, _) => Ok(answer),
            (400, Some("invalid_grant")) => Err(AppleError::InvalidGrant),
            (400, Some("invalid_client")) => Err(AppleError::Unavailable(
                "Apple refuses the client secret; check the team id, the key, its id and the client id"
                    .into(),
            )),
            (status, _) => Err(AppleError::Unavailable(format!("Apple answers {status}"))),
        }
    }

    fn client_secret(&self) -> Result<String, AppleError> {
        let now_s = self.now_ms / 1000;
        let claims = json!({
            "iss": self.key.team_id, "sub": self.client_id, "aud": ISSUER,
            "iat": now_s.saturating_sub(CLOCK_MARGIN_SECONDS), "exp": now_s + SECRET_SECONDS,
        });
        jwt::sign(SigningKey::Es256(&self.key.pair), json!({ "kid": self.key.key_id }), claims)
            .map_err(|_| AppleError::Unavailable("Apple's key cannot sign".into()))
    }
}

/// The token comes straight from Apple over TLS, so its signature needs no check (OpenID Connect Core, 3.1.3.7).
fn subject(id_token: &str) -> Option<String> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(id_token.split('.').nth(1)?).ok()?;
    Some(serde_json::from_slice::<Value>(&claims).ok()?["sub"].as_str()?.to_owned())
}
