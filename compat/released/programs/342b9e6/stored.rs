//! Stores reminders, users' records and odd states. `check.py` calls it. Settings come from the environment.
//! Needs `millet` (feature `logs`), `serde` (derive), `tokio` and `anyhow`.

use std::{
    collections::BTreeMap,
    time::{Duration, UNIX_EPOCH},
};

use millet::{
    clients::RoomOptions,
    prelude::*,
    reminders::{Missed, Schedule},
};
use serde::{Deserialize, Serialize};

const DAY: Duration = Duration::from_secs(86_400);
/// 1 January 2100.
const FAR: Duration = Duration::from_secs(4_102_444_800);

fn text(error: impl ToString) -> String {
    error.to_string()
}

#[derive(Default, Debug, Serialize, Deserialize)]
enum Item {
    #[default]
    Nothing,
    Gold(u64),
    Pair(i8, char),
    Named { name: String, inner: Option<Box<Item>> },
}

#[derive(Default, Debug, Serialize, Deserialize)]
struct Nest(Vec<Nest>);

#[derive(Default, Debug, Serialize, Deserialize)]
struct Values {
    doubles: Vec<f64>,
    singles: Vec<f32>,
    integers: (u64, i64, u128, i128),
    options: Vec<Option<Option<u8>>>,
    unit: Option<()>,
    texts: Vec<String>,
    bytes: Vec<u8>,
    by_number: BTreeMap<i64, bool>,
    by_bool: BTreeMap<bool, Item>,
    items: Vec<Item>,
    like_a_mark: BTreeMap<String, Option<u8>>,
}

/// States with values that plain JSON lacks.
pub struct Odd {
    values: Persistent<Values>,
    deep: Persistent<Nest>,
    behind: Persistent<String>,
    cleared: Persistent<u64>,
}

impl Grain for Odd {
    type Service = OddService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            values: c.state("values"),
            deep: c.state("deep"),
            behind: c.state::<String>("behind").write_behind(Duration::from_millis(100)),
            cleared: c.state::<u64>("cleared").manual(),
        }
    }
    millet::states!(values, deep, behind, cleared);
}

#[millet::grain(name = "stored.Odd", key = text)]
impl Odd {
    async fn fill(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        let named = Item::Named { name: "a \"b\"".into(), inner: Some(Box::new(Item::Nothing)) };
        *self.values = Values {
            doubles: vec![f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.0, 0.1 + 0.2, 5e-324, f64::MAX],
            singles: vec![f32::NAN, f32::NEG_INFINITY, 0.1, f32::MIN_POSITIVE],
            integers: (u64::MAX, i64::MIN, u128::MAX, i128::MIN),
            options: vec![None, Some(None), Some(Some(0))],
            unit: Some(()),
            texts: ["", "NaN", "\0\n\\", "\u{1f33e} \u{7c9f}\u{202e}"].map(String::from).into(),
            bytes: vec![0, 127, 128, 255],
            by_number: [(i64::MIN, true), (0, false)].into(),
            by_bool: [(false, Item::Gold(u64::MAX)), (true, Item::Nothing)].into(),
            items: vec![Item::Pair(-128, '\u{10ffff}'), named],
            like_a_mark: [("$some".into(), None)].into(),
        };
        *self.deep = (0..200).fold(Nest::default(), |inner, _| Nest(vec![inner]));
        *self.behind = format!("{} {}", ctx.key(), "0123456789".repeat(20_000));
        *self.cleared = 7;
        self.cleared.save(ctx).await.map_err(text)?;
        self.cleared.clear(ctx).await.map_err(text)
    }

    async fn show(&self, ctx: &Ctx<Self>) -> String {
        let depth = std::iter::successors(Some(&*self.deep), |nest| nest.0.first()).count();
        let is_whole = *self.behind == format!("{} {}", ctx.key(), "0123456789".repeat(20_000));
        format!("{:?} depth {depth} long text {is_whole} cleared {}", *self.values, *self.cleared)
    }
}

/// Reminders. `rung` has the last series and count of each name.
pub struct Alarm {
    rung: Persistent<BTreeMap<String, (u64, u64, String)>>,
}

impl Grain for Alarm {
    type Service = AlarmService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(4)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { rung: c.state("rung") }
    }
    millet::states!(rung);
}

impl Alarm {
    async fn set(ctx: &Ctx<Self>, name: &str, when: Schedule) -> Result<(), String> {
        let args = alarm::RingArgs { word: format!("{name} \u{1f33e}"), number: u64::MAX };
        ctx.remind::<alarm::Ring>(name, args, when).await.map_err(text)
    }
}

#[millet::grain(name = "stored.Alarm", key = int)]
impl Alarm {
    /// Reminders that are not due before 2100, and one that is cancelled.
    async fn set_far(&self, ctx: &Ctx<Self>, many: u32) -> Result<(), String> {
        Self::set(ctx, "once", Schedule::at(UNIX_EPOCH + FAR)).await?;
        Self::set(ctx, "daily", Schedule::at(UNIX_EPOCH + FAR + DAY).every(DAY).missed(Missed::All)).await?;
        Self::set(ctx, "cancelled", Schedule::at(UNIX_EPOCH + FAR)).await?;
        ctx.reminder("cancelled").cancel().await.map_err(text)?;
        for n in 0..many {
            Self::set(ctx, &format!("n{n}"), Schedule::at(UNIX_EPOCH + FAR + DAY * n)).await?;
        }
        Ok(())
    }

    /// Reminders whose next time depends on the day.
    async fn set_near(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        let second = Duration::from_secs(1);
        Self::set(ctx, "period", Schedule::after(second).every(second)).await?;
        Self::set(ctx, "cron", Schedule::cron("*/2 * * * * *", "Asia/Kathmandu")).await?;
        Self::set(ctx, "mornings", Schedule::cron("30 7 * * MON-FRI", "Europe/Berlin").missed(Missed::Skip)).await
    }

    /// Due while the data lies in its archive.
    async fn set_missed(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        Self::set(ctx, "missed", Schedule::after(Duration::from_secs(30))).await
    }

    async fn ring(&mut self, ctx: &Ctx<Self>, word: String, number: u64) {
        if let Some(by) = ctx.reminded() {
            self.rung.insert(by.name.clone(), (by.series, by.count, format!("{word} {number}")));
        }
    }

    async fn rung(&self, _ctx: &Ctx<Self>) -> BTreeMap<String, (u64, u64, String)> {
        self.rung.clone()
    }

    async fn list(&self, ctx: &Ctx<Self>, with_times: bool) -> Result<Vec<String>, String> {
        let mut lines = Vec::new();
        for r in ctx.reminders().await.map_err(text)? {
            let due = r.due.duration_since(UNIX_EPOCH).map_err(text)?.as_secs();
            let times = if with_times { format!(" due {due} count {}", r.count) } else { String::new() };
            lines.push(format!("{} {} {:?} {:?} {:?}{times}", r.name, r.method, r.every, r.cron, r.missed));
        }
        lines.sort();
        Ok(lines)
    }
}

/// A user's own grain.
pub struct Player {
    heard: Persistent<Vec<String>>,
}

impl Grain for Player {
    type Service = PlayerService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { heard: c.state("heard") }
    }
    millet::states!(heard);
}

#[millet::grain(name = "stored.Player", key = text)]
impl Player {
    #[client(joined)]
    async fn joined(&mut self, _ctx: &Ctx<Self>) {
        self.heard.push("joined".into());
        self.heard.dedup();
    }

    #[client(left)]
    async fn left(&mut self, _ctx: &Ctx<Self>) {
        self.heard.push("left".into());
        self.heard.dedup();
    }

    async fn enter(&self, ctx: &Ctx<Self>) -> Result<bool, String> {
        ctx.room("hall").configure(RoomOptions::default().history(20)).await.map_err(text)?;
        ctx.room("hall").join(ctx.key()).await.map_err(text)
    }

    async fn kick(&self, ctx: &Ctx<Self>) -> Result<bool, String> {
        ctx.user(ctx.key()).kick("please \"update\" \u{1f33e}").await.map_err(text)
    }

    async fn heard(&self, _ctx: &Ctx<Self>) -> Vec<String> {
        self.heard.clone()
    }

    async fn status(&self, ctx: &Ctx<Self>) -> Result<String, String> {
        let s = ctx.user(ctx.key()).status().await.map_err(text)?;
        Ok(format!("{:?} session {} rooms {:?} kicked {:?}", s.presence, s.session, s.rooms, s.kicked))
    }

    async fn hall(&self, ctx: &Ctx<Self>) -> Result<bool, String> {
        Ok(ctx.room("hall").status().await.map_err(text)?.options == RoomOptions::default().history(20))
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let config = millet::config::Config::from_env()?;
    let _logging = millet::logs::start(&config);
    Node::builder().config(config).reminders().grain::<Odd>().grain::<Alarm>().grain::<Player>().run().await?;
    Ok(())
}
