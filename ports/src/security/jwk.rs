//! Keys as issuers publish them in JSON: a set of web keys (RFC 7517, 7518, 8037), or certificates by name, as Firebase
//! has them. Each is converted to the form that certificates use (`der`).

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::Deserialize;
use serde_json::{Map, Value};
use webpki::aws_lc_rs::{ECDSA_P256_SHA256, ED25519, RSA_PKCS1_2048_8192_SHA256};

use super::{
    der::{BIT_STRING, SEQUENCE, der, number},
    key_kind::Kind,
};

/// The size of a P-256 coordinate, and of an Ed25519 key.
const POINT_BYTES: usize = 32;

#[derive(Deserialize)]
struct Jwk {
    kty: String,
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

pub(super) struct Entry {
    pub(super) kid: Option<String>,
    /// The key, or why it is unusable. A bad entry does not invalidate the set (RFC 7517, section 5).
    pub(super) kind: Result<Kind, String>,
    /// Whether the entry includes the private key.
    pub(super) is_private: bool,
}

/// The keys of a set.
///
/// # Errors
/// The input is not a key set.
pub(super) fn read(json: &[u8]) -> Result<Vec<Entry>, String> {
    // Omit the parser's message: it may quote the file, which may be a secret named by mistake.
    let set: Map<String, Value> = serde_json::from_slice(json).map_err(|e| {
        let (line, column) = (e.line(), e.column());
        format!("begins like a JSON web key set, and is no JSON in line {line}, column {column}; JSON has no comments and no comma at the end of a list")
    })?;
    if let Some(Value::Array(keys)) = set.get("keys") {
        return Ok(keys.iter().map(entry).collect());
    }
    let certified = |(kid, pem): (&String, &Value)| {
        let certificate = CertificateDer::from_pem_slice(pem.as_str()?.as_bytes()).ok()?;
        Some(Entry { kid: Some(kid.clone()), kind: Kind::certified(&certificate), is_private: false })
    };
    let all: Option<Vec<_>> = set.iter().map(certified).collect();
    // An issuer that fails may answer `{}`, which must not withdraw its keys.
    all.filter(|all| !all.is_empty()).ok_or_else(|| match set.contains_key("jwks_uri") {
        true => "is an issuer's configuration and no JSON web key set; take what its jwks_uri names".into(),
        false => r#"begins like a JSON web key set and is none; one is {"keys": [...]}"#.into(),
    })
}

fn entry(key: &Value) -> Entry {
    let jwk = Jwk::deserialize(key).ok().filter(|_| key["kid"].is_string() || key["kid"].is_null());
    let kind = jwk.ok_or_else(|| "it has no kty, or a member that is not text".to_owned());
    Entry {
        kid: key["kid"].as_str().map(str::to_owned),
        kind: kind.and_then(|jwk| jwk.kind()),
        is_private: key.get("d").is_some(),
    }
}

impl Jwk {
    fn kind(&self) -> Result<Kind, String> {
        if self.purpose.as_deref().is_some_and(|purpose| purpose != "sig") {
            return Err("it is not for signatures".into());
        }
        let (algorithm, key) = match (self.kty.as_str(), self.crv.as_deref()) {
            ("oct", _) => return self.narrowed(Kind::exact_secret(&part(&self.k)?)?),
            ("RSA", _) => {
                let both = [number(&part(&self.n)?), number(&part(&self.e)?)].concat();
                (RSA_PKCS1_2048_8192_SHA256, der(SEQUENCE, &both))
            }
            ("EC", Some("P-256")) => {
                (ECDSA_P256_SHA256, [&[4][..], &coordinate(&self.x)?, &coordinate(&self.y)?].concat())
            }
            ("OKP", Some("Ed25519")) => match part(&self.x)? {
                key if key.len() == POINT_BYTES => (ED25519, key),
                _ => return Err(format!("its x does not have {POINT_BYTES} bytes")),
            },
            _ => return Err("it is of another kind than RSA, P-256, Ed25519 and secrets".into()),
        };
        let key = der(BIT_STRING, &[&[0][..], &key].concat());
        let key =
            Kind::public(&der(SEQUENCE, &[der(SEQUENCE, &algorithm.public_key_alg_id()), key].concat()))?;
        // A curve has only one algorithm.
        if self.kty == "RSA" { self.narrowed(key) } else { Ok(key) }
    }

    fn narrowed(&self, key: Kind) -> Result<Kind, String> {
        match &self.alg {
            Some(alg) => key.only_for(alg),
            None => Ok(key),
        }
    }
}

/// Some libraries write a coordinate as a number: without its leading zeros, or with one for the sign.
fn coordinate(text: &Option<String>) -> Result<Vec<u8>, String> {
    let digits: Vec<u8> = part(text)?.into_iter().skip_while(|byte| *byte == 0).collect();
    let zeros = POINT_BYTES.checked_sub(digits.len()).ok_or("a coordinate is too long for P-256")?;
    Ok([vec![0; zeros], digits].concat())
}

fn part(text: &Option<String>) -> Result<Vec<u8>, String> {
    let bytes = text.as_ref().and_then(|text| BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok());
    bytes.ok_or_else(|| "a part of it is missing or none".into())
}
