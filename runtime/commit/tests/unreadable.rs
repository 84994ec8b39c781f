//! Calls that run later, with arguments that serde can write and cannot read.

use millet::{
    all::*,
    reminders::Schedule,
    testing::{Cluster, pass},
};
use serde::{Deserialize, Serialize};

use crate::stage::{SECOND, assert_error};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
pub enum Tagged {
    Gold { coins: u128 },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Wide {
    coins: u128,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Flat {
    #[serde(flatten)]
    wide: Wide,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sparse {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Prize {
    Tagged(Tagged),
    Flat(Flat),
    Sparse(Sparse),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Way {
    Send,
    TimedSend,
    Reminder,
    ReminderInCommit,
    MethodTimer,
}

#[derive(Grain)]
pub struct Raffle {
    #[state("paid")]
    paid: Persistent<u32>,
    #[state("received")]
    received: Persistent<u32>,
}

#[millet::grain(name = "test.Raffle", key = int)]
impl Raffle {
    /// The caller is on this node, so `prize` is moved here and not encoded.
    async fn pay(&mut self, ctx: &Ctx<Self>, way: Way, prize: Prize) -> Result<(), PlatformError> {
        let (args, soon) = (raffle::ReceiveArgs { prize }, Schedule::after(SECOND));
        match way {
            Way::Send => ctx.send::<Raffle>(1).receive(args.prize)?,
            Way::TimedSend => ctx.send_after::<Raffle>(1, SECOND).receive(args.prize)?,
            Way::Reminder => ctx.remind::<raffle::Receive>("prize", args, soon).await?,
            Way::ReminderInCommit => {
                ctx.reminder("prize").set_in_commit::<raffle::Receive>(ctx, args, soon)?
            }
            Way::MethodTimer => _ = ctx.method_timer::<raffle::Receive>("prize", args, SECOND, None)?,
        }
        *self.paid += 1;
        Ok(())
    }

    async fn receive(&mut self, prize: Prize) {
        drop(prize);
        *self.received += 1;
    }

    async fn counts(&self) -> (u32, u32) {
        (*self.paid, *self.received)
    }
}

#[tokio::test(start_paused = true)]
async fn arguments_that_cannot_be_read_back_are_refused_and_sound_ones_arrive() {
    let cluster = Cluster::start(1, |node| node.grain::<Raffle>().reminders()).await.expect("a node starts");
    let raffle = cluster.get::<Raffle>(1);
    let unreadable = [
        Prize::Tagged(Tagged::Gold { coins: 10 }),
        Prize::Flat(Flat { wide: Wide { coins: 10 } }),
        Prize::Sparse(Sparse { items: Vec::new() }),
    ];
    for way in [Way::Send, Way::TimedSend, Way::Reminder, Way::ReminderInCommit, Way::MethodTimer] {
        for prize in &unreadable {
            let error = raffle.pay(way, prize.clone()).await.expect_err("it is refused");
            assert!(
                error.to_string().contains("could not read these arguments"),
                "{way:?}, {prize:?}: {error}"
            );
        }
        raffle.pay(way, Prize::Sparse(Sparse { items: vec![1] })).await.expect("it is accepted");
        pass(5 * SECOND).await;
    }
    assert_eq!(raffle.counts().await, Ok((5, 5)));
    assert_error(raffle.pay(Way::Send, unreadable[2].clone()).await, "BadArgument", "items");
}
