//! Where the goods of a purchase are once it has left an account: what has moved on, and what earlier owners have spent. Pure.
//!
//! Only what an owner still holds moves, and never more than has moved to that owner. So a restore makes no goods, and is no
//! way to pass earned ones on. A refund takes what an earlier owner has spent from that owner, so a restore to a throwaway
//! account sheds no debt.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::purchase::Purchase;
use crate::{Code, Goods, KitError, maps::map_of};

/// Earlier owners who have spent a part.
const MAX_SPENDERS: usize = 16;

#[derive(Serialize, Deserialize)]
pub(super) struct Trail {
    /// What the present owner has got, less refunds.
    movable: Goods,
    /// By user.
    spent: BTreeMap<String, Goods>,
}

impl Trail {
    pub fn of(purchase: &Purchase) -> Self {
        Self { movable: less(&purchase.goods, &purchase.refunded), spent: BTreeMap::new() }
    }

    /// Lowers what can move to what the owner has `held`, if there is an owner. Returns what moves, and what is spent.
    pub fn leave(&mut self, purchase: &Purchase, held: Option<&Goods>) -> (Goods, Goods) {
        // A node of 0.1.2 refunds without telling the trail.
        let owned = least(&self.movable, &less(&purchase.goods, &purchase.refunded));
        self.movable = least(&owned, held.unwrap_or(&owned));
        (self.movable.clone(), less(&owned, &self.movable))
    }

    pub fn add_spender(&mut self, user: &str, spent: &Goods) -> Result<(), KitError> {
        let sum = self.spent.remove(user).unwrap_or_default().plus(spent)?;
        Code::Conflict
            .unless(self.spent.len() < MAX_SPENDERS, "too many accounts have spent of this purchase")?;
        self.spent.insert(user.to_owned(), sum);
        Ok(())
    }

    /// A refund then takes that user's part from the present owner.
    pub fn forget_spender(&mut self, user: &str) {
        self.spent.remove(user);
    }

    /// Follows a change of what is refunded. Returns what earlier owners lose; the rest is the present owner's.
    pub fn follow(&mut self, before: &Goods, after: &Goods) -> Result<Vec<(String, Goods)>, KitError> {
        let loss = less(after, before);
        let mut rest = less(&loss, &self.movable);
        self.movable = less(&self.movable, &loss).plus(&less(before, after))?;
        let mut parts = Vec::new();
        for (user, spent) in &mut self.spent {
            let part = least(spent, &rest);
            (*spent, rest) = (less(spent, &part), less(&rest, &part));
            parts.extend((!part.is_empty()).then(|| (user.clone(), part)));
        }
        Ok(parts)
    }
}

fn least(goods: &Goods, bound: &Goods) -> Goods {
    each(goods, |kind, amount| amount.min(bound.amount(kind)))
}

fn less(goods: &Goods, part: &Goods) -> Goods {
    each(goods, |kind, amount| amount.saturating_sub(part.amount(kind)))
}

fn each(goods: &Goods, amount_of: impl Fn(&str, u64) -> u64) -> Goods {
    let amounts = goods.0.iter().map(|(kind, amount)| (kind.clone(), amount_of(kind, *amount)));
    Goods(map_of(amounts.filter(|(_, amount)| *amount > 0)))
}
