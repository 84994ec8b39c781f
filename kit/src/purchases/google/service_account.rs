//! Calls Google as a service account: it exchanges a signed JWT for an access token (RFC 7523), which the node caches.

use std::{
    fmt::Display,
    sync::{Mutex, MutexGuard, PoisonError},
};

use aws_lc_rs::signature::RsaKeyPair;
use millet::{
    all::*,
    security::https::{Https, Request, Response, check_url, escape},
};
use rustls::pki_types::{PrivatePkcs8KeyDer, pem::PemObject as _};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;

use crate::{
    Code, KitError,
    clock::now_ms,
    jwt::{self, SigningKey},
};

const SCOPE: &str = "https://www.googleapis.com/auth/androidpublisher";
const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:jwt-bearer";
/// The longest life that Google allows a JWT.
const ASSERTION_S: u64 = 3_600;
/// A token is replaced so long before it expires.
const MARGIN_S: u64 = 60;
const UNAUTHORIZED: u16 = 401;

pub(super) struct ServiceAccount {
    email: String,
    token_url: String,
    key: RsaKeyPair,
    /// An access token, and the second until which it is used.
    cached: Mutex<Option<(String, u64)>>,
}

#[derive(Deserialize)]
struct KeyFile {
    client_email: String,
    private_key: String,
    token_uri: String,
}

#[derive(Deserialize)]
struct Grant {
    access_token: String,
    expires_in: u64,
}

impl ServiceAccount {
    /// Its errors quote nothing of the key.
    pub(super) fn parse(key_json: &str) -> Result<Self, KitError> {
        let invalid =
            |what: &str| Code::Invalid.error(format!("the service account's key file needs {what}"));
        let file: KeyFile = serde_json::from_str(key_json)
            .map_err(|_| invalid("JSON with client_email, private_key and token_uri"))?;
        check_url(&file.token_uri).map_err(|_| invalid("an https URL as token_uri"))?;
        let der = PrivatePkcs8KeyDer::from_pem_slice(file.private_key.as_bytes()).ok();
        let key = der.and_then(|der| RsaKeyPair::from_pkcs8(der.secret_pkcs8_der()).ok());
        let key = key.ok_or_else(|| invalid("an RSA key in PKCS #8 as private_key"))?;
        Ok(Self { email: file.client_email, token_url: file.token_uri, key, cached: Mutex::default() })
    }

    /// Sends a request with an access token. If Google refuses a cached one, it gets a new one and sends again.
    pub(super) async fn send(
        &self,
        ctx: &Ctx<impl Grain>,
        request: Request,
    ) -> Result<Response, PlatformError> {
        let (https, now_s) = (ctx.resource::<Https>()?, now_ms(ctx) / 1000);
        let cached = self.cache().clone().filter(|(_, until_s)| now_s < *until_s);
        if let Some((token, _)) = cached {
            let response = send_as(&https, request.clone(), &token).await?;
            if response.status != UNAUTHORIZED {
                return Ok(response);
            }
        }
        let response = https.send(self.token_request(now_s)?).await.map_err(unavailable)?;
        let Grant { access_token, expires_in } = parse("the service account's login", &response)?;
        *self.cache() =
            Some((access_token.clone(), now_s.saturating_add(expires_in.saturating_sub(MARGIN_S))));
        send_as(&https, request, &access_token).await
    }

    fn cache(&self) -> MutexGuard<'_, Option<(String, u64)>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn token_request(&self, now_s: u64) -> Result<Request, PlatformError> {
        let claims = json!({
            "iss": self.email, "scope": SCOPE, "aud": self.token_url, "iat": now_s, "exp": now_s + ASSERTION_S,
        });
        let assertion = jwt::sign(SigningKey::Rs256(&self.key), json!({ "typ": "JWT" }), claims)
            .map_err(|_| unavailable("the service account's key cannot sign"))?;
        let form = format!("grant_type={}&assertion={assertion}", escape(GRANT_TYPE));
        Ok(Request::post(&self.token_url, "application/x-www-form-urlencoded", form))
    }
}

async fn send_as(https: &Https, request: Request, token: &str) -> Result<Response, PlatformError> {
    https.send(request.header("authorization", &format!("Bearer {token}"))).await.map_err(unavailable)
}

/// The body of a successful answer to the request `what`.
pub(super) fn parse<T: DeserializeOwned>(what: &str, response: &Response) -> Result<T, PlatformError> {
    if response.status != 200 {
        return Err(failed(what, response.status));
    }
    serde_json::from_slice(&response.body)
        .map_err(|_| unavailable(format!("{what} got an unreadable answer")))
}

pub(super) fn failed(what: &str, status: u16) -> PlatformError {
    let hint =
        if (400..500).contains(&status) { "; check the service account's key, rights and quota" } else { "" };
    unavailable(format!("{what} got HTTP {status}{hint}"))
}

/// A failure that says nothing about the purchase, so the caller keeps its token.
fn unavailable(why: impl Display) -> PlatformError {
    tracing::warn!(%why, "a request to Google Play has failed");
    ErrorKind::Unavailable { what: format!("Google Play: {why}") }.into()
}
