//! Amounts of currencies and items, as wallets, treasuries and letters hold them. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::error::{Code, KitError, check_size};

/// Kinds that one holder has. They are saved as one state.
pub(crate) const HELD_KINDS: usize = 512;
const KIND_BYTES: usize = 64;
/// The largest integer that reaches JavaScript as a number.
const MAX_AMOUNT: u64 = (1 << 53) - 1;

/// Amounts by kind: `Goods::from([("gold", 100)])`, or `{"gold": 100}` in JSON.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Goods(pub BTreeMap<String, u64>);

impl Goods {
    /// The amount of a kind; 0 if it is missing.
    pub fn amount(&self, kind: &str) -> u64 {
        self.0.get(kind).copied().unwrap_or(0)
    }

    /// Whether every amount is 0.
    pub fn is_empty(&self) -> bool {
        self.0.values().all(|amount| *amount == 0)
    }

    pub(crate) fn plus(&self, more: &Self) -> Result<Self, KitError> {
        more.check(HELD_KINDS)?;
        let mut sum = self.clone();
        for (kind, amount) in more.0.iter().filter(|(_, amount)| **amount > 0) {
            sum.0.insert(kind.clone(), self.amount(kind).saturating_add(*amount));
        }
        sum.check(HELD_KINDS)?;
        Ok(sum)
    }

    pub(crate) fn minus(&self, less: &Self) -> Result<Self, KitError> {
        less.check(HELD_KINDS)?;
        let mut rest = self.clone();
        for (kind, amount) in &less.0 {
            let held = self.amount(kind);
            match held.checked_sub(*amount) {
                Some(0) => rest.0.remove(kind),
                Some(left) => rest.0.insert(kind.clone(), left),
                None => {
                    return Err(Code::Insufficient.error(format!("needs {amount} of {kind}, and has {held}")));
                }
            };
        }
        Ok(rest)
    }

    pub(crate) fn check(&self, max_kinds: usize) -> Result<(), KitError> {
        if self.0.len() > max_kinds {
            return Err(Code::Limit.error(format!("only {max_kinds} kinds of goods fit")));
        }
        self.0.iter().try_for_each(|(kind, amount)| {
            check_size("the bytes of a kind of goods", kind.len(), 1..=KIND_BYTES)?;
            Code::Limit.unless(*amount <= MAX_AMOUNT, "an amount must stay below 2^53")
        })
    }
}

impl<const N: usize> From<[(&str, u64); N]> for Goods {
    fn from(amounts: [(&str, u64); N]) -> Self {
        Self(amounts.into_iter().map(|(kind, amount)| (kind.to_owned(), amount)).collect())
    }
}
