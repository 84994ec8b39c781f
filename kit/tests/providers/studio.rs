//! A stand-in for an OpenID issuer: it publishes a key, and signs ID tokens.

use std::{
    sync::{Arc, Mutex},
    time::UNIX_EPOCH,
};

use aws_lc_rs::{
    rand::SystemRandom,
    rsa,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RSA_PKCS1_SHA256},
};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet_kit::accounts::providers::Provider;
use serde_json::{Value, json};

use crate::{
    game::{DAY, thursday},
    stand_in::{Seen, StandIn},
};

pub struct Studio {
    pub server: StandIn,
    state: Arc<Mutex<State>>,
}

struct State {
    key: Signer,
    kid: u32,
    token_count: u32,
    status: u16,
}

pub enum Signer {
    P256(Box<EcdsaKeyPair>),
    Rsa(Box<rsa::KeyPair>),
}

impl Studio {
    pub fn start() -> Self {
        let state = Arc::new(Mutex::new(State { key: Signer::p256(), kid: 0, token_count: 0, status: 200 }));
        let shared = state.clone();
        Self { server: StandIn::start(move |request| shared.lock().unwrap().answer(request)), state }
    }

    pub fn provider(&self) -> Provider {
        Provider::openid(&self.server.url(), "game")
    }

    /// A new token, valid for a day from the cluster's start.
    pub fn token(&self, subject: &str) -> String {
        self.token_with(&json!({ "sub": subject }))
    }

    /// A new token in which these claims replace the usual ones.
    pub fn token_with(&self, changes: &Value) -> String {
        let mut state = self.state.lock().unwrap();
        state.token_count += 1;
        let mut claims =
            json!({ "iss": self.server.url(), "aud": "game", "sub": "ada", "jti": state.token_count });
        (claims["iat"], claims["exp"]) = (json!(start_s()), json!(start_s() + DAY.as_secs()));
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let header = json!({ "alg": state.key.jwk()["alg"], "kid": state.kid.to_string() });
        state.key.sign(&[header, claims].map(|part| encode(part.to_string())).join("."))
    }

    /// The same header and claims with a new signature of this issuer.
    pub fn sign_again(&self, token: &str) -> String {
        self.state.lock().unwrap().key.sign(token.rsplit_once('.').unwrap().0)
    }

    /// Withdraws the key, and publishes this one.
    pub fn rotate(&self, key: Signer) {
        let mut state = self.state.lock().unwrap();
        state.key = key;
        state.kid += 1;
    }

    /// The page of its keys, for another stand-in.
    pub fn keys(&self) -> String {
        self.state.lock().unwrap().keys().to_string()
    }

    pub fn answer_with(&self, status: u16) {
        self.state.lock().unwrap().status = status;
    }

    pub fn fetch_count(&self) -> usize {
        self.server.seen().iter().filter(|request| request.path == "/keys").count()
    }
}

impl State {
    fn keys(&self) -> Value {
        let mut jwk = self.key.jwk();
        jwk["kid"] = json!(self.kid.to_string());
        json!({ "keys": [jwk] })
    }

    fn answer(&self, request: &Seen) -> (u16, String) {
        let url = format!("http://{}", request.header("host").unwrap());
        let page = match request.path.as_str() {
            "/.well-known/openid-configuration" => {
                json!({ "issuer": url, "jwks_uri": format!("{url}/keys") })
            }
            "/keys" => self.keys(),
            _ => return (404, String::new()),
        };
        (self.status, page.to_string())
    }
}

impl Signer {
    pub fn p256() -> Self {
        Self::P256(Box::new(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap()))
    }

    pub fn rsa() -> Self {
        Self::Rsa(Box::new(rsa::KeyPair::generate(rsa::KeySize::Rsa2048).unwrap()))
    }

    fn jwk(&self) -> Value {
        match self {
            Self::P256(key) => {
                let (x, y) = key.public_key().as_ref()[1..].split_at(32);
                json!({ "kty": "EC", "alg": "ES256", "crv": "P-256", "x": encode(x), "y": encode(y) })
            }
            Self::Rsa(key) => {
                // In DER, the modulus follows two headers and a zero.
                let modulus = encode(&key.public_key().as_ref()[9..265]);
                json!({ "kty": "RSA", "alg": "RS256", "use": "sig", "n": modulus, "e": "AQAB" })
            }
        }
    }

    fn sign(&self, text: &str) -> String {
        let signature = match self {
            Self::P256(key) => encode(key.sign(&SystemRandom::new(), text.as_bytes()).unwrap()),
            Self::Rsa(key) => {
                let mut signature = [0; 256];
                key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), text.as_bytes(), &mut signature).unwrap();
                encode(signature)
            }
        };
        format!("{text}.{signature}")
    }
}

/// When a cluster starts, in seconds since 1970.
pub fn start_s() -> u64 {
    thursday().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

pub fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}
