//! Gives each purchase token of Google Play its receipts, for good.
//!
//! The token identifies a purchase. Its order id can be missing at first, and several products can share both. But buyers
//! quote the order id, and 0.1.2 has stored its receipts under that. So the token's grain fixes one *main receipt* when it
//! first sees the token: the order id, or `token-HASH`. The first product that is credited gets that receipt, and each
//! further one gets `MAIN/PRODUCT`. A node of 0.1.2 thus finds the order id used, also after a rollback.

use std::{collections::BTreeSet, time::Duration};

use millet::all::*;
use serde::{Deserialize, Serialize};

use super::{
    purchase::{GOOGLE, Notice, hashed},
    receipts::{Receipt, credited_in},
};
use crate::{KitError, keys::sharded};

/// A token is seldom sent twice.
const IDLE: Duration = Duration::from_secs(5);

/// The grain `kit.PlayToken/HASH`. It is never erased, and names no user.
#[derive(Grain)]
#[grain(options = sharded().idle_after(IDLE))]
pub struct PlayToken {
    #[state("fixed", never_restored)]
    fixed: Persistent<Option<Fixed>>,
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
        order_id: Option<String>,
        products: Vec<String>,
    ) -> CallResult<String, KitError> {
        if let Some(fixed) = &*self.fixed {
            return Ok(fixed.receipt.clone());
        }
        let receipt = first_receipt(ctx, order_id).await?;
        *self.fixed = Some(Fixed { receipt: receipt.clone(), products });
        Ok(receipt)
    }

    /// The receipts that the token may have, unless it was never seen paid.
    async fn receipts(
        &self,
        ctx: &Ctx<Self>,
        order_id: Option<String>,
    ) -> CallResult<BTreeSet<String>, KitError> {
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
        for receipt in self.all_receipts(ctx, order_id).await? {
            ctx.send::<Receipt>(hashed(&receipt)).refund(GOOGLE.to_owned(), notice)?;
        }
        Ok(())
    }
}

impl PlayToken {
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
