//! Gives each purchase token of Google Play its receipts, for good.
//!
//! The token identifies a purchase. Its order id can be missing at first, and several products can share both. But buyers
//! quote the order id, and 0.1.2 has stored its receipts under that. So the token's grain fixes one *main receipt* when it
//! first sees the token: the order id, or `token-HASH`. The first product that is credited gets that receipt, and each
//! further one gets `MAIN/PRODUCT`. A node of 0.1.2 thus finds the order id used, also after a rollback.
//!
//! An order id that comes later becomes an alias of the main receipt, for searches and refunds.

use std::{collections::BTreeSet, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    google::LookUp,
    purchase::{GOOGLE, Notice, hashed},
    receipts::{Receipt, credited_in},
    shop::Shop,
};
use crate::{KitError, keys::sharded};

/// A token is seldom sent twice.
const IDLE: Duration = Duration::from_secs(5);
/// The pauses before each look for a missing order id. They are few, because a promo code may never get one.
const LOOK_AFTER: [Duration; 3] =
    [Duration::from_secs(60), Duration::from_secs(60 * 60), Duration::from_secs(24 * 60 * 60)];

/// The grain `kit.PlayToken/HASH`. It is never erased, and names no user.
#[derive(Grain)]
#[grain(options = sharded().idle_after(IDLE))]
pub struct PlayToken {
    #[state("fixed", never_restored)]
    fixed: Persistent<Option<Fixed>>,
    /// The order id that is an alias.
    #[state("late_id", never_restored)]
    late_id: Persistent<Option<String>>,
    /// The product and the token, while this grain looks for the order id. A client does not send a consumed token again.
    #[state("watched", secret, never_restored)]
    watched: Persistent<Option<(String, String)>>,
}

#[derive(Serialize, Deserialize)]
struct Fixed {
    receipt: String,
    products: Vec<String>,
}

pub(super) fn further_receipt(main: &str, product: &str) -> String {
    format!("{main}/{product}")
}

#[millet::grain(name = "kit.PlayToken", key = text)]
impl PlayToken {
    /// The main receipt of a paid purchase.
    #[idempotent]
    async fn main_receipt(
        &mut self,
        ctx: &Ctx<Self>,
        token: String,
        order_id: Option<String>,
        products: Vec<String>,
    ) -> CallResult<String, KitError> {
        self.note_order_id(ctx, order_id.as_deref()).await?;
        if let Some(fixed) = &*self.fixed {
            return Ok(fixed.receipt.clone());
        }
        let receipt = first_receipt(ctx, order_id.clone()).await?;
        if order_id.is_none() {
            ctx.send_after::<PlayToken>(ctx.key(), LOOK_AFTER[0]).look_for_order_id(0)?;
            *self.watched = products.first().map(|product| (product.clone(), token));
        }
        *self.fixed = Some(Fixed { receipt: receipt.clone(), products });
        Ok(receipt)
    }

    /// The receipts that the token may have, unless it was never seen paid.
    #[idempotent]
    async fn receipts(
        &mut self,
        ctx: &Ctx<Self>,
        order_id: Option<String>,
    ) -> CallResult<BTreeSet<String>, KitError> {
        self.note_order_id(ctx, order_id.as_deref()).await?;
        let mut paid = BTreeSet::new();
        for receipt in self.all_receipts(ctx, order_id).await? {
            if self.fixed.is_some() || credited_in(ctx, GOOGLE, &receipt).await?.is_some() {
                paid.insert(receipt);
            }
        }
        Ok(paid)
    }

    /// Passes a refund on to all of them.
    async fn void(
        &mut self,
        ctx: &Ctx<Self>,
        order_id: Option<String>,
        notice: Notice,
    ) -> CallResult<(), KitError> {
        self.note_order_id(ctx, order_id.as_deref()).await?;
        for receipt in self.all_receipts(ctx, order_id).await? {
            ctx.send::<Receipt>(hashed(&receipt)).refund(GOOGLE.to_owned(), notice)?;
        }
        Ok(())
    }

    /// The grain sends this to itself after each pause of [`LOOK_AFTER`].
    async fn look_for_order_id(&mut self, ctx: &Ctx<Self>, index: usize) -> CallResult<(), KitError> {
        let Some((product, token)) = (*self.watched).clone() else { return Ok(()) };
        // A failed request is logged, and the next look replaces it.
        if let Ok(play) = ctx.resource::<Shop>()?.google_play()
            && let Ok(LookUp::Found(purchase)) = play.purchase(ctx, &product, &token).await
        {
            self.note_order_id(ctx, purchase.order_id.as_deref()).await?;
        }
        match LOOK_AFTER.get(index + 1).filter(|_| self.late_id.is_none()) {
            Some(pause) => ctx.send_after::<PlayToken>(ctx.key(), *pause).look_for_order_id(index + 1)?,
            None => self.watched.clear(ctx).await?,
        }
        Ok(())
    }
}

impl PlayToken {
    /// Makes the order id an alias, unless it is the main receipt.
    async fn note_order_id(&mut self, ctx: &Ctx<Self>, order_id: Option<&str>) -> CallResult<(), KitError> {
        let Some(id) = order_id.filter(|_| self.late_id.as_deref() != order_id) else { return Ok(()) };
        let main = match &*self.fixed {
            Some(fixed) => fixed.receipt.clone(),
            None => first_receipt(ctx, Some(id.to_owned())).await?,
        };
        if main != id {
            ctx.send::<Receipt>(hashed(id)).make_alias(main)?;
            *self.late_id = Some(id.to_owned());
        }
        Ok(())
    }

    async fn all_receipts(
        &self,
        ctx: &Ctx<Self>,
        order_id: Option<String>,
    ) -> CallResult<BTreeSet<String>, KitError> {
        // 0.1.2 has credited a token under both of its ids if the order id came late.
        let mut receipts = BTreeSet::from_iter(order_id.clone());
        receipts.insert(first_receipt(ctx, order_id).await?);
        if let Some(Fixed { receipt, products }) = &*self.fixed {
            let further = products.iter().filter(|_| products.len() > 1);
            receipts.extend(further.map(|product| further_receipt(receipt, product)));
            receipts.insert(receipt.clone());
        }
        Ok(receipts)
    }
}

/// The order id, unless there is none, or the token was credited before it had one.
async fn first_receipt(ctx: &Ctx<PlayToken>, order_id: Option<String>) -> CallResult<String, KitError> {
    let by_token = format!("token-{}", ctx.text_key());
    Ok(match order_id {
        Some(id) if credited_in(ctx, GOOGLE, &by_token).await?.is_none() => id,
        Some(_) | None => by_token,
    })
}
