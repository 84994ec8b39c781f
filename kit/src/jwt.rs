//! Signs the JSON Web Tokens (RFC 7519) with which the kit authenticates itself to Apple and Google.

use aws_lc_rs::{
    error::Unspecified,
    rand::SystemRandom,
    signature::{EcdsaKeyPair, RSA_PKCS1_SHA256, RsaKeyPair},
};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::Value;

/// A private key, named after its algorithm.
#[derive(Clone, Copy)]
pub(crate) enum SigningKey<'a> {
    Rs256(&'a RsaKeyPair),
    /// It must be made for `ECDSA_P256_SHA256_FIXED_SIGNING`.
    Es256(&'a EcdsaKeyPair),
}

/// Returns the token in its compact form. `header` is an object, to which this adds `alg`.
pub(crate) fn sign(key: SigningKey<'_>, mut header: Value, claims: Value) -> Result<String, Unspecified> {
    header["alg"] = Value::from(match key {
        SigningKey::Rs256(_) => "RS256",
        SigningKey::Es256(_) => "ES256",
    });
    let signed = [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    // The library asks for a generator, and ignores it.
    let random = SystemRandom::new();
    let signature = match key {
        SigningKey::Rs256(pair) => {
            let mut signature = vec![0; pair.public_modulus_len()];
            pair.sign(&RSA_PKCS1_SHA256, &random, signed.as_bytes(), &mut signature)?;
            signature
        }
        SigningKey::Es256(pair) => pair.sign(&random, signed.as_bytes())?.as_ref().to_vec(),
    };
    Ok(format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)))
}
