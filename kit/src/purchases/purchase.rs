//! A purchase as a shop confirms it, and as the kit keeps it. Pure.

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::{Code, Goods, KitError, error::check_size, wallet::RECEIPT_BYTES};

pub(super) const APPLE: &str = "apple";
pub(super) const GOOGLE: &str = "google";
/// Stands for the unknown shop of a receipt that a wallet's `redeem` has credited.
pub(super) const REDEEM: &str = "redeem";
/// Units of one purchase. It also bounds the purchase's partial refunds.
pub(super) const MAX_QUANTITY: u64 = 1_000;

/// A receipt that was credited.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Purchase {
    /// Counts a user's purchases, from 1.
    pub number: u64,
    /// `apple`, `google`, the name of an own shop, or `redeem` for a wallet's `redeem`.
    pub shop: String,
    /// The shop's id of the transaction or order.
    pub receipt: String,
    /// Who got the goods; `None` after that user's erasure.
    pub user: Option<String>,
    /// The product's id. Empty for `redeem`.
    pub product: String,
    /// How many units were bought.
    pub quantity: u64,
    /// What was credited.
    pub goods: Goods,
    /// The part of `goods` that refunds have taken back.
    pub refunded: Goods,
    /// When it was recorded, in milliseconds since 1970.
    pub at_ms: u64,
    /// Whether it is a test, for which nobody has paid.
    pub is_sandbox: bool,
}

/// The answer to a valid receipt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Credited {
    /// What the user has got for it.
    pub purchase: Purchase,
    /// False if an earlier call has credited it, also one whose answer was lost.
    pub is_new: bool,
}

/// What a shop has confirmed.
#[derive(Default)]
pub(super) struct Sale {
    pub shop: String,
    pub receipt: String,
    /// Another id of it, which a game may have given to `redeem`.
    pub alias: Option<String>,
    pub product: String,
    pub quantity: u64,
    pub bought_ms: Option<u64>,
    /// What the client has named as its account when it paid.
    pub account_token: Option<String>,
    pub is_sandbox: bool,
    pub is_consumed: bool,
    /// The shop's customer owns it for good, and can restore it.
    pub is_permanent: bool,
    pub confirmation: Option<Confirmation>,
    /// The shop says that it is refunded.
    pub refund: Option<Notice>,
    /// Why it can never be credited.
    pub objection: Option<Objection>,
}

/// Apple counts thousandths of a percent.
pub(super) const WHOLE_SHARE: u64 = 100_000;

/// One notice of a shop about a refund.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Notice {
    /// Everything is refunded, for good.
    Whole,
    /// So much of [`WHOLE_SHARE`] is refunded in all. The latest notice holds, and 0 cancels a refund.
    Share { at_ms: u64, share: u64 },
    /// So many more units are refunded.
    Units { at_ms: u64, count: u64 },
}

/// Why a genuine purchase is refused.
pub(super) struct Objection {
    /// For [`Refused::cause`](super::Refused::cause).
    pub cause: &'static str,
    pub error: KitError,
}

impl Sale {
    pub fn check(&self) -> Result<(), KitError> {
        check_size("the bytes of a receipt", self.receipt.len(), 1..=RECEIPT_BYTES)?;
        Code::Invalid.unless((1..=MAX_QUANTITY).contains(&self.quantity), "the quantity must be 1 to 1,000")
    }
}

/// A sale with its goods and user, for a receipt's grain.
#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    pub purchase: Purchase,
    /// Why it is refused unless it is credited already. Only a node of 0.1.2 sets it.
    pub objection: Option<String>,
    pub confirmation: Option<Confirmation>,
}

impl Order {
    pub(super) fn of(purchase: Purchase, confirmation: Option<Confirmation>) -> Self {
        Self { purchase, objection: None, confirmation }
    }
}

/// What Google Play must be told once the goods are credited.
#[derive(Clone, Serialize, Deserialize)]
pub struct Confirmation {
    pub product: String,
    pub token: String,
    pub is_consumable: bool,
}

/// The SHA-256 of a text, in hexadecimal digits.
pub(super) fn hashed(text: &str) -> String {
    digest(&SHA256, text.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A UUID of version 8 (RFC 9562) that stands for a user at the shops. Stored there, so it must never change.
pub(super) fn account_token(user: &str) -> String {
    let hex = hashed(&format!("kit.Purchases/{user}"));
    format!("{}-{}-8{}-8{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..32])
}
