//! What the game's hook is told when a purchase changes a wallet.

use serde::{Deserialize, Serialize};

use super::purchase::Purchase;
use crate::wallet::Amounts;

/// One entry that a purchase has made in a wallet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Change {
    /// The wallet's user.
    pub user: String,
    /// Why the wallet has changed.
    pub cause: Cause,
    /// What it has gained or lost.
    pub amounts: Amounts,
    /// The purchase as this user has it, or had it before it moved away.
    pub purchase: Purchase,
}

/// Why a purchase changes a wallet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// It is credited for the first time.
    Purchase,
    /// The shop has refunded it, or a part.
    Refund,
    /// The shop has cancelled a refund.
    RefundReversed,
    /// It has come from another account.
    Restore,
    /// It has gone to another account.
    MovedAway,
}

impl Cause {
    /// Its name in the ledger.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Purchase => "purchase",
            Self::Refund => "refund",
            Self::RefundReversed => "refund_reversed",
            Self::Restore => "restore",
            Self::MovedAway => "moved_away",
        }
    }
}
