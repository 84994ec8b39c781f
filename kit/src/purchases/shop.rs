//! What a game sells, where, and to whom. It turns a sale that a shop has confirmed into an order. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::SystemTime,
};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    apple::AppStore,
    change::Change,
    google::GooglePlay,
    purchase::{APPLE, GOOGLE, Objection, Order, Purchase, REDEEM, Sale, account_token},
    receipts::{OnChange, Receipt, ReceiptSettings},
};
use crate::{Code, Goods, KitError, clock::unix_ms};

/// A client gets the whole catalogue in one answer.
const MAX_PRODUCTS: usize = 1_000;
const PRODUCT_KINDS: usize = 16;
const ID_BYTES: usize = 150;

/// The catalogue, and the shops that sell it. Give it to `Kit::shop`.
#[derive(Clone, Default)]
#[must_use]
pub struct Shop {
    pub(super) products: BTreeMap<String, Product>,
    apple: Option<AppStore>,
    google: Option<GooglePlay>,
    own: BTreeSet<String>,
    allows_sandbox: bool,
    testers: BTreeSet<String>,
    checks_account_tokens: bool,
    since_ms: u64,
    pub(super) moves_on_restore: bool,
    on_change: Option<OnChange>,
}

/// An entry of the catalogue. Prices are set in the shops.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Product {
    /// What one unit credits: 1 to 16 kinds.
    pub goods: Goods,
    /// Whether it is consumed at Google Play, so that the user can buy it again.
    pub is_consumable: bool,
}

impl Product {
    /// A product that a user can buy many times, such as gems.
    pub fn consumable(goods: impl Into<Goods>) -> Self {
        Self { goods: goods.into(), is_consumable: true }
    }

    /// A product that a shop sells to each of its customers once, such as the removal of ads.
    pub fn permanent(goods: impl Into<Goods>) -> Self {
        Self { goods: goods.into(), is_consumable: false }
    }
}

impl Shop {
    /// No product and no shop yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a product under the id that it has in the shops.
    ///
    /// # Panics
    /// If the id is taken, or is not 1 to 150 ASCII letters, digits, `.`, `_` and `-`. If the product does not have 1 to
    /// 16 kinds of goods, each with an amount. Beyond 1,000 products.
    pub fn product(mut self, id: &str, product: Product) -> Self {
        let goods = &product.goods;
        assert!(
            !goods.is_empty()
                && goods.check(PRODUCT_KINDS).is_ok()
                && goods.0.values().all(|amount| *amount > 0),
            "the product {id} needs 1 to {PRODUCT_KINDS} kinds of goods that fit a wallet, each with an amount"
        );
        assert!(self.products.insert(checked(id), product).is_none(), "the product {id} is declared twice");
        assert!(self.products.len() <= MAX_PRODUCTS, "a catalogue has at most {MAX_PRODUCTS} products");
        self
    }

    /// Takes the signed transactions of Apple's App Store.
    pub fn apple(self, store: AppStore) -> Self {
        Self { apple: Some(store), ..self }
    }

    /// Takes the purchase tokens of Google Play.
    pub fn google(self, play: GooglePlay) -> Self {
        Self { google: Some(play), ..self }
    }

    /// Adds a shop whose payments the game checks itself, and then reports to `kit.Cashier`. Never rename it: its
    /// receipts would count again.
    ///
    /// # Panics
    /// For `apple`, `google`, `redeem`, and a name that could not be a product's id.
    pub fn own(mut self, name: &str) -> Self {
        assert!(![APPLE, GOOGLE, REDEEM].contains(&name), "the kit uses the name {name}; choose another");
        self.own.insert(checked(name));
        self
    }

    /// Credits everybody's sandbox and test purchases, which cost nothing. For a test cluster.
    pub fn allow_sandbox(self) -> Self {
        Self { allows_sandbox: true, ..self }
    }

    /// Credits the sandbox and test purchases of the user with this id, such as the account for a shop's review.
    pub fn allow_sandbox_for(mut self, user: &str) -> Self {
        self.testers.insert(user.to_owned());
        self
    }

    /// Refuses a purchase that carries anything but its sender's `account_token`. One that carries nothing, as after a
    /// promo code, is still taken.
    pub fn check_account_tokens(self) -> Self {
        Self { checks_account_tokens: true, ..self }
    }

    /// Refuses what was bought from Apple or Google before this time, because another back end has credited it.
    pub fn since(self, time: SystemTime) -> Self {
        Self { since_ms: unix_ms(time), ..self }
    }

    /// Moves a permanent product to the account that sends its receipt, as "restore purchases" needs after a reinstall.
    /// Without this, only support moves it, and only one whose account is erased goes to the next sender.
    pub fn move_on_restore(self) -> Self {
        Self { moves_on_restore: true, ..self }
    }

    /// Calls `hook` in each transaction in which a purchase changes a wallet. It may run again after a fault, and only its
    /// sends take effect exactly once. Its error refuses the change.
    pub fn on_change(
        self,
        hook: impl Fn(&Ctx<Receipt>, &Change) -> Result<(), PlatformError> + Send + Sync + 'static,
    ) -> Self {
        Self { on_change: Some(Arc::new(hook)), ..self }
    }

    pub(super) fn for_receipts(&self) -> ReceiptSettings {
        let permanent = self.products.iter().filter(|(_, product)| !product.is_consumable);
        ReceiptSettings {
            permanent: permanent.map(|(id, _)| id.clone()).collect(),
            google: self.google_play().cloned(),
            on_change: self.on_change.clone(),
        }
    }

    pub(super) fn app_store(&self) -> Result<&AppStore, KitError> {
        self.apple.as_ref().ok_or_else(|| Code::NotFound.error("this game has no App Store; add Shop::apple"))
    }

    pub(super) fn google_play(&self) -> Result<&GooglePlay, KitError> {
        self.google
            .as_ref()
            .ok_or_else(|| Code::NotFound.error("this game has no Google Play; add Shop::google"))
    }

    pub(super) fn require_own(&self, name: &str) -> Result<(), KitError> {
        Code::NotFound.unless(self.own.contains(name), "there is no such shop; use a name given to Shop::own")
    }

    pub(super) fn takes_sandbox_of(&self, user: &str) -> bool {
        self.allows_sandbox || self.testers.contains(user)
    }

    /// Fails if the catalogue has no goods for it.
    pub(super) fn order(&self, sale: &Sale, user: &str) -> Result<Order, KitError> {
        let missing =
            || Code::NotFound.error("the catalogue has no such product; this call has not used the receipt");
        let mut goods = self.products.get(&sale.product).ok_or_else(missing)?.goods.clone();
        goods.0.values_mut().for_each(|amount| *amount = amount.saturating_mul(sale.quantity));
        goods.check(PRODUCT_KINDS)?;
        let purchase = Purchase {
            shop: sale.shop.clone(),
            receipt: sale.receipt.clone(),
            user: Some(user.to_owned()),
            product: sale.product.clone(),
            quantity: sale.quantity,
            goods,
            is_sandbox: sale.is_sandbox,
            ..Purchase::default()
        };
        Ok(Order::of(purchase, sale.confirmation.clone()))
    }

    /// Why a receipt that nobody has used is not credited, unless support does it.
    pub(super) fn objection(&self, sale: &Sale, user: &str) -> Option<Objection> {
        let is_own =
            sale.account_token.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(&account_token(user)));
        let (cause, error) = if self.checks_account_tokens && !is_own {
            let why = "this was bought for another account; log in to that, or ask the game's support";
            ("other_account", Code::Forbidden.error(why))
        } else if sale.bought_ms.is_some_and(|ms| ms < self.since_ms) {
            (
                "too_old",
                Code::Conflict.error("this purchase is older than the game's shop; ask the game's support"),
            )
        } else if sale.is_consumed {
            ("consumed", Code::Conflict.error("this purchase was consumed elsewhere; ask the game's support"))
        } else {
            return None;
        };
        Some(Objection { cause, error })
    }
}

fn checked(id: &str) -> String {
    let is_plain = id.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    assert!(
        is_plain && (1..=ID_BYTES).contains(&id.len()),
        "{id:?} must be 1 to {ID_BYTES} ASCII letters, digits, ., _ and -"
    );
    id.to_owned()
}
