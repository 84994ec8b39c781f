//! The answers of the Google Play Developer API v3, and what they mean for the kit. Pure.

use serde::{Deserialize, Deserializer, de::Error as _};

use crate::purchases::purchase::{GOOGLE, Notice, Sale};

/// What Google Play says of a token.
pub(crate) enum LookUp {
    Found(PlayPurchase),
    /// It is forged, or gone.
    Unknown,
    OtherApp,
    /// Google refuses the game itself. The text says what to check.
    Misconfigured(String),
}

pub(crate) struct PlayPurchase {
    pub state: PlayState,
    /// A promo code may have none.
    pub order_id: Option<String>,
    /// One for each product.
    pub lines: Vec<Line>,
    bought_ms: Option<u64>,
    account_token: Option<String>,
    is_sandbox: bool,
    is_acknowledged: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub(crate) enum PlayState {
    #[serde(rename = "PURCHASED")]
    Paid,
    #[serde(rename = "CANCELLED")]
    Cancelled,
    /// Also a state that Google adds later: it credits nothing, and is asked about again.
    #[serde(other)]
    Pending,
}

pub(crate) struct Line {
    pub product: String,
    pub is_consumed: bool,
    quantity: u64,
}

/// The answer of `purchases.productsv2.getproductpurchasev2`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProductPurchaseV2 {
    purchase_state_context: StateContext,
    #[serde(default)]
    product_line_item: Vec<LineItem>,
    purchase_completion_time: Option<String>,
    acknowledgement_state: Option<String>,
    test_purchase_context: Option<serde::de::IgnoredAny>,
    order_id: Option<String>,
    obfuscated_external_account_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StateContext {
    purchase_state: PlayState,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LineItem {
    product_id: String,
    #[serde(default)]
    product_offer_details: OfferDetails,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OfferDetails {
    quantity: Option<u64>,
    consumption_state: Option<String>,
}

/// The answer of `purchases.products.get`, which is all that a game's stand-in for 0.1.2 knows.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ProductPurchase {
    /// 0 is paid, and 1 is cancelled.
    purchase_state: u32,
    #[serde(default, deserialize_with = "decimal")]
    purchase_time_millis: u64,
    /// 1 once it is done.
    consumption_state: Option<u32>,
    acknowledgement_state: Option<u32>,
    /// 0 is a licence tester's.
    purchase_type: Option<u32>,
    order_id: Option<String>,
    product_id: Option<String>,
    quantity: Option<u64>,
    obfuscated_external_account_id: Option<String>,
}

/// The answer of `purchases.voidedpurchases.list`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct VoidedPage {
    #[serde(default)]
    pub voided_purchases: Vec<Voided>,
    token_pagination: Option<Pagination>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Pagination {
    next_page_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Voided {
    #[serde(default)]
    pub purchase_token: String,
    order_id: Option<String>,
    #[serde(default, deserialize_with = "decimal")]
    voided_time_millis: u64,
    /// Only in a partial refund.
    voided_quantity: Option<u64>,
}

impl LookUp {
    /// `None` for an answer that says nothing about the token or the game, such as an outage's.
    pub(super) fn read(status: u16, body: &[u8], product: &str) -> Option<Self> {
        if status == 200 {
            let purchase = match serde_json::from_slice::<ProductPurchaseV2>(body) {
                Ok(purchase) => purchase.read()?,
                Err(_) => serde_json::from_slice::<ProductPurchase>(body).ok()?.read(product),
            };
            return Some(Self::Found(purchase));
        }
        let error: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
        let reason = error["error"]["errors"][0]["reason"].as_str().unwrap_or_default();
        let check = |what| {
            let reason = String::from_iter(reason.chars().take(64));
            Some(Self::Misconfigured(format!("Google Play answers HTTP {status} {reason}; check {what}")))
        };
        match (status, reason) {
            (_, "applicationNotFound") => check("the package name in GooglePlay::new"),
            (_, "purchaseTokenDoesNotMatchPackageName") => Some(Self::OtherApp),
            (401 | 403, _) => check("the service account's key, rights and quota"),
            (400 | 404 | 410, _) => Some(Self::Unknown),
            _ => None,
        }
    }
}

impl ProductPurchaseV2 {
    fn read(self) -> Option<PlayPurchase> {
        let time =
            self.purchase_completion_time.map(|text| text.parse::<jiff::Timestamp>()).transpose().ok()?;
        let line = |LineItem { product_id, product_offer_details: offer }| Line {
            product: product_id,
            is_consumed: offer.consumption_state.as_deref() == Some("CONSUMPTION_STATE_CONSUMED"),
            quantity: offer.quantity.unwrap_or(1),
        };
        Some(PlayPurchase {
            state: self.purchase_state_context.purchase_state,
            order_id: given(self.order_id),
            lines: self.product_line_item.into_iter().map(line).collect(),
            bought_ms: time.map(|time| time.as_millisecond().try_into().unwrap_or(0)),
            account_token: given(self.obfuscated_external_account_id),
            is_sandbox: self.test_purchase_context.is_some(),
            is_acknowledged: self.acknowledgement_state.as_deref()
                == Some("ACKNOWLEDGEMENT_STATE_ACKNOWLEDGED"),
        })
    }
}

impl ProductPurchase {
    fn read(self, product: &str) -> PlayPurchase {
        let line = Line {
            product: self.product_id.unwrap_or_else(|| product.to_owned()),
            is_consumed: self.consumption_state == Some(1),
            quantity: self.quantity.unwrap_or(1),
        };
        PlayPurchase {
            state: match self.purchase_state {
                0 => PlayState::Paid,
                1 => PlayState::Cancelled,
                _ => PlayState::Pending,
            },
            order_id: given(self.order_id),
            lines: vec![line],
            bought_ms: Some(self.purchase_time_millis),
            account_token: given(self.obfuscated_external_account_id),
            is_sandbox: self.purchase_type == Some(0),
            is_acknowledged: self.acknowledgement_state == Some(1),
        }
    }
}

impl PlayPurchase {
    /// One product's sale, still without its receipt.
    pub(crate) fn sale(&self, line: &Line) -> Sale {
        Sale {
            shop: GOOGLE.to_owned(),
            product: line.product.clone(),
            quantity: line.quantity,
            bought_ms: self.bought_ms,
            account_token: self.account_token.clone(),
            is_sandbox: self.is_sandbox,
            ..Sale::default()
        }
    }

    pub(super) fn is_confirmed(&self, product: &str, is_consumable: bool) -> bool {
        let is_consumed = self.lines.iter().any(|line| line.product == product && line.is_consumed);
        if is_consumable { is_consumed } else { self.is_acknowledged }
    }
}

impl VoidedPage {
    pub(crate) fn next_token(self) -> Option<String> {
        self.token_pagination?.next_page_token.filter(|token| !token.is_empty())
    }
}

impl Voided {
    pub(crate) fn order_id(&self) -> Option<String> {
        given(self.order_id.clone())
    }

    pub(crate) fn notice(&self) -> Notice {
        let at_ms = self.voided_time_millis;
        self.voided_quantity
            .filter(|count| *count > 0)
            .map_or(Notice::Whole, |count| Notice::Units { at_ms, count })
    }
}

fn given(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

/// Google writes 64-bit integers as text.
fn decimal<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
}
