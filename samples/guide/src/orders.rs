//! Orders with indexes, a list page over them, and buyers with unique names.

use millet::{Address, all::*};
use serde::{Deserialize, Serialize};

/// What an order stores.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Details {
    /// In cents.
    pub total: u64,
    /// The buyer's name.
    pub buyer: String,
    /// Whether it is paid.
    pub is_paid: bool,
}

/// An order.
#[derive(Grain)]
pub struct Order {
    #[state("details")]
    #[index(BY_TOTAL: u64 = |order| [order.total], show: String = |order| order.buyer.clone())]
    #[index(UNPAID: (String, u64) = |order| (!order.is_paid).then(|| (order.buyer.clone(), order.total)))]
    details: Persistent<Details>,
}

#[millet::grain(name = "guide.Order", key = int)]
impl Order {
    /// Stores the order.
    async fn place(&mut self, buyer: String, total: u64) {
        *self.details = Details { total, buyer, is_paid: false };
    }

    /// Notes the payment.
    async fn pay(&mut self) {
        self.details.is_paid = true;
    }
}

/// One page of a list.
#[derive(Clone, Serialize, Deserialize)]
pub struct List {
    /// Each order, with its total and its buyer.
    pub rows: Vec<(Address<OrderService>, u64, String)>,
    /// The cursor of the next page.
    pub next: Option<String>,
}

/// Serves lists. It has no state, so each node has workers of its own.
#[derive(Grain)]
#[grain(options = GrainOptions::pool(4))]
pub struct Office;

#[millet::grain(name = "guide.Office", key = int)]
impl Office {
    /// The orders from this total on, the largest first.
    async fn list(&self, ctx: &Ctx<Self>, from: u64, cursor: Option<String>) -> Result<List, PlatformError> {
        let page = Order::BY_TOTAL.query(ctx).range(from..).rev().after(cursor).page(50).await?;
        let rows = page.entries.into_iter().map(|entry| (entry.address, entry.key, entry.shown));
        Ok(List { rows: rows.collect(), next: page.next })
    }

    /// A buyer's unpaid orders, counted up to 100.
    async fn unpaid(&self, ctx: &Ctx<Self>, buyer: String) -> Result<u64, PlatformError> {
        Order::UNPAID.query(ctx).starting_with(buyer).count(100).await
    }
}

/// A buyer, whose name no other has.
#[derive(Grain)]
pub struct Buyer {
    #[state("name")]
    #[index(BY_NAME: String = |name| name.clone(), unique)]
    name: Persistent<Option<String>>,
}

#[millet::grain(name = "guide.Buyer", key = int)]
impl Buyer {
    /// Takes a name, and frees the one before.
    #[transaction]
    async fn rename(&mut self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        if !Self::BY_NAME.claim(ctx, &name).await? {
            return Err(CallError::App(format!("{name} is taken")));
        }
        *self.name = Some(name);
        Ok(())
    }
}
