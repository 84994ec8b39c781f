//! A user's gifts. One commit stores a gift and its confirmed push, so the stored list tells the oracle which pushes must
//! arrive (C3) and which values a view may show (C7).

use std::time::Duration;

use millet::{confirmed::ConfirmedPush as _, prelude::*};
use millet_oracle::history::Contents;
use serde::Serialize;

/// How long a transaction holds a gift that is not committed. A view that did not wait would show it.
const UNDECIDED: Duration = Duration::from_millis(30);

#[millet::event(name = "gift")]
#[derive(Serialize)]
struct Gift {
    gift: u64,
}

/// The gifts of the user whose id is its key.
pub struct Chest {
    gifts: Persistent<Vec<u64>>,
}

impl Grain for Chest {
    type Service = ChestService;

    // Hot, so that its memory is ahead of the store when a view is computed.
    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Hash).hot()
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { gifts: c.state("gifts") }
    }

    millet::states!(gifts);
}

#[millet::grain(name = "proof.Chest", key = int)]
impl Chest {
    /// Stores a gift and pushes it.
    #[outside]
    async fn give(&mut self, ctx: &Ctx<Self>, gift: u64) -> Result<(), String> {
        ctx.user(ctx.key()).push_confirmed(ctx, &Gift { gift }).map_err(|error| error.to_string())?;
        self.gifts.push(gift);
        Ok(())
    }

    /// The same in a transaction.
    #[outside]
    #[transaction]
    async fn transact(&mut self, ctx: &Ctx<Self>, gift: u64, aborts: bool) -> Result<(), String> {
        self.give(ctx, gift).await?;
        tokio::time::sleep(UNDECIDED).await;
        if aborts { Err("aborted as asked".into()) } else { Ok(()) }
    }

    /// The owner's view.
    #[view]
    async fn own(&self, _: &Ctx<Self>) -> Contents {
        Contents::of(&self.gifts)
    }

    /// The same for the hall, whose members share one copy at each gateway.
    #[view(room = "hall")]
    async fn public(&self, _: &Ctx<Self>) -> Contents {
        Contents::of(&self.gifts)
    }

    /// All gifts in their order.
    #[outside]
    async fn list(&self, _: &Ctx<Self>) -> Vec<u64> {
        self.gifts.clone()
    }
}
