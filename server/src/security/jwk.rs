//! JSON web keys (RFC 7517, 7518, 8037), converted to the form that certificates use (`der`).

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde::Deserialize;
use webpki::aws_lc_rs::{ECDSA_P256_SHA256, ED25519, RSA_PKCS1_2048_8192_SHA256};

use super::{
    der::{BIT_STRING, SEQUENCE, der, number},
    key_kind::Kind,
};

#[derive(Deserialize)]
struct Set {
    keys: Vec<Jwk>,
}

#[derive(Deserialize)]
struct Jwk {
    kty: String,
    kid: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    alg: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
    k: Option<String>,
}

/// A key's name, and the key, or why it does not count.
type Read = (Option<String>, Result<Kind, String>);

/// The keys of a set.
///
/// # Errors
/// It is none.
pub fn read(json: &[u8]) -> Result<Vec<Read>, String> {
    // What the parser says may quote the file, which may be the wrong one.
    let set: Set = serde_json::from_slice(json)
        .map_err(|_| r#"begins like a JSON web key set and is none; one is {"keys": [...]}"#)?;
    Ok(set.keys.into_iter().map(|key| (key.kid.clone(), key.kind())).collect())
}

impl Jwk {
    fn kind(&self) -> Result<Kind, String> {
        if self.purpose.as_deref().is_some_and(|purpose| purpose != "sig") {
            return Err("it is not for signatures".into());
        }
        let (algorithm, key) = match (self.kty.as_str(), self.crv.as_deref()) {
            ("oct", _) => return self.fits("HS256").and_then(|()| Kind::exact_secret(&part(&self.k)?)),
            ("RSA", _) => {
                self.fits("RS256")?;
                let both = [number(&part(&self.n)?), number(&part(&self.e)?)].concat();
                (RSA_PKCS1_2048_8192_SHA256, der(SEQUENCE, &both))
            }
            ("EC", Some("P-256")) => {
                (ECDSA_P256_SHA256, [&[4][..], &part(&self.x)?, &part(&self.y)?].concat())
            }
            ("OKP", Some("Ed25519")) => (ED25519, part(&self.x)?),
            _ => return Err("it is of another kind than RSA, P-256, Ed25519 and secrets".into()),
        };
        let key = der(BIT_STRING, &[&[0][..], &key].concat());
        Kind::public(&der(SEQUENCE, &[der(SEQUENCE, &algorithm.public_key_alg_id()), key].concat()))
    }

    /// Kinds of keys that go with several algorithms may name another than ours.
    fn fits(&self, ours: &str) -> Result<(), String> {
        match self.alg.as_deref() {
            Some(alg) if alg != ours => Err(format!("it signs with another algorithm than {ours}")),
            _ => Ok(()),
        }
    }
}

fn part(text: &Option<String>) -> Result<Vec<u8>, String> {
    let bytes = text.as_ref().and_then(|text| BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok());
    bytes.ok_or_else(|| "a part of it is missing or none".into())
}
