//! The kinds of keys that sign tokens, and how each checks a signature.

use aws_lc_rs::hmac;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use webpki::{RawPublicKeyEntity, aws_lc_rs as algorithms};

use super::der;

/// A shorter secret can be brute-forced from one token (RFC 7518, section 3.2).
const SHORTEST_SECRET: usize = 32;

/// The DER sizes of RSA keys of 2048 to 8192 bits. The verifier supports no others.
const RSA_BYTES: std::ops::RangeInclusive<usize> = 292..=1070;

const RS256: &str = "RS256";
const ES256: &str = "ES256";
const EDDSA: &str = "EdDSA";

const KINDS: [(&str, &dyn SignatureVerificationAlgorithm); 3] = [
    (RS256, algorithms::RSA_PKCS1_2048_8192_SHA256),
    (ES256, algorithms::ECDSA_P256_SHA256),
    (EDDSA, algorithms::ED25519),
];

/// Further RSA algorithms, used only if the key's entry in a key set names one.
const OTHER_RSA: [(&str, &dyn SignatureVerificationAlgorithm); 5] = [
    ("RS384", algorithms::RSA_PKCS1_2048_8192_SHA384),
    ("RS512", algorithms::RSA_PKCS1_2048_8192_SHA512),
    ("PS256", algorithms::RSA_PSS_2048_8192_SHA256_LEGACY_KEY),
    ("PS384", algorithms::RSA_PSS_2048_8192_SHA384_LEGACY_KEY),
    ("PS512", algorithms::RSA_PSS_2048_8192_SHA512_LEGACY_KEY),
];

pub(super) enum Kind {
    /// The variants of one secret, with and without surrounding whitespace.
    Hs256(Vec<hmac::Key>),
    Public {
        name: &'static str,
        algorithm: &'static dyn SignatureVerificationAlgorithm,
        spki: Vec<u8>,
    },
}

impl Kind {
    /// A secret from a file. Surrounding whitespace may be accidental or part of the secret, so each variant counts.
    pub(super) fn secret(bytes: &[u8]) -> Result<Self, String> {
        let text = bytes.strip_suffix(b"\n").unwrap_or(bytes);
        let text = text.strip_suffix(b"\r").unwrap_or(text);
        let meant = if std::str::from_utf8(bytes).is_ok() { text } else { bytes };
        let mut readings = vec![bytes.trim_ascii(), text, bytes];
        readings.dedup();
        readings.retain(|reading| reading.len() >= SHORTEST_SECRET);
        Self::secrets(meant, &readings)
    }

    /// A secret from a key set, whose bytes are unambiguous.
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

    /// Parses a DER `SubjectPublicKeyInfo`.
    pub(super) fn public(spki: &[u8]) -> Result<Self, String> {
        let kind = KINDS.into_iter().find(|(_, algorithm)| {
            // The algorithm id follows two DER headers of at most four bytes each.
            let id = algorithm.public_key_alg_id();
            spki.iter().take(id.len() + 8).copied().collect::<Vec<u8>>().windows(id.len()).any(|w| w == &*id)
        });
        let (name, algorithm) = kind.ok_or("a key of another kind than RSA, P-256 and Ed25519")?;
        if name == RS256 && !RSA_BYTES.contains(&spki.len()) {
            return Err("an RSA key that does not have 2048 to 8192 bits".into());
        }
        Ok(Self::Public { name, algorithm, spki: spki.to_vec() })
    }

    /// Extracts a certificate's key. The dates and the signer are not checked.
    pub(super) fn certified(certificate: &CertificateDer<'_>) -> Result<Self, String> {
        let read =
            webpki::anchor_from_trusted_cert(certificate).map_err(|_| "a certificate that cannot be read")?;
        Self::public(&der::der(der::SEQUENCE, &read.subject_public_key_info))
    }

    /// Restricts the key to the algorithm that its entry in a key set names.
    pub(super) fn only_for(self, alg: &str) -> Result<Self, String> {
        match (OTHER_RSA.into_iter().find(|(name, _)| *name == alg), self) {
            (Some((name, algorithm)), Self::Public { name: RS256, spki, .. }) => {
                Ok(Self::Public { name, algorithm, spki })
            }
            (_, key) if key.signs_with(alg) => Ok(key),
            _ => Err(format!(
                "it signs with {:?}, which is not supported",
                alg.chars().take(20).collect::<String>()
            )),
        }
    }

    pub(super) fn signs_with(&self, alg: &str) -> bool {
        match self {
            Self::Hs256(_) => alg == "HS256",
            // RFC 9864, section 2.2.
            Self::Public { name, .. } => alg == *name || (alg, *name) == ("Ed25519", EDDSA),
        }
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
                self.signs_with(alg)
                    && readings.iter().any(|key| hmac::verify(key, signed, signature).is_ok())
            }
            Self::Public { name, algorithm, spki } => {
                let spki = SubjectPublicKeyInfoDer::from(spki.as_slice());
                let signature =
                    if *name == ES256 { der::signature(signature) } else { Some(signature.to_vec()) };
                let (Ok(key), Some(signature)) = (RawPublicKeyEntity::try_from(&spki), signature) else {
                    return false;
                };
                self.signs_with(alg) && key.verify_signature(*algorithm, signed, &signature).is_ok()
            }
        }
    }
}
