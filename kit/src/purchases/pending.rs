//! A user's tokens of Google Play whose payment is pending, as for cash, and when to ask about each again. Pure.
//!
//! Google refunds a purchase that is not confirmed within three days of its payment, and the buyer may not open the game
//! in that time.

use serde::{Deserialize, Serialize};

/// Google lets a buyer have few pending purchases.
const MAX_PENDING: usize = 16;
/// The pause is half of the time that has passed, within these bounds.
const PAUSE_MS: (u64, u64) = (10_000, 60 * 60 * 1000);
/// Google cancels an unpaid purchase much sooner.
const GIVE_UP_MS: u64 = 30 * 24 * 60 * 60 * 1000;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Pending(Vec<Payment>);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Payment {
    pub product: String,
    pub token: String,
    since_ms: u64,
    pub due_ms: u64,
}

impl Pending {
    pub fn has(&self, token: &str) -> bool {
        self.0.iter().any(|payment| payment.token == token)
    }

    /// Sets the time of the next question. False if the token is not kept: the list is full, or it is too old.
    pub fn keep(&mut self, product: &str, token: &str, now_ms: u64) -> bool {
        let since_ms = self.0.iter().find(|it| it.token == token).map_or(now_ms, |it| it.since_ms);
        self.remove(token);
        let age_ms = now_ms.saturating_sub(since_ms);
        let is_kept = self.0.len() < MAX_PENDING && age_ms < GIVE_UP_MS;
        if is_kept {
            let due_ms = now_ms + (age_ms / 2).clamp(PAUSE_MS.0, PAUSE_MS.1);
            self.0.push(Payment { product: product.to_owned(), token: token.to_owned(), since_ms, due_ms });
        }
        is_kept
    }

    pub fn remove(&mut self, token: &str) {
        self.0.retain(|payment| payment.token != token);
    }

    /// The payment that is due first.
    pub fn next(&self) -> Option<&Payment> {
        self.0.iter().min_by_key(|payment| payment.due_ms)
    }
}
