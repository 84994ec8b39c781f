//! Reads the App Store's signed transactions (StoreKit 2) and server notifications (version 2). It asks no server. Pure.

mod jws;

use rustls::pki_types::{CertificateDer, TrustAnchor, pem::PemObject as _};
use serde::Deserialize;

use super::purchase::{APPLE, Notice, Objection, Sale, WHOLE_SHARE};
use crate::{Code, KitError};

const CONSUMABLE: &str = "Consumable";
const NON_CONSUMABLE: &str = "Non-Consumable";

/// A game in Apple's App Store.
#[derive(Clone)]
pub struct AppStore {
    bundle_id: String,
    roots: Vec<TrustAnchor<'static>>,
}

/// Apple's `JWSTransactionDecodedPayload`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Transaction {
    transaction_id: String,
    original_transaction_id: String,
    bundle_id: String,
    product_id: String,
    environment: String,
    #[serde(rename = "type")]
    kind: String,
    purchase_date: u64,
    quantity: Option<u64>,
    in_app_ownership_type: Option<String>,
    app_account_token: Option<String>,
    revocation_date: Option<u64>,
    revocation_percentage: Option<u64>,
}

/// Apple's `responseBodyV2DecodedPayload`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Notification {
    notification_type: String,
    signed_date: u64,
    /// Each type has one of these four.
    #[serde(alias = "summary", alias = "externalPurchaseToken", alias = "appData")]
    data: Option<NotificationData>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NotificationData {
    bundle_id: Option<String>,
    signed_transaction_info: Option<String>,
}

impl AppStore {
    /// Takes the app's bundle id, and the file of the certificate "Apple Root CA - G3": DER, or PEM with one root or more.
    ///
    /// # Errors
    /// `Invalid` if `roots` is not such a file.
    pub fn new(bundle_id: &str, roots: &[u8]) -> Result<Self, KitError> {
        let invalid = || Code::Invalid.error("Apple's root must be a certificate in DER or PEM");
        let from_pem: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(roots).collect();
        let mut certificates = from_pem.map_err(|_| invalid())?;
        if certificates.is_empty() {
            certificates.push(CertificateDer::from(roots.to_vec()));
        }
        let mut roots = Vec::new();
        for certificate in &certificates {
            roots.push(webpki::anchor_from_trusted_cert(certificate).map_err(|_| invalid())?.to_owned());
        }
        Ok(Self { bundle_id: bundle_id.to_owned(), roots })
    }

    pub(super) fn sale(&self, signed: &str) -> Result<Sale, KitError> {
        let transaction: Transaction = jws::verify(signed, &self.roots)?;
        let refund = transaction.revocation_date.map(|at_ms| transaction.refund(at_ms));
        Ok(Sale { refund, ..self.read(transaction) })
    }

    /// The sale that a notification is about, with its refund or its objection. `None` for one that needs no action.
    pub(super) fn notice(&self, signed: &str) -> Result<Option<Sale>, KitError> {
        let Notification { notification_type, signed_date, data } = jws::verify(signed, &self.roots)?;
        let bundle_id = data.as_ref().and_then(|data| data.bundle_id.as_deref());
        if let Some(objection) = bundle_id.and_then(|id| self.other_app(id)) {
            return Ok(Some(Sale { shop: APPLE.to_owned(), objection: Some(objection), ..Sale::default() }));
        }
        let is_refund = match notification_type.as_str() {
            "REFUND" => true,
            "REFUND_REVERSED" => false,
            _ => return Ok(None),
        };
        let inner = data.and_then(|data| data.signed_transaction_info);
        let inner = inner.ok_or_else(|| Code::Invalid.error("this refund has no signedTransactionInfo"))?;
        let transaction: Transaction = jws::verify(&inner, &self.roots)?;
        let refund = if is_refund {
            transaction.refund(signed_date)
        } else {
            Notice::Share { at_ms: signed_date, share: 0 }
        };
        let (objection, is_one_time) = (self.other_app(&transaction.bundle_id), transaction.is_one_time());
        let needs_action = is_one_time || objection.is_some();
        Ok(needs_action.then(|| Sale { refund: Some(refund), objection, ..self.read(transaction) }))
    }

    fn read(&self, transaction: Transaction) -> Sale {
        let (receipt, is_sandbox) = (transaction.receipt(), transaction.is_sandbox());
        Sale {
            objection: self.other_app(&transaction.bundle_id).or_else(|| transaction.unsupported()),
            shop: APPLE.to_owned(),
            alias: (transaction.transaction_id != receipt).then_some(transaction.transaction_id),
            receipt,
            product: transaction.product_id,
            quantity: transaction.quantity.unwrap_or(1),
            bought_ms: Some(transaction.purchase_date),
            account_token: transaction.app_account_token.filter(|token| !token.is_empty()),
            is_sandbox,
            is_permanent: transaction.kind == NON_CONSUMABLE,
            ..Sale::default()
        }
    }

    fn other_app(&self, bundle_id: &str) -> Option<Objection> {
        let why =
            || format!("this is for another app: {bundle_id}, while AppStore::new has {}", self.bundle_id);
        (bundle_id != self.bundle_id)
            .then(|| Objection { cause: "other_app", error: Code::Forbidden.error(why()) })
    }
}

impl Transaction {
    fn unsupported(&self) -> Option<Objection> {
        let error = if !self.is_one_time() {
            Code::Invalid.error("this is a subscription; the shop takes only one-time purchases")
        } else if self.in_app_ownership_type.as_deref().is_some_and(|owner| owner != "PURCHASED") {
            Code::Forbidden.error("this purchase is shared; only its buyer gets the goods")
        } else {
            return None;
        };
        Some(Objection { cause: "unsupported", error })
    }

    fn refund(&self, at_ms: u64) -> Notice {
        Notice::Share { at_ms, share: self.revocation_percentage.unwrap_or(WHOLE_SHARE) }
    }

    fn is_one_time(&self) -> bool {
        self.kind == CONSUMABLE || self.kind == NON_CONSUMABLE
    }

    fn is_sandbox(&self) -> bool {
        self.environment != "Production"
    }

    /// A restored purchase can have a new transaction id, and a sandbox's id must not use up a paid one.
    fn receipt(&self) -> String {
        let id = if self.kind == CONSUMABLE { &self.transaction_id } else { &self.original_transaction_id };
        if self.is_sandbox() { format!("sandbox-{id}") } else { id.clone() }
    }
}
