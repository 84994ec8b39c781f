//! A stand-in for the App Store: it signs transactions and notifications. The torture's live game uses it too.

use aws_lc_rs::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair},
};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType, IsCa, KeyPair};
use serde_json::{Value, json};

use super::APP;

pub const SIGNED_MS: u64 = 1_800_000_000_000;
pub const LEAF: &[u64] = &[1, 2, 840, 113_635, 100, 6, 11, 1];
pub const INTERMEDIATE: &[u64] = &[1, 2, 840, 113_635, 100, 6, 2, 1];
pub const UNMARKED: &[u64] = &[1, 2, 840, 113_635, 100, 6, 99];

pub type Authority = CertifiedIssuer<'static, KeyPair>;

pub struct Signer {
    pub root: Vec<u8>,
    pub header: Value,
    pub key: EcdsaKeyPair,
}

fn params(name: &str, marker: &[u64]) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca =
        if name == "leaf" { IsCa::ExplicitNoCa } else { IsCa::Ca(BasicConstraints::Unconstrained) };
    params.not_before = rcgen::date_time_ymd(2020, 1, 1);
    params.not_after = rcgen::date_time_ymd(2030, 1, 1);
    params.custom_extensions.push(CustomExtension::from_oid_content(marker, vec![5, 0]));
    params
}

fn authority_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap()
}

pub fn new_root() -> Authority {
    Authority::self_signed(params("root", UNMARKED), authority_key()).unwrap()
}

impl Signer {
    pub fn genuine() -> Self {
        Self::under(&new_root(), INTERMEDIATE, LEAF)
    }

    pub fn under(root: &Authority, issuer_marker: &[u64], leaf_marker: &[u64]) -> Self {
        let issuer = Authority::signed_by(params("issuer", issuer_marker), authority_key(), root).unwrap();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let leaf = params("leaf", leaf_marker).signed_by(&key, &issuer).unwrap();
        let chain = [leaf.der(), issuer.der(), root.der()].map(|der| STANDARD.encode(der));
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key.serialize_der()).unwrap();
        Self { root: root.der().to_vec(), header: json!({ "alg": "ES256", "x5c": chain }), key }
    }

    pub fn sign(&self, payload: &Value) -> String {
        let signed = [&self.header, payload].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// A purchase of 100 gold, with these fields changed.
    pub fn transaction(&self, id: u64, changes: Value) -> String {
        let mut payload = json!({
            "transactionId": id.to_string(), "originalTransactionId": id.to_string(), "bundleId": APP,
            "productId": "gold_100", "type": "Consumable", "quantity": 1, "inAppOwnershipType": "PURCHASED",
            "environment": "Production", "purchaseDate": SIGNED_MS, "signedDate": SIGNED_MS,
        });
        payload.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        self.sign(&payload)
    }

    pub fn notification(&self, kind: &str, later_ms: u64, transaction: &str) -> String {
        let data = json!({ "bundleId": APP, "signedTransactionInfo": transaction });
        self.sign(&json!({ "notificationType": kind, "signedDate": SIGNED_MS + later_ms, "data": data }))
    }
}
