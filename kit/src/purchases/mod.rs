//! Purchases for real money: a catalogue, the checks of the App Store and of Google Play, and refunds.
//!
//! Clients hand in receipts at [`Purchases`], and a game's servers at [`Cashier`]. Each receipt is a grain. It changes
//! in one transaction with the buyer's wallet and history, so it counts once in the whole game.

mod apple;
mod buyer;
mod change;
mod crediting;
mod google;
mod history;
mod pending;
mod permits;
mod play_tokens;
mod purchase;
mod receipts;
mod redeemed;
mod refunds;
mod refusals;
mod seller;
mod shop;
mod trail;
mod voided;

pub use apple::AppStore;
pub use buyer::{Purchases, PurchasesRef, PurchasesService};
pub use change::{Cause, Change};
pub use google::GooglePlay;
use history::PurchaseHistory;
use millet::all::*;
pub(crate) use permits::{allow_sandbox, check_permit};
pub use purchase::{Credited, Purchase};
pub use receipts::Receipt;
pub(crate) use receipts::aliased_receipt;
use receipts::receipt_of;
pub(crate) use refusals::refused;
pub use refusals::{Refused, RefusedPage};
pub use seller::{CASHIER, Cashier, CashierRef, CashierService};
pub(crate) use seller::{assign, refund};
pub use shop::{Product, Shop};

use crate::{KitError, accounts, erasure::erase_grain, wallet::OnRedeem};

/// The newest purchases in an export, which is one answer.
const EXPORTED: usize = 2_000;
/// Purchases that an erasure reads at a time.
const ERASED: usize = 64;

pub(crate) fn install(node: NodeBuilder, shop: Shop, has_accounts: bool, tokens: &[&str]) -> NodeBuilder {
    let node = node
        .reminders()
        .resource(shop.for_receipts())
        .resource(shop)
        .resource(seller::HasAccounts(has_accounts))
        .resource(OnRedeem(redeemed::register))
        .resource(redeemed::IsImported::default())
        .resource(voided::IsPolling::default())
        .grain::<Purchases>()
        .grain::<Cashier>()
        .grain::<Receipt>()
        .grain::<PurchaseHistory>()
        .grain::<play_tokens::PlayToken>()
        .grain::<permits::SandboxPermits>()
        .grain::<refusals::RefusedPurchases>()
        .grain::<redeemed::ReceiptImport>()
        .grain::<voided::VoidedPurchases>()
        .error_codes::<PurchasesService, KitError>()
        .error_codes::<CashierService, KitError>();
    seller::open_to(node, tokens)
}

/// A user's purchases, newest first.
pub(crate) async fn export(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<Vec<Purchase>, KitError> {
    ctx.get::<PurchaseHistory>(user).page(None, EXPORTED).await
}

/// Removes the user from all receipts, which stay used. It reads the wallet, so it must precede the wallet's erasure.
/// A retry goes on where this has stopped.
pub(crate) async fn erase(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<(), KitError> {
    // A pending payment would make the wallet anew.
    erase_grain::<PurchasesService>(ctx, user).await?;
    ctx.get::<refusals::RefusedPurchases>(refusals::REFUSALS)
        .forget(user.to_string())
        .await
        .map_err(PlatformError::from)?;
    ctx.get::<permits::SandboxPermits>(permits::PERMITS)
        .forget(user.to_string())
        .await
        .map_err(PlatformError::from)?;
    redeemed::import_wallet(ctx, user).await?;
    let mut before = None;
    loop {
        let page = ctx.get::<PurchaseHistory>(user).page(before, ERASED).await?;
        let Some(last) = page.last() else { break };
        before = Some(last.number);
        for purchase in page {
            receipt_of(ctx, &purchase.receipt).forget_user(purchase.shop).await?;
        }
    }
    forget_spender(ctx, user).await?;
    Ok(erase_grain::<history::PurchaseHistoryService>(ctx, user).await?)
}

async fn forget_spender(ctx: &Ctx<impl Grain>, user: &Key) -> CallResult<(), KitError> {
    let mut after = String::new();
    loop {
        let page = match ctx.get::<PurchaseHistory>(user).spent(after, ERASED).await {
            // During an upgrade, an erasure must not wait for the last node of 0.1.2.
            Err(CallError::Platform(error)) if accounts::is_unknown_method(&error) => Vec::new(),
            page => page?,
        };
        let Some(last) = page.last() else { return Ok(()) };
        after = last.clone();
        for receipt in page {
            receipt_of(ctx, &receipt).forget_spender(user.to_string()).await?;
        }
    }
}
