//! A grain with reminders, and a timer that counts down.

use std::time::Duration;

use millet::{
    prelude::*,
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
pub struct Inn {
    bill: Persistent<Bill>,
    knocks: u32,
}

impl Grain for Inn {
    type Service = InnService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { bill: c.state("bill"), knocks: 0 }
    }
    millet::states!(bill);
}

#[millet::grain(name = "guide.Inn", key = int)]
impl Inn {
    /// Charges the rent now and every day, and knocks in the morning.
    async fn check_in(&self, ctx: &Ctx<Self>, coins: u64) -> Result<(), String> {
        let daily = Schedule::after(Duration::ZERO).every(DAY).missed(Missed::All);
        ctx.remind::<inn::Charge>("rent", inn::ChargeArgs { coins }, daily)
            .await
            .map_err(|e| e.to_string())?;
        let morning = Schedule::cron("30 7 * * MON-FRI", "Europe/Berlin").missed(Missed::Skip);
        ctx.remind::<inn::Knock>("wake up", inn::KnockArgs {}, morning).await.map_err(|e| e.to_string())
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
    async fn check_out(&self, ctx: &Ctx<Self>) -> Result<(Vec<String>, u64, u32), String> {
        let mut names = Vec::new();
        for set in ctx.reminders().await.map_err(|e| e.to_string())? {
            ctx.reminder(&set.name).cancel().await.map_err(|e| e.to_string())?;
            names.push(set.name);
        }
        Ok((names, self.bill.coins, self.knocks))
    }
}
