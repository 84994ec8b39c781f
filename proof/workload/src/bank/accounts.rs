//! The bank's three grain types. They differ only in their options, and an account's number says which it has.

use std::time::Duration;

use millet::{
    prelude::*,
    topics::{Batch, Start, TopicCtx as _},
};
use millet_oracle::bank::{Journal, View};

use super::book::{Book, PAYMENTS, Turn};

/// Short, so that many messages find their receiver inactive.
const IDLE: Duration = Duration::from_secs(3);
const SHARDS: u32 = 6;

/// Evaluates `$body` with `$methods` as the module of the account's methods, and `$service` as its service.
macro_rules! with_type {
    ($account:expr, $($methods:ident)?, $($service:ident)? => $body:expr) => {
        match $account % 3 {
            0 => {
                use $crate::bank::accounts::{$(sharded as $methods,)? $(ShardedService as $service)?};
                $body
            }
            1 => {
                use $crate::bank::accounts::{$(leased as $methods,)? $(LeasedService as $service)?};
                $body
            }
            _ => {
                use $crate::bank::accounts::{$(hot as $methods,)? $(HotService as $service)?};
                $body
            }
        }
    };
}

pub(super) fn is_hot(account: u64) -> bool {
    account % 3 == 2
}

macro_rules! account_type {
    ($grain:ident, $service:ident, $methods:ident, $name:tt, $options:expr) => {
        pub struct $grain(Book);

        impl Grain for $grain {
            type Service = $service;

            fn options() -> GrainOptions {
                // No fault may park a message: the oracle would count it as lost.
                $options.idle_after(IDLE).message_tries(1_000)
            }

            fn create(c: &mut Create<'_, Self>) -> Self {
                Self(Book::create(c))
            }

            fn persist(&mut self, p: &mut Persist<'_>) {
                self.0.persist(p);
            }
        }

        #[millet::grain(name = $name, key = int)]
        impl $grain {
            #[outside]
            async fn plain(&mut self, ctx: &Ctx<Self>, turn: Turn) -> Result<Vec<View>, CallError<View>> {
                self.0.run(ctx, turn).await
            }

            #[outside]
            #[once(id)]
            async fn plain_once(
                &mut self,
                ctx: &Ctx<Self>,
                id: u64,
                turn: Turn,
            ) -> Result<Vec<View>, CallError<View>> {
                assert_eq!(id, turn.order.number);
                self.0.run(ctx, turn).await
            }

            #[outside]
            #[transaction]
            async fn transact(&mut self, ctx: &Ctx<Self>, turn: Turn) -> Result<Vec<View>, CallError<View>> {
                self.0.run(ctx, turn).await
            }

            #[outside]
            #[transaction]
            #[once]
            async fn transact_once(
                &mut self,
                ctx: &Ctx<Self>,
                turn: Turn,
            ) -> Result<Vec<View>, CallError<View>> {
                self.0.run(ctx, turn).await
            }

            #[outside]
            async fn look(&self, ctx: &Ctx<Self>) -> Result<Vec<View>, CallError<View>> {
                Ok(vec![self.0.read(ctx.int_key()).await?])
            }

            #[outside]
            #[transaction]
            async fn share(&self, ctx: &Ctx<Self>, turn: Turn) -> Result<Vec<View>, CallError<View>> {
                self.0.run_reader(ctx, &turn).await
            }

            /// A transaction, so that it needs the account's lock.
            #[outside]
            #[transaction]
            async fn page(&mut self, ctx: &Ctx<Self>, from: u64) -> Journal {
                self.0.page(ctx.int_key(), from)
            }

            #[outside]
            #[once]
            async fn subscribe(&mut self, ctx: &Ctx<Self>) -> Result<(), CallError<View>> {
                ctx.topic(&PAYMENTS).subscribe::<$methods::OnPayments>(Start::First).await?;
                Ok(())
            }

            async fn on_payments(&mut self, ctx: &Ctx<Self>, batch: Batch<Turn>) {
                batch.messages.iter().for_each(|message| _ = self.0.post(ctx, &message.value));
            }
        }
    };
}

account_type!(Sharded, ShardedService, sharded, "bank.Sharded", GrainOptions::sharded(SHARDS));
account_type!(Leased, LeasedService, leased, "bank.Leased", GrainOptions::default());
account_type!(Hot, HotService, hot, "bank.Hot", GrainOptions::sharded(SHARDS).hot());
