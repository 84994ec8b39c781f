//! What a user's client calls. It limits the user's checks, and asks again about pending payments.

use std::{collections::BTreeMap, time::Duration};

use millet::{all::*, reminders::Schedule};

use super::{
    crediting::{Accepted, credit, credit_token},
    history::PurchaseHistory,
    pending::{Payment, Pending},
    purchase::{self, Credited, Purchase},
    shop::{Product, Shop},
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
/// Clients send all that a user owns at each start. So many of those within [`WINDOW`] do not count as checks.
const MAX_REPEATS: u32 = 300;
const WINDOW: Duration = Duration::from_secs(10 * 60);

/// The grain `kit.Purchases/USER`. It stores only pending payments.
#[derive(Grain)]
#[grain(options = sharded().idle_after(WINDOW))]
pub struct Purchases {
    #[state("pending", secret, never_restored)]
    pending: Persistent<Pending>,
    checks: Quota,
    repeats: Quota,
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
        Ok(self.uncount(ctx, credit(ctx, sale).await?))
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
        self.count_check(now_ms(ctx))?;
        let answer = credit_token(ctx, &product, &token).await;
        self.follow(ctx, &product, &token, &answer)?;
        Ok(self.uncount(ctx, answer?))
    }

    /// Up to 20 purchases, newest first. For more, pass the last `number` as `before`.
    #[client]
    async fn list(&self, ctx: &Ctx<Self>, before: Option<u64>) -> CallResult<Vec<Purchase>, KitError> {
        ctx.get::<PurchaseHistory>(ctx.key()).page(before, PAGE_PURCHASES).await
    }

    /// Asks Google Play about the pending payment that is due. A reminder calls it.
    async fn ask_again(&mut self, ctx: &Ctx<Self>) -> CallResult<(), KitError> {
        let Some(Payment { product, token, .. }) = self.pending.next().cloned() else { return Ok(()) };
        let answer = credit_token(ctx, &product, &token).await;
        self.follow(ctx, &product, &token, &answer)
    }
}

impl Purchases {
    fn count_check(&mut self, now_ms: u64) -> Result<(), KitError> {
        let has_room = self.checks.admit(now_ms, MAX_CHECKS, millis(WINDOW));
        Code::Limit.unless(has_room, "too many receipts; send this one again in ten minutes")
    }

    /// Takes the check of an accepted receipt off the count.
    fn uncount(&mut self, ctx: &Ctx<Self>, accepted: Accepted) -> Credited {
        if !accepted.was_known || self.repeats.admit(now_ms(ctx), MAX_REPEATS, millis(WINDOW)) {
            self.checks.refund();
        }
        accepted.credited
    }

    /// Keeps a token from the answer that its payment is pending until an answer that is final.
    fn follow(
        &mut self,
        ctx: &Ctx<Self>,
        product: &str,
        token: &str,
        answer: &CallResult<Accepted, KitError>,
    ) -> CallResult<(), KitError> {
        let refusal = match answer {
            Err(CallError::App(error)) => Some(error.code),
            _ => None,
        };
        if refusal != Some(Code::Insufficient) && !self.pending.has(token) {
            return Ok(());
        }
        let now = now_ms(ctx);
        if answer.is_ok() || matches!(refusal, Some(Code::Conflict | Code::Forbidden | Code::Invalid)) {
            self.pending.remove(token);
        } else if !self.pending.keep(product, token, now) {
            let user = ctx.text_key();
            tracing::warn!(user, product, "a pending payment is not followed; its client must send it again");
        }
        if let Some(next) = self.pending.next() {
            let due =
                Schedule::after(Duration::from_millis(next.due_ms.saturating_sub(now))).repeat_on_error();
            ctx.reminder("pending").set_in_commit::<purchases::AskAgain>(
                ctx,
                purchases::AskAgainArgs {},
                due,
            )?;
        }
        Ok(())
    }
}
