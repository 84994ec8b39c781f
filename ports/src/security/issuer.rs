//! Verifies the ID tokens of an OpenID Connect issuer against the keys that it publishes.
//!
//! No task runs here. A token causes a fetch if the keys are ten minutes old, or none of them has signed it.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;

use super::{
    Current,
    causes::Cause,
    client_tokens::millis,
    download::Download,
    https::{Https, Request},
    jwt::{self, LEEWAY_SECONDS},
    keys::Keys,
    published::{Fetches, Published, REFETCH_PAUSE, RENEW},
};

/// Known keys outlast an outage of the issuer for so long. It may have withdrawn them since.
const MAX_KEY_AGE: Duration = Duration::from_secs(24 * 3600);
/// The pause after a fetch that has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// OpenID Connect's limit for `sub`.
const SUBJECT_BYTES: usize = 255;

/// An issuer and its cached keys. Keep it in a resource of the node.
#[must_use]
pub struct Issuer {
    name: String,
    aliases: Vec<String>,
    audiences: Vec<String>,
    keys_url: Option<String>,
    keys: Arc<Current<Keys>>,
    fetches: Arc<Fetches>,
    progress: Mutex<Progress>,
    /// Held during a fetch, so that concurrent tokens share it.
    fetching: tokio::sync::Mutex<()>,
}

/// The times are those of the monotonic clock.
#[derive(Default)]
struct Progress {
    fetched_at: Option<Duration>,
    paused_until: Duration,
    failure: Option<String>,
}

/// A token with a good signature, issuer, audience and time.
#[derive(Clone)]
#[non_exhaustive]
pub struct Verified {
    /// The claim `sub`: 1 to 255 bytes that identify a user of this issuer.
    pub subject: String,
    /// The claim `iat`, in milliseconds since 1970.
    pub issued_ms: u64,
    /// From when the token is refused: 30 s after its `exp`, in milliseconds since 1970.
    pub expires_ms: u64,
    /// All claims, for further checks such as that of a `nonce`.
    pub claims: Value,
}

/// Why a token is not accepted. No text quotes the token.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The token is forged, expired or foreign. Get a new one.
    #[error("the token is refused: {0}")]
    Refused(&'static str),
    /// The token's key is not known now. Retry with back-off.
    #[error("the token cannot be checked now: {0}")]
    Unavailable(String),
}

#[derive(Deserialize)]
struct Times {
    exp: f64,
    iat: f64,
    nbf: Option<f64>,
}

impl Issuer {
    /// The issuer whose tokens have exactly this `iss`. It accepts no token until it has an [`audience`](Self::audience).
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            aliases: Vec::new(),
            audiences: Vec::new(),
            keys_url: None,
            keys: Current::new(Keys::default()),
            fetches: Arc::default(),
            progress: Mutex::default(),
            fetching: tokio::sync::Mutex::default(),
        }
    }

    /// Fetches the keys here, instead of the `jwks_uri` in `NAME/.well-known/openid-configuration`.
    pub fn keys_url(self, url: &str) -> Self {
        Self { keys_url: Some(url.to_owned()), ..self }
    }

    /// Also accepts this `iss`.
    pub fn alias(mut self, name: &str) -> Self {
        self.aliases.push(name.to_owned());
        self
    }

    /// Accepts tokens with this `aud`. Call it for each client id.
    pub fn audience(mut self, name: &str) -> Self {
        self.audiences.push(name.to_owned());
        self
    }

    /// Checks a token. It does not notice one that is presented twice.
    ///
    /// Cancel safety: a later token repeats a fetch that was dropped.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub async fn verify(&self, https: &Https, token: &str) -> Result<Verified, TokenError> {
        let mut read = self.read(token);
        match read {
            Ok(_) | Err((Cause::UnknownKey | Cause::Algorithm | Cause::Signature, _)) => {}
            Err((cause, _)) => return Err(TokenError::Refused(cause.text())),
        }
        if read.is_err() || self.key_age(https) >= RENEW {
            self.refresh(https, read.is_ok()).await;
            read = self.read(token);
        }
        match read {
            Ok(claims) if self.key_age(https) < MAX_KEY_AGE => {
                self.check(claims, https.world.clock.wall_ms()).map_err(TokenError::Refused)
            }
            Err((cause, false)) => Err(TokenError::Refused(cause.text())),
            Ok(_) | Err((_, true)) => {
                let failure = self.progress.lock().failure.clone();
                Err(TokenError::Unavailable(failure.unwrap_or_else(|| "its key is not fetched yet".into())))
            }
        }
    }

    /// The signed claims. An error also says whether a later fetch may bring the key.
    fn read(&self, token: &str) -> Result<Value, (Cause, bool)> {
        let known = self.fetches.succeeded();
        let keys = self.keys.get();
        match jwt::read::<Value>(&keys, token.as_bytes()) {
            Ok(verified) => Ok(verified.claims),
            Err(refused) => Err((refused.cause, self.fetches.may_bring(&refused, known))),
        }
    }

    fn check(&self, claims: Value, now_ms: u64) -> Result<Verified, &'static str> {
        let times = Times::deserialize(&claims).map_err(|_| "it needs exp and iat as numbers")?;
        let is_ahead = |time: f64| now_ms < millis(time - LEEWAY_SECONDS);
        let subject = claims["sub"].as_str().unwrap_or_default().to_owned();
        let expires_ms = millis(times.exp + LEEWAY_SECONDS);
        match () {
            () if claims["iss"] != self.name && !is_among(&claims["iss"], &self.aliases) => {
                Err("it is from another issuer")
            }
            () if !self.is_audience_of(&claims) => Err(Cause::Audience.text()),
            () if now_ms >= expires_ms => Err("it has expired; get a new one"),
            () if times.nbf.is_some_and(is_ahead) => Err(Cause::Early.text()),
            () if is_ahead(times.iat) => Err(Cause::Future.text()),
            () if !(1..=SUBJECT_BYTES).contains(&subject.len()) => {
                Err("its sub must be text of 1 to 255 bytes")
            }
            () => Ok(Verified { subject, issued_ms: millis(times.iat), expires_ms, claims }),
        }
    }

    /// A token that also names foreign audiences must have been issued to one of ours (`azp`).
    fn is_audience_of(&self, claims: &Value) -> bool {
        let is_ours = |name: &Value| is_among(name, &self.audiences);
        match &claims["aud"] {
            Value::Array(all) => {
                all.iter().any(is_ours) && (all.iter().all(is_ours) || is_ours(&claims["azp"]))
            }
            one => is_ours(one),
        }
    }

    fn key_age(&self, https: &Https) -> Duration {
        let now = https.world.clock.monotonic();
        self.progress.lock().fetched_at.map_or(Duration::MAX, |at| now.saturating_sub(at))
    }

    async fn refresh(&self, https: &Https, has_key: bool) {
        let is_down = self.progress.lock().failure.is_some();
        // During an outage, only one token with a known key waits for the issuer.
        if has_key && is_down && self.fetching.try_lock().is_err() {
            return;
        }
        let _fetching = self.fetching.lock().await;
        if !self.begin_fetch(https.world.clock.monotonic()) {
            return;
        }
        let failure = self.fetch(https).await.err();
        if let Some(why) = &failure {
            tracing::error!(issuer = self.name.as_str(), "{why}; a later token tries again");
        }
        let (now, mut progress) = (https.world.clock.monotonic(), self.progress.lock());
        *progress = match failure {
            None => Progress { fetched_at: Some(now), paused_until: now + REFETCH_PAUSE, failure },
            Some(_) => Progress { fetched_at: progress.fetched_at, paused_until: now + RETRY_PAUSE, failure },
        };
    }

    /// False during a pause. The next pause begins now, in case the fetch is dropped.
    fn begin_fetch(&self, now: Duration) -> bool {
        let mut progress = self.progress.lock();
        let is_due = now >= progress.paused_until;
        if is_due {
            progress.paused_until = now + RETRY_PAUSE;
        }
        is_due
    }

    async fn fetch(&self, https: &Https) -> Result<(), String> {
        let url = match &self.keys_url {
            Some(url) => url.clone(),
            None => self.discover(https).await.map_err(|why| format!("the issuer's configuration {why}"))?,
        };
        let published = Published {
            download: Download::through(https.clone(), &url),
            keys: self.keys.clone(),
            fetches: self.fetches.clone(),
            operators: None,
        };
        published.fetch(&self.name).await.map_err(|why| format!("the issuer's key set {why}"))
    }

    /// Finds the URL of the keys by OpenID Connect Discovery.
    async fn discover(&self, https: &Https) -> Result<String, String> {
        let url = format!("{}/.well-known/openid-configuration", self.name.trim_end_matches('/'));
        let answer = https.send(Request::get(url)).await.map_err(|error| error.why)?;
        let page: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        match page["jwks_uri"].as_str() {
            _ if answer.status != 200 => Err(format!("answers {}", answer.status)),
            None => Err("has no jwks_uri".into()),
            Some(_) if page["issuer"] != self.name => {
                Err("names another issuer; write the name as it does, with or without a last slash".into())
            }
            // A remote issuer must not direct requests to this machine's plain ports.
            Some(url) if url.starts_with("https://") || self.name.starts_with("http://") => {
                Ok(url.to_owned())
            }
            Some(_) => Err("has a jwks_uri without https".into()),
        }
    }
}

fn is_among(claim: &Value, names: &[String]) -> bool {
    names.iter().any(|name| claim.as_str() == Some(name.as_str()))
}
