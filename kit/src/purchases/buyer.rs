//! What a user's client calls. It asks the shop outside any transaction, and then lets the receipt's grain credit.

use std::{collections::BTreeMap, time::Duration};

use millet::all::*;

use super::{
    history::PurchaseHistory,
    purchase::{self, Confirmation, Credited, Purchase, REDEEM, Sale},
    receipts::{receipt_of, replayed},
    redeemed::require_import,
    shop::{Product, Shop},
    voided::ensure_polling,
};
use crate::{
    Code, KitError,
    clock::{millis, now_ms},
    keys::sharded,
    quota::Quota,
};

/// Purchases in one answer.
const PAGE_PURCHASES: usize = 20;
/// A user's checks within [`WINDOW`] that credit nothing. Each costs signature checks, or the game's quota at Google.
const MAX_CHECKS: u32 = 60;
const WINDOW: Duration = Duration::from_secs(10 * 60);

/// The grain `kit.Purchases/USER`. It stores nothing.
#[derive(Grain)]
#[grain(options = sharded().idle_after(WINDOW))]
pub struct Purchases {
    checks: Quota,
}

#[millet::grain(name = "kit.Purchases", key = text)]
impl Purchases {
    /// The products, by their ids in the shops.
    #[client]
    async fn catalogue(&self, ctx: &Ctx<Self>) -> CallResult<BTreeMap<String, Product>, KitError> {
        Ok(ctx.resource::<Shop>()?.products.clone())
    }

    /// A UUID for this user, to give to Apple as `appAccountToken` and to Google as the obfuscated account id.
    #[client]
    async fn account_token(&self, ctx: &Ctx<Self>) -> String {
        purchase::account_token(ctx.text_key())
    }

    /// Credits a signed transaction of the App Store. Finish the transaction only after the answer.
    #[client]
    #[idempotent]
    async fn apple(&mut self, ctx: &Ctx<Self>, transaction: String) -> CallResult<Credited, KitError> {
        self.count_check(now_ms(ctx))?;
        let sale = ctx.resource::<Shop>()?.app_store()?.sale(&transaction)?;
        self.credit(ctx, sale, None).await
    }

    /// Credits a purchase token of Google Play. The kit then acknowledges or consumes it; the client must not.
    #[client]
    #[idempotent]
    async fn google(
        &mut self,
        ctx: &Ctx<Self>,
        product: String,
        token: String,
    ) -> CallResult<Credited, KitError> {
        let shop = ctx.resource::<Shop>()?;
        let is_consumable = shop.listed(&product)?.is_consumable;
        self.count_check(now_ms(ctx))?;
        let sale = shop.google_play()?.sale(ctx, &product, &token).await?;
        self.credit(ctx, sale, Some(Confirmation { product, token, is_consumable })).await
    }

    /// Up to 20 purchases, newest first. For more, pass the last `number` as `before`.
    #[client]
    async fn list(&self, ctx: &Ctx<Self>, before: Option<u64>) -> CallResult<Vec<Purchase>, KitError> {
        ctx.get::<PurchaseHistory>(ctx.key()).page(before, PAGE_PURCHASES).await
    }
}

impl Purchases {
    fn count_check(&mut self, now_ms: u64) -> Result<(), KitError> {
        let has_room = self.checks.admit(now_ms, MAX_CHECKS, millis(WINDOW));
        Code::Limit.unless(has_room, "too many receipts; send this one again in ten minutes")
    }

    async fn credit(
        &mut self,
        ctx: &Ctx<Self>,
        mut sale: Sale,
        confirmation: Option<Confirmation>,
    ) -> CallResult<Credited, KitError> {
        let alias = sale.alias.take();
        let mut order = ctx.resource::<Shop>()?.order(sale, ctx.text_key())?;
        require_import(ctx).await?;
        if let Some(alias) = alias {
            let known = receipt_of(ctx, &alias).list().await?;
            if let Some(redeemed) = known.iter().find(|purchase| purchase.shop == REDEEM) {
                return Ok(replayed(redeemed, ctx.text_key())?);
            }
        }
        if confirmation.is_some() {
            ensure_polling(ctx).await?;
        }
        order.confirmation = confirmation;
        let receipt = receipt_of(ctx, &order.purchase.receipt);
        let credited = receipt.claim(order).await?;
        if credited.is_new {
            self.checks.refund();
        }
        Ok(credited)
    }
}
