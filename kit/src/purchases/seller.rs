//! What a game's servers and grains call: the sales of its own shops, refunds, and the search for a receipt.
//! No client can call it.

use millet::all::*;

use super::{
    crediting::record_refund,
    permits::allow_sandbox,
    purchase::{APPLE, Credited, GOOGLE, Notice, Purchase, REDEEM, Sale},
    receipts::{aliased_receipt, credited_in, receipt_of},
    redeemed::{IMPORT, ReceiptImport, require_import},
    refusals::{REFUSALS, RefusedPurchases, refuse},
    shop::Shop,
};
use crate::{Code, KitError, accounts, error::check_size, keys::user_key, wallet::RECEIPT_BYTES};

/// A key for the cashier, which ignores it.
pub const CASHIER: u64 = 0;
/// Calls that one node runs at a time.
const WORKERS: u16 = 32;

/// The resource that says whether a buyer's id can be checked.
pub(super) struct HasAccounts(pub bool);

/// The grain `kit.Cashier/0`. It is a pool, so it joins no transaction and receives no send. Every method is safe to retry.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::pool(WORKERS)))]
pub struct Cashier;

#[millet::grain(name = "kit.Cashier", key = int)]
impl Cashier {
    /// Credits a sale of an own shop, whose payment the caller has checked. `Conflict` if the receipt is refunded, or
    /// was used for another user or product. In a game with accounts, `NotFound` for an id without one.
    #[idempotent]
    async fn credit(
        &mut self,
        ctx: &Ctx<Self>,
        shop: String,
        receipt: String,
        user: String,
        product: String,
        quantity: u64,
    ) -> CallResult<Credited, KitError> {
        let rules = ctx.resource::<Shop>()?;
        rules.require_own(&shop)?;
        user_key(&user)?;
        let grain = receipt_of(ctx, &receipt);
        let sale = Sale { shop, receipt, product: product.clone(), quantity, ..Sale::default() };
        sale.check()?;
        let order = rules.order(&sale, &user)?;
        if ctx.resource::<HasAccounts>()?.0 {
            let exists = accounts::exists(ctx, &user).await?;
            Code::NotFound.unless(exists, "no account has this id; this call has not used the receipt")?;
        }
        require_import(ctx).await?;
        let credited = grain.claim(order).await?;
        let known = &credited.purchase;
        Code::Conflict.unless(
            known.shop == REDEEM || (known.product == product && known.quantity == quantity),
            "this receipt was used for another product or quantity; give each line of an order its own",
        )?;
        Ok(credited)
    }

    /// Takes back all goods of a purchase in any shop, for good. Those that are spent become a debt. It pays no money
    /// back. `None`, with a warning in the log, if the receipt was not credited; it then never will be.
    #[idempotent]
    async fn refund(
        &mut self,
        ctx: &Ctx<Self>,
        shop: String,
        receipt: String,
    ) -> CallResult<Option<Purchase>, KitError> {
        let purchase = refund(ctx, shop.clone(), &receipt).await?;
        if purchase.is_none() {
            tracing::warn!(shop, receipt, "a refund names no credited purchase; check its shop and receipt");
        }
        Ok(purchase)
    }

    /// Takes an App Store Server Notification of version 2. It acts on `REFUND` and `REFUND_REVERSED`.
    // The argument travels under Apple's name, so Apple's request body is a valid call.
    #[idempotent]
    async fn apple_notification(
        &mut self,
        ctx: &Ctx<Self>,
        #[formerly(signedPayload)] signed_payload: String,
    ) -> CallResult<(), KitError> {
        let Some(mut sale) = ctx.resource::<Shop>()?.app_store()?.notice(&signed_payload)? else {
            return Ok(());
        };
        match (sale.objection.take(), sale.refund) {
            (Some(objection), _) => Err(refuse(ctx, None, &sale, objection, None).into()),
            (None, Some(notice)) => record_refund(ctx, &sale, notice).await,
            (None, None) => Ok(()),
        }
    }

    /// Credits up to `count` sandbox purchases within so many seconds: of one user, or of all users together. It replaces
    /// the earlier permit, so a `count` of 0 ends that. The bounds are 200 purchases, and 30 days.
    #[idempotent]
    async fn allow_sandbox(
        &mut self,
        ctx: &Ctx<Self>,
        user: Option<String>,
        seconds: u64,
        count: u32,
    ) -> CallResult<(), KitError> {
        allow_sandbox(ctx, user, seconds, count).await
    }

    /// The purchases with this receipt or order id, one at most for each shop.
    async fn find(&self, ctx: &Ctx<Self>, receipt: String) -> CallResult<Vec<Purchase>, KitError> {
        let mut purchases = receipt_of(ctx, &receipt).list().await?;
        if let Some(receipt) = aliased_receipt(ctx, &receipt).await? {
            purchases.extend(credited_in(ctx, GOOGLE, &receipt).await?);
        }
        Ok(purchases)
    }

    /// Starts the import of the receipts that wallets have redeemed, if it never ran or `again`. True once it has ended.
    #[idempotent]
    async fn import_redeemed(&mut self, ctx: &Ctx<Self>, again: bool) -> CallResult<bool, KitError> {
        ctx.get::<ReceiptImport>(IMPORT).start(again).await
    }
}

/// As the cashier's `refund`, and joins the caller's transaction.
pub(crate) async fn refund(
    ctx: &Ctx<impl Grain>,
    shop: String,
    receipt: &str,
) -> CallResult<Option<Purchase>, KitError> {
    Code::Invalid
        .unless(shop != REDEEM, "a wallet's `redeem` has credited this; reverse its ledger entry")?;
    if shop != APPLE && shop != GOOGLE {
        ctx.resource::<Shop>()?.require_own(&shop)?;
    }
    check_size("the bytes of a receipt", receipt.len(), 1..=RECEIPT_BYTES)?;
    receipt_of(ctx, receipt).refund(shop, Notice::Whole).await
}

/// Within a transaction: gives a user a purchase that another account has, or that was refused to this user.
pub(crate) async fn assign(
    ctx: &Ctx<impl Grain>,
    user: String,
    shop: String,
    receipt: String,
) -> CallResult<(), KitError> {
    Code::Invalid.unless(shop != REDEEM, "a wallet's `redeem` has credited this; grant its goods")?;
    check_size("the bytes of a receipt", receipt.len(), 1..=RECEIPT_BYTES)?;
    let receipt = aliased_receipt(ctx, &receipt).await?.filter(|_| shop == GOOGLE).unwrap_or(receipt);
    let grain = receipt_of(ctx, &receipt);
    let refused = ctx.get::<RefusedPurchases>(REFUSALS).take(user.clone(), shop.clone(), receipt).await?;
    grain.assign(shop, user, refused).await.map(drop)
}

pub(super) fn open_to(node: NodeBuilder, tokens: &[&str]) -> NodeBuilder {
    node.open_to::<cashier::Credit>(tokens)
        .open_to::<cashier::Refund>(tokens)
        .open_to::<cashier::AppleNotification>(tokens)
        .open_to::<cashier::AllowSandbox>(tokens)
        .open_to::<cashier::Find>(tokens)
        .open_to::<cashier::ImportRedeemed>(tokens)
}
