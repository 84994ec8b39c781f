//! Each user's copies of the purchases. Only a receipt's grain changes them, in its transaction.

use std::{ops::Bound, time::Duration};

use millet::all::*;

use super::purchase::Purchase;
use crate::{KitError, keys::sharded};

const IDLE: Duration = Duration::from_secs(60);

/// The grain `kit.PurchaseHistory/USER`.
#[derive(Grain)]
#[grain(options = sharded().idle_after(IDLE))]
pub struct PurchaseHistory {
    #[state("last_number", never_restored)]
    last_number: Persistent<u64>,
    #[state("purchases", never_restored)]
    purchases: PagedTable<u64, Purchase>,
    /// The receipts that have moved on, and still name this user for what it has spent.
    #[state("spent", never_restored)]
    spent: PagedTable<String, ()>,
}

#[millet::grain(name = "kit.PurchaseHistory", key = text)]
impl PurchaseHistory {
    /// Adds a purchase, and returns it with its number.
    #[transaction(join)]
    async fn append(&mut self, purchase: Purchase) -> CallResult<Purchase, KitError> {
        *self.last_number += 1;
        let purchase = Purchase { number: *self.last_number, ..purchase };
        self.purchases.insert(purchase.number, purchase.clone()).await?;
        Ok(purchase)
    }

    #[transaction(join)]
    async fn replace(&mut self, purchase: Purchase) -> CallResult<(), KitError> {
        self.purchases.insert(purchase.number, purchase).await?;
        Ok(())
    }

    #[transaction(join)]
    async fn remove(&mut self, number: u64) -> CallResult<(), KitError> {
        self.purchases.remove(&number).await?;
        Ok(())
    }

    #[transaction(join)]
    async fn add_spent(&mut self, receipt: String) -> CallResult<(), KitError> {
        self.spent.insert(receipt, ()).await?;
        Ok(())
    }

    /// Those receipts, from the one after `after` on.
    async fn spent(&self, after: String, limit: usize) -> CallResult<Vec<String>, KitError> {
        let rows = self.spent.range((Bound::Excluded(after), Bound::Unbounded), limit).await?;
        Ok(rows.into_iter().map(|(receipt, ())| receipt).collect())
    }

    /// The newest purchases below the number `before`.
    async fn page(&self, before: Option<u64>, limit: usize) -> CallResult<Vec<Purchase>, KitError> {
        let rows = self.purchases.range_rev(..before.unwrap_or(u64::MAX), limit).await?;
        Ok(rows.into_iter().map(|(_, purchase)| purchase).collect())
    }
}
