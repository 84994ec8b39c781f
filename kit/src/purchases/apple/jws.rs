//! Verifies what the App Store has signed: a JWS (RFC 7515) with ES256 and its certificate chain in `x5c`. Pure.
//!
//! Apple's root also stands behind the certificates of every developer. Only two marker extensions tell the App Store's
//! chain from those. Certificates must be valid at `signedDate`, as in the offline mode of Apple's own server library.

use std::time::Duration;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use serde::{Deserialize, de::DeserializeOwned};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, KeyUsage};
use yasna::{ASN1Result, Tag, models::TaggedDerValue};

use crate::{Code, KitError, error::check_size};

/// A notification holds up to three chains.
const JWS_BYTES: usize = 64 << 10;
const LEAF_MARKER: &[u64] = &[1, 2, 840, 113_635, 100, 6, 11, 1];
const INTERMEDIATE_MARKER: &[u64] = &[1, 2, 840, 113_635, 100, 6, 2, 1];
/// `anyExtendedKeyUsage`, 2.5.29.37.0. A certificate that is restricted to other uses is refused.
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 0x25, 0x00];

#[derive(Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    x5c: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Dated {
    signed_date: u64,
}

#[derive(Deserialize)]
struct Made {
    environment: String,
}

/// The payload, if the App Store has signed it.
pub(super) fn verify<T: DeserializeOwned>(jws: &str, roots: &[TrustAnchor<'_>]) -> Result<T, KitError> {
    check_size("the bytes of Apple's signed data", jws.len(), 1..=JWS_BYTES)?;
    let (signed, signature) = jws.rsplit_once('.').ok_or_else(malformed)?;
    let (header, payload) = signed.split_once('.').ok_or_else(malformed)?;
    if decode(payload).is_ok_and(|Made { environment }| environment == "Xcode") {
        let why =
            "Xcode's local StoreKit testing has signed this; turn its configuration off, and use the sandbox";
        return Err(Code::Invalid.error(why));
    }
    let (Header { alg, x5c }, Dated { signed_date }) = (decode(header)?, decode(payload)?);
    // The third certificate is a root, and proves nothing.
    let ("ES256", [leaf, intermediate, _]) = (alg.as_str(), x5c.as_slice()) else {
        return Err(forged("it needs ES256 and three certificates"));
    };
    let (leaf, intermediates) = (certificate(leaf)?, [certificate(intermediate)?]);
    let signer = EndEntityCert::try_from(&leaf).map_err(|_| malformed())?;
    let time = UnixTime::since_unix_epoch(Duration::from_millis(signed_date));
    let usage = KeyUsage::required_if_present(ANY_USAGE);
    let path = signer
        .verify_for_usage(ALL_VERIFICATION_ALGS, roots, &intermediates, time, usage, None, None)
        .map_err(|error| forged(&format!("its chain does not lead to the game's root ({error})")))?;
    let has_marked_issuer =
        path.intermediate_certificates().any(|issuer| has_extension(&issuer.der(), INTERMEDIATE_MARKER));
    if !has_marked_issuer || !has_extension(&leaf, LEAF_MARKER) {
        return Err(forged("its certificates lack the App Store's markers"));
    }
    let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| malformed())?;
    UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, signer.subject_public_key_info())
        .verify(signed.as_bytes(), &signature)
        .map_err(|_| forged("its signature is wrong"))?;
    decode(payload)
}

fn decode<T: DeserializeOwned>(part: &str) -> Result<T, KitError> {
    let json = URL_SAFE_NO_PAD.decode(part).map_err(|_| malformed())?;
    serde_json::from_slice(&json).map_err(|_| malformed())
}

fn certificate(text: &str) -> Result<CertificateDer<'static>, KitError> {
    STANDARD.decode(text).map(CertificateDer::from).map_err(|_| malformed())
}

fn has_extension(certificate: &[u8], id: &[u64]) -> bool {
    extension_ids(certificate).is_ok_and(|ids| ids.iter().any(|found| found == id))
}

/// The extensions are in the field `[3]` of the certificate's signed part (RFC 5280, 4.1).
fn extension_ids(certificate: &[u8]) -> ASN1Result<Vec<Vec<u64>>> {
    let fields: Vec<TaggedDerValue> = yasna::parse_der(&first_element(certificate)?, |signed| {
        signed.collect_sequence_of(|field| field.read_tagged_der())
    })?;
    let Some(extensions) = fields.iter().find(|field| field.tag() == Tag::context(3)) else {
        return Ok(Vec::new());
    };
    let mut ids = Vec::new();
    for extension in elements(extensions.value())? {
        ids.push(yasna::parse_der(&first_element(&extension)?, |id| id.read_oid())?.into_components());
    }
    Ok(ids)
}

fn elements(sequence: &[u8]) -> ASN1Result<Vec<Vec<u8>>> {
    yasna::parse_der(sequence, |reader| reader.collect_sequence_of(|element| element.read_der()))
}

fn first_element(sequence: &[u8]) -> ASN1Result<Vec<u8>> {
    Ok(elements(sequence)?.into_iter().next().unwrap_or_default())
}

fn malformed() -> KitError {
    Code::Invalid.error("this is not a transaction's jwsRepresentation, or a notification's signedPayload")
}

fn forged(why: &str) -> KitError {
    Code::Forbidden.error(format!("the App Store has not signed this: {why}"))
}
