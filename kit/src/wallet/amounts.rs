//! Amounts with a sign: the changes and balances of a ledger. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Goods, KitError, goods::HELD_KINDS, maps::map_of};

/// Signed amounts by kind: `Amounts::from([("gold", -10)])`, or `{"gold": -10}` in JSON.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Amounts(pub BTreeMap<String, i64>);

impl Amounts {
    /// The amount of a kind; 0 if it is missing.
    pub fn amount(&self, kind: &str) -> i64 {
        self.0.get(kind).copied().unwrap_or(0)
    }

    /// Whether every amount is 0.
    pub fn is_empty(&self) -> bool {
        self.0.values().all(|amount| *amount == 0)
    }

    pub(crate) fn of(goods: &Goods) -> Self {
        let held = goods.0.iter().filter(|(_, amount)| **amount > 0);
        Self(map_of(held.map(|(kind, amount)| (kind.clone(), (*amount).try_into().unwrap_or(i64::MAX)))))
    }

    /// The sum, without the kinds that come to 0. It saturates far beyond what [`check`](Self::check) allows.
    pub(super) fn plus(&self, more: &Self) -> Self {
        let mut sum = self.0.clone();
        for (kind, amount) in &more.0 {
            sum.insert(kind.clone(), self.amount(kind).saturating_add(*amount));
        }
        sum.retain(|_, amount| *amount != 0);
        Self(sum)
    }

    pub(crate) fn minus(&self, less: &Self) -> Self {
        self.plus(&less.negated())
    }

    pub(super) fn negated(&self) -> Self {
        Self(map_of(self.0.iter().map(|(kind, amount)| (kind.clone(), amount.saturating_neg()))))
    }

    /// The amounts of the kinds that `change` has, also those that are 0.
    pub(super) fn of_kinds(&self, change: &Self) -> Self {
        Self(map_of(change.0.keys().map(|kind| (kind.clone(), self.amount(kind)))))
    }

    /// The amounts above 0.
    pub(super) fn goods(&self) -> Goods {
        let held = self.0.iter().filter(|(_, amount)| **amount > 0);
        Goods(map_of(held.map(|(kind, amount)| (kind.clone(), amount.unsigned_abs()))))
    }

    /// The amounts below 0.
    pub(super) fn debt(&self) -> Goods {
        self.negated().goods()
    }

    /// Debts have the limits of goods.
    pub(super) fn check(&self) -> Result<(), KitError> {
        self.goods().check(HELD_KINDS)?;
        self.debt().check(HELD_KINDS)
    }
}

impl<const N: usize> From<[(&str, i64); N]> for Amounts {
    fn from(amounts: [(&str, i64); N]) -> Self {
        Self(map_of(amounts.into_iter().map(|(kind, amount)| (kind.to_owned(), amount))))
    }
}
