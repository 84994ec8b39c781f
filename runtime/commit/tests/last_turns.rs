//! `deactivate_after_turn`, in each kind of turn.

use futures::future::join_all;
use millet::{
    all::*,
    testing::{Cluster, pass},
};

use crate::stage::SECOND;

#[derive(Grain)]
#[grain(activate = Self::begin)]
pub struct Reloader {
    #[state("turns")]
    turns: Persistent<u32>,
    /// The turns that this activation has counted.
    own_turns: u32,
}

/// The grain that asks for its end in `activate`.
const RESTLESS: u64 = 2;

impl Reloader {
    async fn begin(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if ctx.int_key() == RESTLESS {
            ctx.deactivate_after_turn();
        }
        Ok(())
    }
}

#[millet::grain(name = "test.Reloader", key = int)]
impl Reloader {
    /// Returns the turns of all activations, and those of this one.
    async fn count(&mut self, ctx: &Ctx<Self>, ends: bool) -> (u32, u32) {
        pass(SECOND / 10).await;
        if ends {
            ctx.deactivate_after_turn();
        }
        *self.turns += 1;
        self.own_turns += 1;
        (*self.turns, self.own_turns)
    }

    #[once]
    async fn count_once(&mut self, ctx: &Ctx<Self>, ends: bool) -> (u32, u32) {
        self.count(ctx, ends).await
    }

    #[transaction]
    async fn count_atomically(&mut self, ctx: &Ctx<Self>, ends: bool) -> (u32, u32) {
        self.count(ctx, ends).await
    }

    /// Counts twice in another grain, which asks for its end the first time.
    #[transaction]
    async fn count_there(&mut self, ctx: &Ctx<Self>, key: u64) -> Result<(u32, u32), PlatformError> {
        ctx.get::<Reloader>(key).count_atomically(true).await?;
        Ok(ctx.get::<Reloader>(key).count_atomically(false).await?)
    }

    async fn end_by_timer(&mut self, ctx: &Ctx<Self>) {
        ctx.timer(SECOND, None, |grain, ctx| Box::pin(async move { _ = grain.count(ctx, true).await }));
    }

    /// Sets two timers for one moment. The second ends the activation while the first one's call waits for the grain.
    async fn end_between_timers(&mut self, ctx: &Ctx<Self>, is_atomic: bool) -> Result<(), PlatformError> {
        use reloader::{Count, CountArgs, CountAtomically, CountAtomicallyArgs, CountOnce, CountOnceArgs};
        match is_atomic {
            true => {
                ctx.method_timer::<CountAtomically>("a", CountAtomicallyArgs { ends: false }, SECOND, None)?
            }
            false => ctx.method_timer::<CountOnce>("a", CountOnceArgs { ends: false }, SECOND, None)?,
        };
        ctx.method_timer::<Count>("b", CountArgs { ends: true }, SECOND, None).map(drop)
    }

    async fn end_by_send(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.send::<Reloader>(ctx.int_key()).count(true)?;
        ctx.send_after::<Reloader>(ctx.int_key(), SECOND).count(false)
    }

    async fn read(&self, ctx: &Ctx<Self>, ends: bool) -> u32 {
        if ends {
            ctx.deactivate_after_turn();
        }
        pass(SECOND).await;
        self.own_turns
    }
}

async fn start() -> Cluster {
    Cluster::start(1, |node| node.grain::<Reloader>()).await.expect("a node starts")
}

#[tokio::test(start_paused = true)]
async fn waiting_calls_go_to_the_next_activation_in_their_order() {
    let cluster = start().await;
    let grain = cluster.get::<Reloader>(1);
    let counts = join_all([false, true, false, true, false].map(|ends| grain.count(ends))).await;
    assert_eq!(counts, [(1, 1), (2, 2), (3, 1), (4, 2), (5, 1)].map(Ok));
}

#[tokio::test(start_paused = true)]
async fn a_request_or_a_transaction_commits_before_the_end() {
    let cluster = start().await;
    let grain = cluster.get::<Reloader>(1);
    assert_eq!(tokio::join!(grain.count_once(true), grain.count_once(true)), (Ok((1, 1)), Ok((2, 1))));
    assert_eq!(grain.count_atomically(true).await, Ok((3, 1)));
    assert_eq!(cluster.get::<Reloader>(3).count_there(1).await, Ok((5, 2)));
    assert_eq!(grain.count(false).await, Ok((6, 1)));
}

#[tokio::test(start_paused = true)]
async fn a_timer_or_a_message_is_saved_before_the_end() {
    let cluster = start().await;
    let grain = cluster.get::<Reloader>(1);
    grain.end_by_timer().await.expect("the timer is set");
    pass(2 * SECOND).await;
    assert_eq!(grain.count(false).await, Ok((2, 1)));
    grain.end_by_send().await.expect("the messages are stored");
    pass(5 * SECOND).await;
    assert_eq!(grain.count(false).await, Ok((5, 2)));
}

#[tokio::test(start_paused = true)]
async fn the_timer_of_a_request_or_a_transaction_ends_with_its_activation() {
    let cluster = start().await;
    for (key, is_atomic) in [(3, false), (4, true)] {
        let grain = cluster.get::<Reloader>(key);
        grain.end_between_timers(is_atomic).await.expect("the timers are set");
        pass(5 * SECOND).await;
        assert_eq!(grain.count(false).await, Ok((2, 1)));
    }
}

#[tokio::test(start_paused = true)]
async fn no_reader_joins_one_that_has_asked_for_the_end() {
    let cluster = start().await;
    let grain = cluster.get::<Reloader>(1);
    grain.count(false).await.expect("it counts");
    assert_eq!(tokio::join!(grain.read(true), grain.read(false)), (Ok(1), Ok(0)));
}

#[tokio::test(start_paused = true)]
async fn an_activation_that_asks_in_activate_serves_its_calls_first() {
    let cluster = start().await;
    let grain = cluster.get::<Reloader>(RESTLESS);
    assert_eq!(grain.count_once(false).await, Ok((1, 1)));
    pass(SECOND).await;
    assert_eq!(grain.count(false).await, Ok((2, 1)));
}
