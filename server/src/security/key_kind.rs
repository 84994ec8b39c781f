//! The kinds of keys that sign tokens, and how each checks a signature.

use aws_lc_rs::hmac;
use rustls::pki_types::{SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use webpki::{RawPublicKeyEntity, aws_lc_rs as algorithms};

use super::der;

/// A secret that is shorter is guessed from one token (RFC 7518, section 3.2).
const SHORTEST_SECRET: usize = 32;

const ES256: &str = "ES256";

const KINDS: [(&str, &dyn SignatureVerificationAlgorithm); 3] = [
    ("RS256", algorithms::RSA_PKCS1_2048_8192_SHA256),
    (ES256, algorithms::ECDSA_P256_SHA256),
    ("EdDSA", algorithms::ED25519),
];

pub(super) enum Kind {
    /// The readings of one secret: where it ends is not certain.
    Hs256(Vec<hmac::Key>),
    Public {
        name: &'static str,
        algorithm: &'static dyn SignatureVerificationAlgorithm,
        spki: Vec<u8>,
    },
}

impl Kind {
    /// From a file: an editor ends it with a line end, people write a blank behind the colon, and a secret may be any
    /// bytes. So each reading of it counts.
    pub(super) fn secret(bytes: &[u8]) -> Result<Self, String> {
        let text = bytes.strip_suffix(b"\n").unwrap_or(bytes);
        let text = text.strip_suffix(b"\r").unwrap_or(text);
        let meant = if std::str::from_utf8(bytes).is_ok() { text } else { bytes };
        let mut readings = vec![bytes.trim_ascii(), text, bytes];
        readings.dedup();
        readings.retain(|reading| reading.len() >= SHORTEST_SECRET);
        Self::secrets(meant, &readings)
    }

    /// From a key set, which says exactly what the secret is.
    pub(super) fn exact_secret(bytes: &[u8]) -> Result<Self, String> {
        Self::secrets(bytes, &[bytes])
    }

    fn secrets(meant: &[u8], readings: &[&[u8]]) -> Result<Self, String> {
        match meant.len() {
            0..SHORTEST_SECRET => {
                Err(format!("has a secret of fewer than {SHORTEST_SECRET} bytes; draw a longer one"))
            }
            _ => Ok(Self::Hs256(
                readings.iter().map(|bytes| hmac::Key::new(hmac::HMAC_SHA256, bytes)).collect(),
            )),
        }
    }

    /// From a public key as PEM sections hold it.
    pub(super) fn public(spki: &[u8]) -> Result<Self, String> {
        let kind = KINDS.into_iter().find(|(_, algorithm)| {
            // It stands within the first header: two lengths of at most four bytes, and itself.
            let id = algorithm.public_key_alg_id();
            spki.iter().take(id.len() + 8).copied().collect::<Vec<u8>>().windows(id.len()).any(|w| w == &*id)
        });
        let (name, algorithm) = kind.ok_or("a key of another kind than RSA, P-256 and Ed25519")?;
        Ok(Self::Public { name, algorithm, spki: spki.to_vec() })
    }

    pub(super) fn is_same(&self, other: &Self) -> bool {
        match self {
            Self::Hs256(readings) => {
                readings.iter().any(|key| other.has_signed("HS256", &[], hmac::sign(key, &[]).as_ref()))
            }
            Self::Public { spki: own, .. } => matches!(other, Self::Public { spki, .. } if spki == own),
        }
    }

    pub(super) fn has_signed(&self, alg: &str, signed: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Hs256(readings) => {
                alg == "HS256" && readings.iter().any(|key| hmac::verify(key, signed, signature).is_ok())
            }
            Self::Public { name, algorithm, spki } => {
                let spki = SubjectPublicKeyInfoDer::from(spki.as_slice());
                let signature =
                    if *name == ES256 { der::signature(signature) } else { Some(signature.to_vec()) };
                let (Ok(key), Some(signature)) = (RawPublicKeyEntity::try_from(&spki), signature) else {
                    return false;
                };
                alg == *name && key.verify_signature(*algorithm, signed, &signature).is_ok()
            }
        }
    }
}
