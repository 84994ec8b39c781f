//! A grain that calls one grain and tells another.

use millet::all::*;
use serde::{Deserialize, Serialize};

use crate::{
    account::{Account, TooPoor},
    board::{Board, board},
};

/// Buys for a customer; it has no state.
#[derive(Grain)]
pub struct Cart;

/// How an order has ended.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// The account has paid.
    Paid,
    /// The account lacks so many coins.
    Missing(u64),
    /// This attempt has not reached the account. An earlier one may have.
    NotTried,
    /// The account may have paid. The customer must retry the same order.
    Retry,
}

#[millet::grain(name = "guide.Cart", key = int)]
impl Cart {
    /// Lets the account with the cart's own key pay for an order.
    async fn buy(&mut self, ctx: &Ctx<Self>, order: u64, coins: u64) -> Outcome {
        let account = ctx.get::<Account>(ctx.int_key());
        match account.pay(order, coins).await {
            Ok(()) => {}
            Err(CallError::App(too_poor)) => return Outcome::Missing(too_poor.missing),
            Err(CallError::Platform(e)) => match e.ran() {
                Ran::No => return Outcome::NotTried,
                Ran::Yes | Ran::Unknown => return Outcome::Retry,
            },
        }
        if let Err(e) = ctx.get::<Board>(0).tell::<board::Note>(board::NoteArgs { coins }) {
            eprintln!("the board was not told: {e}");
        }
        Outcome::Paid
    }

    /// Pays for an order, and leaves every error to the caller.
    async fn pay(&mut self, ctx: &Ctx<Self>, order: u64, coins: u64) -> CallResult<(), TooPoor> {
        ctx.get::<Account>(ctx.int_key()).pay(order, coins).await
    }
}
