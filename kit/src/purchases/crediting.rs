//! Decides what becomes of a purchase that its shop has confirmed: it is credited, restored, refunded or refused.
//! It runs in a turn of `kit.Purchases`, whose key is the sender.

use millet::all::*;

use super::{
    google::{LookUp, PlayPurchase, PlayState},
    permits::{PERMITS, SandboxPermits},
    play_tokens::{PlayToken, further_receipt},
    purchase::{
        APPLE, Confirmation, Credited, GOOGLE, Notice, Objection, Order, Purchase, REDEEM, Sale, hashed,
    },
    receipts::{USED, credited_in, receipt_of, replayed},
    redeemed::require_import,
    refusals::{refuse, withdraw},
    shop::Shop,
    voided::ensure_polling,
};
use crate::{Code, KitError};

const PENDING: &str = "the payment is pending; the goods are credited when it is paid";

/// A receipt that its sender now has.
pub(super) struct Accepted {
    pub credited: Credited,
    /// It was credited before, to this account or another.
    pub was_known: bool,
}

pub(super) async fn credit(ctx: &Ctx<impl Grain>, mut sale: Sale) -> CallResult<Accepted, KitError> {
    let user = ctx.text_key();
    if let Some(objection) = sale.objection.take() {
        return Err(refuse(ctx, Some(user), &sale, objection, None).into());
    }
    sale.check()?;
    if let Some(notice) = sale.refund {
        record_refund(ctx, &sale, notice).await?;
        return Err(Code::Conflict.error("this purchase was refunded").into());
    }
    require_import(ctx).await?;
    if let Some(alias) = &sale.alias
        && let Some(redeemed) = credited_in(ctx, REDEEM, alias).await?
    {
        return Ok(Accepted { credited: replayed(&redeemed, user)?, was_known: true });
    }
    follow_second_purchase(ctx, &sale).await?;
    let purchases = receipt_of(ctx, &sale.receipt).list().await?;
    let in_shop = |shop: &str| purchases.iter().find(|purchase| purchase.shop == shop);
    let known = in_shop(&sale.shop).or_else(|| in_shop(REDEEM));
    let credited = match known {
        Some(known) if known.shop == REDEEM || known.user.as_deref() == Some(user) => replayed(known, user)?,
        Some(known) => restore(ctx, &sale, known).await?,
        None => claim(ctx, &sale).await?,
    };
    if credited.is_new {
        withdraw(ctx, user, &sale);
    }
    Ok(Accepted { credited, was_known: known.is_some() })
}

/// Asks Google Play about a token, credits all of its products, and answers for `product`.
pub(super) async fn credit_token(
    ctx: &Ctx<impl Grain>,
    product: &str,
    token: &str,
) -> CallResult<Accepted, KitError> {
    let shop = ctx.resource::<Shop>()?;
    let mut purchase = look_up(ctx, product, token).await?;
    let grain = ctx.get::<PlayToken>(hashed(token));
    if purchase.state == PlayState::Cancelled {
        for receipt in grain.receipts(purchase.order_id).await? {
            receipt_of(ctx, &receipt).refund(GOOGLE.to_owned(), Notice::Whole).await?;
        }
        return Err(Code::Conflict.error("this purchase was cancelled").into());
    }
    Code::Insufficient.unless(purchase.state == PlayState::Paid, PENDING)?;
    let own = purchase.lines.iter().position(|line| line.product == product);
    purchase.lines.swap(0, own.ok_or_else(|| Code::Forbidden.error("this token is for another product"))?);

    ensure_polling(ctx).await?;
    let products = Vec::from_iter(purchase.lines.iter().map(|line| line.product.clone()));
    let main = grain.main_receipt(token.to_owned(), purchase.order_id.clone(), products).await?;
    let mut answers = Vec::new();
    for line in &purchase.lines {
        let first = credited_in(ctx, GOOGLE, &main).await?;
        let is_further = first.is_some_and(|first| first.product != line.product);
        let is_consumable = shop.products.get(&line.product).is_none_or(|listed| listed.is_consumable);
        let sale = Sale {
            receipt: if is_further { further_receipt(&main, &line.product) } else { main.clone() },
            alias: Some(token.to_owned()),
            is_permanent: !is_consumable,
            // The kit itself may have consumed the token for its first product.
            is_consumed: line.is_consumed && !is_further,
            confirmation: Some(Confirmation {
                product: line.product.clone(),
                token: token.to_owned(),
                is_consumable,
            }),
            ..purchase.sale(line)
        };
        match credit(ctx, sale).await {
            Err(CallError::Platform(error)) => return Err(error.into()),
            answer => answers.push(answer),
        }
    }
    answers.swap_remove(0)
}

/// Records a refund that Apple has signed. A sandbox's is stored too, because support may allow its purchase later.
pub(super) async fn record_refund(
    ctx: &Ctx<impl Grain>,
    sale: &Sale,
    notice: Notice,
) -> CallResult<(), KitError> {
    receipt_of(ctx, &sale.receipt).refund(sale.shop.clone(), notice).await.map(drop)
}

/// A permanent product that is bought again after its refund may keep its first transaction's id, and so its receipt. That
/// cancels the refunds up to its time. A copy from before the refund cancels nothing.
async fn follow_second_purchase(ctx: &Ctx<impl Grain>, sale: &Sale) -> CallResult<(), KitError> {
    let Some(at_ms) =
        sale.bought_ms.filter(|_| sale.shop == APPLE && sale.is_permanent && sale.alias.is_some())
    else {
        return Ok(());
    };
    if credited_in(ctx, APPLE, &sale.receipt).await?.is_none_or(|known| !known.refunded.is_empty()) {
        record_refund(ctx, sale, Notice::Share { at_ms, share: 0 }).await?;
    }
    Ok(())
}

async fn look_up(ctx: &Ctx<impl Grain>, product: &str, token: &str) -> CallResult<PlayPurchase, KitError> {
    let refused = |cause, error| {
        let sale = Sale { shop: GOOGLE.to_owned(), product: product.to_owned(), ..Sale::default() };
        refuse(ctx, Some(ctx.text_key()), &sale, Objection { cause, error }, None)
    };
    let error = match ctx.resource::<Shop>()?.google_play()?.purchase(ctx, product, token).await? {
        LookUp::Found(purchase) => return Ok(purchase),
        LookUp::Unknown => Code::Forbidden.error("Google Play knows no such purchase in this app"),
        LookUp::OtherApp => {
            refused("other_app", Code::Forbidden.error("this purchase was made in another app"))
        }
        // The purchase may be good, so the client must send it again.
        LookUp::Misconfigured(why) => {
            let what = refused("setup", Code::Limit.error(why)).message;
            return Err(ErrorKind::Unavailable { what }.into());
        }
    };
    Err(error.into())
}

async fn claim(ctx: &Ctx<impl Grain>, sale: &Sale) -> CallResult<Credited, KitError> {
    let (shop, user) = (ctx.resource::<Shop>()?, ctx.text_key());
    let order = shop
        .order(sale, user)
        .map_err(|error| refuse(ctx, Some(user), sale, Objection { cause: "unlisted", error }, None))?;
    let mut objection = shop.objection(sale, user);
    if objection.is_none() && sale.is_sandbox && !shop.takes_sandbox_of(user) {
        let permits = ctx.get::<SandboxPermits>(PERMITS);
        if !permits.admit(user.to_owned(), sale.receipt.clone()).await.map_err(PlatformError::from)? {
            let why = "this is a sandbox purchase; the game's support must allow it";
            objection = Some(Objection { cause: "sandbox", error: Code::Forbidden.error(why) });
        }
    }
    match objection {
        Some(objection) => Err(refuse(ctx, Some(user), sale, objection, Some(order)).into()),
        None => receipt_of(ctx, &sale.receipt).claim(order).await,
    }
}

/// The receipt is credited, but not to its sender.
async fn restore(ctx: &Ctx<impl Grain>, sale: &Sale, known: &Purchase) -> CallResult<Credited, KitError> {
    let (may_move, user) = (ctx.resource::<Shop>()?.moves_on_restore, ctx.text_key());
    if sale.is_permanent && (may_move || known.user.is_none()) {
        let receipt = receipt_of(ctx, &sale.receipt);
        return match receipt.restore(sale.shop.clone(), user.to_owned(), may_move).await {
            Err(CallError::App(error)) if error.code == Code::Conflict => {
                Err(refuse(ctx, Some(user), sale, Objection { cause: "spent", error }, None).into())
            }
            answer => answer,
        };
    }
    // The order must not name the present owner, who may be erased later.
    let order = Order::of(Purchase { user: Some(user.to_owned()), ..known.clone() }, None);
    let objection = Objection { cause: "other_account", error: Code::Conflict.error(USED) };
    Err(refuse(ctx, Some(user), sale, objection, Some(order)).into())
}
