//! The newest refusals of genuine purchases, for support. Somebody has paid for each, or the game is set up wrongly.
//!
//! Forged and malformed proofs are not here: anybody can make any number of those.

use std::collections::BTreeMap;

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::purchase::{Objection, Order, Sale};
use crate::{KitError, clock::now_ms};

pub(super) const REFUSALS: u64 = 0;
/// A further refusal replaces the oldest.
const KEPT: usize = 1_000;
/// So one user cannot displace the others.
const KEPT_FOR_A_USER: usize = 20;
/// Refusals in one answer.
const PAGE: usize = 20;

/// A genuine purchase that was not credited.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refused {
    /// Rises with each new row.
    pub id: u64,
    /// When it was last refused, in milliseconds since 1970.
    pub at_ms: u64,
    /// How often it was refused.
    pub count: u64,
    /// Who has sent it. `None` for a shop's notification.
    pub user: Option<String>,
    /// `apple` or `google`.
    pub shop: String,
    /// Empty if the shop has not told it.
    pub receipt: String,
    /// The product's id.
    pub product: String,
    /// `setup`, `other_app`, `unsupported`, `unlisted`, `sandbox`, `other_account`, `too_old`, `consumed` or `spent`.
    pub cause: String,
    /// What the sender was told.
    pub message: String,
    /// Whether support can give it to the sender.
    pub is_assignable: bool,
}

/// A page of refusals.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RefusedPage {
    /// Up to 20, newest first.
    pub refused: Vec<Refused>,
    /// All refusals that there have ever been, by cause.
    pub counts: BTreeMap<String, u64>,
}

/// The grain `kit.RefusedPurchases/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::sharded(1)))]
pub struct RefusedPurchases {
    /// An order can hold Google's token.
    #[state("rows", secret, never_restored)]
    rows: Table<u64, (Refused, Option<Order>)>,
    #[state("counts", never_restored)]
    counts: Persistent<BTreeMap<String, u64>>,
}

#[millet::grain(name = "kit.RefusedPurchases", key = int)]
impl RefusedPurchases {
    async fn add(&mut self, ctx: &Ctx<Self>, mut refused: Refused, order: Option<Order>) {
        *self.counts.entry(refused.cause.clone()).or_default() += 1;
        let same = self.id_of(refused.user.as_deref(), &refused.shop, &refused.receipt);
        let of_user = self.ids_where(|row| row.user == refused.user);
        let oldest = match of_user.len() < KEPT_FOR_A_USER {
            true => self.rows.iter().map(|(id, _)| *id).next().filter(|_| self.rows.len() >= KEPT),
            false => of_user.first().copied(),
        };
        let replaced = same.or(oldest).and_then(|id| self.rows.remove(&id));
        let earlier_count = replaced.filter(|_| same.is_some()).map_or(0, |(row, _)| row.count);
        (refused.id, refused.at_ms, refused.count) =
            (self.counts.values().sum(), now_ms(ctx), earlier_count + 1);
        self.rows.insert(refused.id, (refused, order));
    }

    /// The rows below the id `before`, whose user or receipt is `text`, if that is given.
    async fn page(&self, text: Option<String>, before: Option<u64>) -> RefusedPage {
        let matches =
            |row: &Refused| text.is_none() || row.user == text || Some(&row.receipt) == text.as_ref();
        let ids = self.ids_where(|row| before.is_none_or(|before| row.id < before) && matches(row));
        let rows = ids.iter().rev().take(PAGE).filter_map(|id| Some(self.rows.get(id)?.0.clone()));
        RefusedPage { refused: rows.collect(), counts: (*self.counts).clone() }
    }

    /// Removes the row of a purchase that its sender has got after all.
    async fn withdraw(&mut self, user: String, shop: String, receipt: String) {
        if let Some(id) = self.id_of(Some(&user), &shop, &receipt) {
            self.rows.remove(&id);
        }
    }

    /// As `withdraw`, for support's transaction. Returns the row's order.
    #[transaction(join)]
    async fn take(
        &mut self,
        user: String,
        shop: String,
        receipt: String,
    ) -> CallResult<Option<Order>, KitError> {
        let id = self.id_of(Some(&user), &shop, &receipt);
        Ok(id.and_then(|id| self.rows.remove(&id)?.1))
    }

    /// For an erasure.
    #[idempotent]
    async fn forget(&mut self, user: String) {
        for id in self.ids_where(|row| row.user.as_ref() == Some(&user)) {
            self.rows.remove(&id);
        }
    }
}

impl RefusedPurchases {
    /// Oldest first.
    fn ids_where(&self, holds: impl Fn(&Refused) -> bool) -> Vec<u64> {
        self.rows.iter().filter(|(_, (row, _))| holds(row)).map(|(id, _)| *id).collect()
    }

    fn id_of(&self, user: Option<&str>, shop: &str, receipt: &str) -> Option<u64> {
        self.ids_where(|row| row.user.as_deref() == user && row.shop == shop && row.receipt == receipt).pop()
    }
}

/// Logs a refusal, reports it for support, and returns the sender's error. With an `order`, support can credit it.
pub(super) fn refuse(
    ctx: &Ctx<impl Grain>,
    user: Option<&str>,
    sale: &Sale,
    objection: Objection,
    order: Option<Order>,
) -> KitError {
    let (Sale { shop, receipt, product, .. }, Objection { cause, error }) = (sale, objection);
    tracing::warn!(user, shop, receipt, product, cause, why = error.message, "a genuine purchase is refused");
    let refused = Refused {
        user: user.map(str::to_owned),
        shop: shop.clone(),
        receipt: receipt.clone(),
        product: product.clone(),
        cause: cause.to_owned(),
        message: error.message.clone(),
        is_assignable: order.is_some(),
        ..Refused::default()
    };
    // The answer must not wait for a grain that all users share.
    let args = refused_purchases::AddArgs { refused, order };
    if let Err(error) = ctx.get::<RefusedPurchases>(REFUSALS).tell::<refused_purchases::Add>(args) {
        tracing::warn!(%error, "the support desk will not show that refusal");
    }
    error
}

/// As the grain's `page`.
pub(crate) async fn refused(
    ctx: &Ctx<impl Grain>,
    text: Option<String>,
    before: Option<u64>,
) -> Result<RefusedPage, PlatformError> {
    Ok(ctx.get::<RefusedPurchases>(REFUSALS).page(text, before).await?)
}

/// Removes the row of a purchase that is credited now, if it has one.
pub(super) fn withdraw(ctx: &Ctx<impl Grain>, user: &str, sale: &Sale) {
    let (user, shop, receipt) = (user.to_owned(), sale.shop.clone(), sale.receipt.clone());
    let args = refused_purchases::WithdrawArgs { user, shop, receipt };
    // If this is lost, support sees a row whose order changes nothing.
    drop(ctx.get::<RefusedPurchases>(REFUSALS).tell::<refused_purchases::Withdraw>(args));
}
