//! The grain of a receipt: who has used it, what is refunded, and whether Google Play still waits for a confirmation.
//!
//! Its key is the hash of the receipt's id without the shop, because neither `redeem` nor a person who searches names
//! one. It is never erased.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use millet::{all::*, reminders::Schedule};
use serde::{Deserialize, Serialize};

use super::{
    change::{Cause, Change},
    google::GooglePlay,
    history::PurchaseHistory,
    purchase::{Confirmation, Credited, GOOGLE, Notice, Order, Purchase, REDEEM, hashed},
    refunds::Refunds,
    trail::Trail,
};
use crate::{
    Code, Goods, KitError,
    accounts::is_unknown_method,
    clock::now_ms,
    keys::sharded,
    wallet::{Amounts, Wallet},
};

/// A receipt is seldom called twice, and an import calls millions.
const IDLE: Duration = Duration::from_secs(5);
/// Google Play refunds a purchase that is not confirmed within three days.
const CONFIRM_WITHIN_MS: u64 = 4 * 24 * 60 * 60 * 1000;

pub(super) const USED: &str = "another account has used this receipt";

pub(super) type OnChange = Arc<dyn Fn(&Ctx<Receipt>, &Change) -> Result<(), PlatformError> + Send + Sync>;

/// The resource with what receipts need of the game's shop.
pub(super) struct ReceiptSettings {
    /// The ids of the permanent products.
    pub permanent: BTreeSet<String>,
    pub google: Result<GooglePlay, KitError>,
    pub on_change: Option<OnChange>,
}

/// The grain `kit.Receipt/HASH`, in which [`Shop::on_change`](super::Shop::on_change) runs. It is not for games to call.
// The maps are by shop.
#[derive(Grain)]
#[grain(options = sharded().idle_after(IDLE))]
pub struct Receipt {
    #[state("purchases", never_restored)]
    purchases: Persistent<BTreeMap<String, Purchase>>,
    /// Also those that have come before their purchase.
    #[state("refunds", never_restored)]
    refunds: Persistent<BTreeMap<String, Refunds>>,
    /// Only of purchases that have left an account.
    #[state("trails", never_restored)]
    trails: Persistent<BTreeMap<String, Trail>>,
    #[state("unconfirmed", secret, never_restored)]
    unconfirmed: Persistent<Option<Unconfirmed>>,
    /// Only for an order id of Google Play that has come late: the receipt that its purchase has got instead.
    #[state("alias_of", never_restored)]
    alias_of: Persistent<Option<String>>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Unconfirmed {
    confirmation: Confirmation,
    until_ms: u64,
}

pub(super) fn receipt_of(ctx: &Ctx<impl Grain>, id: &str) -> ReceiptRef {
    ctx.get::<Receipt>(hashed(id))
}

pub(super) async fn credited_in(
    ctx: &Ctx<impl Grain>,
    shop: &str,
    id: &str,
) -> CallResult<Option<Purchase>, KitError> {
    Ok(receipt_of(ctx, id).list().await?.into_iter().find(|purchase| purchase.shop == shop))
}

/// The receipt of the Google Play purchase with this order id, if that is another id.
pub(crate) async fn aliased_receipt(ctx: &Ctx<impl Grain>, id: &str) -> CallResult<Option<String>, KitError> {
    match receipt_of(ctx, id).alias_of().await {
        // Searches go on during an upgrade from 0.1.2.
        Err(CallError::Platform(error)) if is_unknown_method(&error) => Ok(None),
        answer => answer,
    }
}

/// The answer to a user who hands in a receipt that is credited already.
pub(super) fn replayed(purchase: &Purchase, user: &str) -> Result<Credited, KitError> {
    Code::Conflict.unless(purchase.user.as_deref() == Some(user), USED)?;
    Ok(Credited { purchase: purchase.clone(), is_new: false })
}

#[millet::grain(name = "kit.Receipt", key = text)]
impl Receipt {
    /// Credits an order, unless its receipt is used or refunded.
    #[idempotent]
    #[transaction]
    async fn claim(&mut self, ctx: &Ctx<Self>, order: Order) -> CallResult<Credited, KitError> {
        self.credit(ctx, order).await
    }

    /// Moves a credited purchase to `user`. Unless `may_move`, only one whose user is erased.
    #[idempotent]
    #[transaction]
    async fn restore(
        &mut self,
        ctx: &Ctx<Self>,
        shop: String,
        user: String,
        may_move: bool,
    ) -> CallResult<Credited, KitError> {
        let known = self.purchases.get(&shop).cloned().ok_or_else(unknown)?;
        if may_move || known.user.is_none() {
            self.move_to(ctx, known, &user).await
        } else {
            Ok(replayed(&known, &user)?)
        }
    }

    /// For support: moves the purchase to `user`, or credits the order that was refused.
    #[transaction(join)]
    async fn assign(
        &mut self,
        ctx: &Ctx<Self>,
        shop: String,
        user: String,
        refused: Option<Order>,
    ) -> CallResult<Credited, KitError> {
        match self.purchases.get(&shop).cloned() {
            Some(known) => self.move_to(ctx, known, &user).await,
            None => self.credit(ctx, refused.ok_or_else(unknown)?).await,
        }
    }

    /// Records a notice, and lets the wallet follow. `None` if nobody has handed the receipt in.
    #[idempotent]
    #[transaction]
    async fn refund(
        &mut self,
        ctx: &Ctx<Self>,
        shop: String,
        notice: Notice,
    ) -> CallResult<Option<Purchase>, KitError> {
        if let Some(receipt) = self.aliased().filter(|_| shop == GOOGLE) {
            return receipt_of(ctx, receipt).refund(shop, notice).await;
        }
        self.refunds.entry(shop.clone()).or_default().record(notice);
        let Some(old) = self.purchases.get(&shop) else {
            if let Some(Purchase { receipt, .. }) = self.purchases.get(REDEEM) {
                tracing::warn!(%shop, %receipt, "a receipt of `redeem` is refunded; take its goods back yourself");
            }
            return Ok(None);
        };
        let new = Purchase { refunded: self.refunded(old), ..old.clone() };
        let mut change = Amounts::of(&old.refunded).minus(&Amounts::of(&new.refunded));
        if !change.is_empty() {
            let is_loss = change.0.values().any(|amount| *amount < 0);
            let cause = if is_loss { Cause::Refund } else { Cause::RefundReversed };
            // A look with `get_mut` would store the state of every refunded receipt.
            let trail = if self.trails.contains_key(&shop) { self.trails.get_mut(&shop) } else { None };
            let parts = trail.map(|trail| trail.follow(&old.refunded, &new.refunded)).transpose()?;
            for (spender, part) in parts.unwrap_or_default() {
                change = change.minus(&loss_of(&part));
                settle(ctx, &spender, &new, cause, loss_of(&part)).await?;
            }
            if let Some(user) = &new.user {
                if !change.is_empty() {
                    settle(ctx, user, &new, cause, change).await?;
                }
                ctx.get::<PurchaseHistory>(user).replace(new.clone()).await?;
            }
        }
        self.purchases.insert(shop, new.clone());
        Ok(Some(new))
    }

    /// Notes that this order id has come late, and passes on a refund that has named it meanwhile.
    async fn make_alias(&mut self, ctx: &Ctx<Self>, receipt: String) -> CallResult<(), KitError> {
        if self.refunds.get(GOOGLE).is_some_and(Refunds::is_whole) {
            ctx.send::<Receipt>(hashed(&receipt)).refund(GOOGLE.to_owned(), Notice::Whole)?;
        }
        *self.alias_of = Some(receipt);
        Ok(())
    }

    #[idempotent]
    #[transaction]
    async fn alias_of(&self) -> CallResult<Option<String>, KitError> {
        Ok(self.aliased().map(str::to_owned))
    }

    /// Notes that a wallet's `redeem` has credited this receipt. Of several wallets, the first one stays.
    #[idempotent]
    #[transaction]
    async fn register(
        &mut self,
        ctx: &Ctx<Self>,
        id: String,
        user: String,
        goods: Goods,
    ) -> CallResult<(), KitError> {
        if !self.purchases.contains_key(REDEEM) {
            let purchase = Purchase {
                shop: REDEEM.to_owned(),
                receipt: id,
                user: Some(user.clone()),
                quantity: 1,
                goods,
                ..Purchase::default()
            };
            self.record(ctx, &user, purchase).await?;
        }
        Ok(())
    }

    /// For an erasure. The receipt stays used.
    #[idempotent]
    #[transaction]
    async fn forget_user(&mut self, ctx: &Ctx<Self>, shop: String) -> CallResult<(), KitError> {
        let Some(purchase) = self.purchases.get(&shop).cloned() else { return Ok(()) };
        let Some(user) = &purchase.user else { return Ok(()) };
        let is_permanent = ctx.resource::<ReceiptSettings>()?.permanent.contains(&purchase.product);
        if is_permanent || self.trails.contains_key(&shop) {
            // Two purchases must not both count the same goods as left. The hook would write for an erased user.
            let held = ctx.get::<Wallet>(user).balance().await?;
            let (left, _) = self.trail(&purchase).leave(&purchase, Some(&held));
            if !left.is_empty() {
                post(ctx, user, &purchase, Cause::MovedAway, loss_of(&left)).await?;
            }
        }
        ctx.get::<PurchaseHistory>(user).remove(purchase.number).await?;
        self.purchases.insert(shop, Purchase { user: None, ..purchase });
        Ok(())
    }

    /// For the erasure of an earlier owner.
    #[idempotent]
    #[transaction]
    async fn forget_spender(&mut self, user: String) -> CallResult<(), KitError> {
        self.trails.values_mut().for_each(|trail| trail.forget_spender(&user));
        Ok(())
    }

    /// The purchases with this id, one at most for each shop.
    async fn list(&self) -> CallResult<Vec<Purchase>, KitError> {
        Ok(self.purchases.values().cloned().collect())
    }

    /// Acknowledges or consumes the purchase at Google Play. The reminder retries it until it succeeds.
    async fn confirm(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let Some(Unconfirmed { confirmation, until_ms }) = (*self.unconfirmed).clone() else { return Ok(()) };
        if now_ms(ctx) < until_ms {
            if !ctx.resource::<ReceiptSettings>()?.google.clone()?.confirm(ctx, &confirmation).await? {
                ctx.send::<Receipt>(ctx.key()).refund(GOOGLE.to_owned(), Notice::Whole)?;
            }
        } else {
            let receipt = self.purchases.get(GOOGLE).map(|purchase| purchase.receipt.as_str());
            tracing::error!(receipt, "a purchase was not confirmed in time, so Google Play refunds it");
        }
        Ok(self.unconfirmed.clear(ctx).await?)
    }
}

impl Receipt {
    /// A purchase that 0.1.2 has credited under both ids stays two purchases.
    fn aliased(&self) -> Option<&str> {
        self.alias_of.as_deref().filter(|_| !self.purchases.contains_key(GOOGLE))
    }

    async fn credit(&mut self, ctx: &Ctx<Self>, order: Order) -> CallResult<Credited, KitError> {
        let Order { mut purchase, objection, confirmation } = order;
        let user = purchase.user.clone().unwrap_or_default();
        if let Some(known) = self.purchases.get(&purchase.shop).or(self.purchases.get(REDEEM)) {
            return Ok(replayed(known, &user)?);
        }
        if let Some(why) = objection {
            return Err(Code::Conflict.error(why).into());
        }
        purchase.refunded = self.refunded(&purchase);
        let kept = unrefunded(&purchase);
        Code::Conflict.unless(!kept.is_empty(), "this purchase was refunded")?;

        let purchase = self.record(ctx, &user, purchase).await?;
        settle(ctx, &user, &purchase, Cause::Purchase, kept).await?;
        if let Some(confirmation) = confirmation {
            *self.unconfirmed = Some(Unconfirmed { confirmation, until_ms: now_ms(ctx) + CONFIRM_WITHIN_MS });
            let now = Schedule::after(Duration::ZERO).repeat_on_error();
            ctx.reminder("confirm").set_in_commit::<receipt::Confirm>(ctx, receipt::ConfirmArgs {}, now)?;
        }
        Ok(Credited { purchase, is_new: true })
    }

    async fn move_to(
        &mut self,
        ctx: &Ctx<Self>,
        old: Purchase,
        user: &str,
    ) -> CallResult<Credited, KitError> {
        if old.user.as_deref() == Some(user) {
            return Ok(Credited { purchase: old, is_new: false });
        }
        Code::Conflict.unless(!unrefunded(&old).is_empty(), "this purchase was refunded")?;
        let held = match &old.user {
            Some(owner) => Some(ctx.get::<Wallet>(owner).balance().await?),
            None => None,
        };
        let (left, spent) = self.trail(&old).leave(&old, held.as_ref());
        Code::Conflict.unless(!left.is_empty(), "another account has spent this purchase's goods")?;
        if let Some(owner) = &old.user {
            settle(ctx, owner, &old, Cause::MovedAway, loss_of(&left)).await?;
            ctx.get::<PurchaseHistory>(owner).remove(old.number).await?;
            if !spent.is_empty() {
                self.trail(&old).add_spender(owner, &spent)?;
                ctx.get::<PurchaseHistory>(owner).add_spent(old.receipt.clone()).await?;
            }
        }
        let purchase = self.record(ctx, user, Purchase { user: Some(user.to_owned()), ..old }).await?;
        settle(ctx, user, &purchase, Cause::Restore, Amounts::of(&left)).await?;
        Ok(Credited { purchase, is_new: true })
    }

    fn trail(&mut self, purchase: &Purchase) -> &mut Trail {
        self.trails.entry(purchase.shop.clone()).or_insert_with(|| Trail::of(purchase))
    }

    fn refunded(&self, purchase: &Purchase) -> Goods {
        self.refunds.get(&purchase.shop).map(|refunds| refunds.of(purchase)).unwrap_or_default()
    }

    async fn record(
        &mut self,
        ctx: &Ctx<Self>,
        user: &str,
        purchase: Purchase,
    ) -> CallResult<Purchase, KitError> {
        let purchase = Purchase { at_ms: now_ms(ctx), ..purchase };
        let purchase = ctx.get::<PurchaseHistory>(user).append(purchase).await?;
        self.purchases.insert(purchase.shop.clone(), purchase.clone());
        Ok(purchase)
    }
}

fn unknown() -> KitError {
    Code::NotFound.error("this receipt is neither credited nor among this user's refused purchases")
}

fn loss_of(goods: &Goods) -> Amounts {
    Amounts::default().minus(&Amounts::of(goods))
}

fn unrefunded(purchase: &Purchase) -> Amounts {
    Amounts::of(&purchase.goods).minus(&Amounts::of(&purchase.refunded))
}

/// Changes a wallet, and tells the game.
async fn settle(
    ctx: &Ctx<Receipt>,
    user: &str,
    purchase: &Purchase,
    cause: Cause,
    amounts: Amounts,
) -> CallResult<(), KitError> {
    post(ctx, user, purchase, cause, amounts.clone()).await?;
    if let Some(hook) = &ctx.resource::<ReceiptSettings>()?.on_change {
        hook(ctx, &Change { user: user.to_owned(), cause, amounts, purchase: purchase.clone() })?;
    }
    Ok(())
}

async fn post(
    ctx: &Ctx<Receipt>,
    user: &str,
    purchase: &Purchase,
    cause: Cause,
    amounts: Amounts,
) -> CallResult<(), KitError> {
    let Purchase { shop, receipt, .. } = purchase;
    ctx.get::<Wallet>(user).settle(shop.clone(), receipt.clone(), cause.name().to_owned(), amounts).await
}
