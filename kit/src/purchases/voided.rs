//! Polls Google Play's list of voided purchases, from the game's first purchase there on.
//!
//! A page's refunds are sends in the commit that moves the cursor, so a crash loses none.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use millet::{all::*, reminders::Schedule};
use serde::{Deserialize, Serialize};

use super::{play_tokens::PlayToken, purchase::hashed, shop::Shop};
use crate::{KitError, clock::now_ms};

const POLLER: u64 = 0;
const REMINDER: &str = "poll";
/// Each poll reads one page of up to 1,000 refunds.
const PERIOD: Duration = Duration::from_secs(10 * 60);
/// A listing begins so long before the previous one was made, because the clocks differ.
const OVERLAP_MS: u64 = 30 * 60 * 1000;
/// Google refuses a start that is more than 30 days ago.
const REACH_MS: u64 = 29 * 24 * 60 * 60 * 1000;

/// The resource in which a node remembers that the reminder is set.
#[derive(Default)]
pub(super) struct IsPolling(AtomicBool);

/// The grain `kit.VoidedPurchases/0`.
#[derive(Grain)]
#[grain(options = crate::keys::limited(GrainOptions::sharded(1)))]
pub struct VoidedPurchases {
    #[state("cursor")]
    cursor: Persistent<Cursor>,
}

#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    /// When the last complete listing began.
    listed_ms: Option<u64>,
    /// When the current listing began, and the token of its next page.
    next_page: Option<(u64, String)>,
}

#[millet::grain(name = "kit.VoidedPurchases", key = int)]
impl VoidedPurchases {
    #[idempotent]
    async fn start(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        if ctx.reminder(REMINDER).get().await?.is_none() {
            let (args, schedule) = (voided_purchases::ReadPageArgs {}, Schedule::after(PERIOD).every(PERIOD));
            ctx.remind::<voided_purchases::ReadPage>(REMINDER, args, schedule).await?;
        }
        Ok(())
    }

    async fn read_page(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let (shop, now) = (ctx.resource::<Shop>()?, now_ms(ctx));
        let earliest = now.saturating_sub(REACH_MS);
        let from = self.cursor.listed_ms.map_or(earliest, |ms| ms.saturating_sub(OVERLAP_MS));
        if from < earliest {
            tracing::error!(from, earliest, "Google Play no longer lists the refunds between these times");
        }
        // After a failure the listing begins anew, because the page's token may have expired.
        let (began, token) = self.cursor.next_page.take().unzip();
        let page = shop.google_play()?.voided(ctx, from.max(earliest), token.as_deref()).await?;
        for voided in &page.voided_purchases {
            ctx.send::<PlayToken>(hashed(&voided.purchase_token)).void(voided.order_id(), voided.notice())?;
        }
        let began = began.unwrap_or(now);
        match page.next_token() {
            Some(token) => self.cursor.next_page = Some((began, token)),
            None => self.cursor.listed_ms = Some(began),
        }
        Ok(())
    }
}

/// Precedes the credit of a purchase, so that its refund will be found.
pub(super) async fn ensure_polling(ctx: &Ctx<impl Grain>) -> CallResult<(), KitError> {
    let is_polling = ctx.resource::<IsPolling>()?;
    if !is_polling.0.load(Ordering::Relaxed) {
        ctx.get::<VoidedPurchases>(POLLER).start().await?;
        is_polling.0.store(true, Ordering::Relaxed);
    }
    Ok(())
}
