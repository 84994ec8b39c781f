//! How much of a purchase is refunded. Shops repeat and reorder their notices, and neither changes the result. Pure.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::purchase::{MAX_QUANTITY, Notice, Purchase, WHOLE_SHARE};
use crate::{Goods, maps::map_of};

/// All notices about one purchase.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Refunds {
    is_whole: bool,
    /// The time and share of the latest [`Notice::Share`].
    share: (u64, u64),
    /// The time and count of each [`Notice::Units`].
    units: BTreeSet<(u64, u64)>,
}

impl Refunds {
    pub(super) fn record(&mut self, notice: Notice) {
        match notice {
            Notice::Whole => self.is_whole = true,
            Notice::Share { at_ms, share } => self.share = self.share.max((at_ms, share.min(WHOLE_SHARE))),
            Notice::Units { at_ms, count } => {
                if count > 0 && self.unit_count() < MAX_QUANTITY {
                    self.units.insert((at_ms, count.min(MAX_QUANTITY)));
                }
            }
        }
    }

    pub(super) fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// The goods to take back, rounded in the user's favour.
    pub(super) fn of(&self, purchase: &Purchase) -> Goods {
        let share = if self.is_whole { WHOLE_SHARE } else { self.share.1 };
        let refunded = purchase.goods.0.iter().map(|(kind, amount)| {
            let by_units = part(*amount, self.unit_count(), purchase.quantity);
            (kind.clone(), part(*amount, share, WHOLE_SHARE).max(by_units))
        });
        Goods(map_of(refunded.filter(|(_, amount)| *amount > 0)))
    }

    fn unit_count(&self) -> u64 {
        self.units.iter().map(|(_, count)| count).sum()
    }
}

fn part(amount: u64, count: u64, of: u64) -> u64 {
    let exact = u128::from(amount) * u128::from(count.min(of)) / u128::from(of.max(1));
    u64::try_from(exact).unwrap_or(amount)
}
