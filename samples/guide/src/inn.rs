//! A grain with reminders, and a timer that counts down.

use std::time::Duration;

use millet::{
    all::*,
    reminders::{Missed, Schedule},
};
use serde::{Deserialize, Serialize};

const DAY: Duration = Duration::from_secs(24 * 3600);

#[derive(Default, Serialize, Deserialize)]
struct Bill {
    coins: u64,
    /// The last time of the reminder that was charged.
    charged: (u64, u64),
}

/// One guest's room.
#[derive(Grain)]
pub struct Inn {
    #[state("bill")]
    bill: Persistent<Bill>,
    knocks: u32,
}

#[millet::grain(name = "guide.Inn", key = int)]
impl Inn {
    /// Charges the rent now and every day, and knocks in the morning.
    async fn check_in(&self, ctx: &Ctx<Self>, coins: u64) -> CallResult<()> {
        let daily = Schedule::after(Duration::ZERO).every(DAY).missed(Missed::All);
        ctx.remind::<inn::Charge>("rent", inn::ChargeArgs { coins }, daily).await?;
        let morning = Schedule::cron("30 7 * * MON-FRI", "Europe/Berlin").missed(Missed::Skip);
        ctx.remind::<inn::Knock>("wake up", inn::KnockArgs {}, morning).await?;
        Ok(())
    }

    /// Charges once for each time of the reminder.
    async fn charge(&mut self, ctx: &Ctx<Self>, coins: u64) {
        let Some(rent) = ctx.reminded().filter(|reminded| reminded.name == "rent") else { return };
        let time = (rent.series, rent.count);
        if time > self.bill.charged {
            *self.bill = Bill { coins: self.bill.coins + coins, charged: time };
        }
    }

    /// Knocks five times.
    async fn knock(&self, ctx: &Ctx<Self>) {
        let pause = Duration::from_secs(1);
        ctx.timer(pause, Some(pause), |inn, _ctx| Box::pin(async move { inn.knocks += 1 })).times(5);
    }

    /// Cancels all reminders. Returns their names, the bill, and the knocks.
    async fn check_out(&self, ctx: &Ctx<Self>) -> CallResult<(Vec<String>, u64, u32)> {
        let mut names = Vec::new();
        for set in ctx.reminders().await? {
            ctx.reminder(&set.name).cancel().await?;
            names.push(set.name);
        }
        Ok((names, self.bill.coins, self.knocks))
    }
}
