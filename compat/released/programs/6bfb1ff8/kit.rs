//! `kit write` and `kit check` run one node, as the variables MILLET_… say. `kit.py` makes the calls.
//! In `write`, `kept.Sink/asleep` cannot be activated and `kept.Sink/picky` refuses, so their messages stay stored.

use std::time::{Duration, UNIX_EPOCH};

use millet::{
    PagedTable, Table,
    confirmed::{Confirmed, ConfirmedPush},
    counters::CounterCtx,
    data::DataCtx,
    prelude::*,
    topics::{Batch, Start, Topic, TopicCtx},
};
use millet_kit::{
    Goods, Kit, KitError,
    mail::{Letter, MailboxService},
    matchmaking::Mode,
    rank::Board,
    wallet::WalletService,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const LONG: Duration = Duration::from_secs(50 * 365 * 86_400);
const SALES: Topic<Item> = Topic::new("sales").partitions(2).keep_for(LONG).outside_readers().outside_publishers();

struct IsWriting(bool);

#[derive(Clone, Serialize, Deserialize)]
pub struct Item {
    name: String,
    worth: u32,
}

#[millet::event(name = "gift")]
#[derive(Serialize)]
pub struct Gift {
    number: u64,
}

pub struct Chest {
    gold: Persistent<u64>,
    prose: Persistent<String>,
    noise: Persistent<Vec<u32>>,
    items: Table<u64, Item>,
    tiles: PagedTable<(i64, String), u64>,
    emptied: PagedTable<u64, u64>,
}

impl Grain for Chest {
    type Service = ChestService;
    fn options() -> GrainOptions {
        GrainOptions::default().requests_kept(LONG)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self {
            gold: c.state("gold"),
            prose: c.state("prose"),
            noise: c.state("noise"),
            items: c.table("items"),
            tiles: c.paged_table("tiles"),
            emptied: c.paged_table("emptied"),
        }
    }
    millet::states!(gold, prose, noise, items, tiles, emptied);
}

#[millet::grain(name = "kept.Chest", key = int)]
impl Chest {
    async fn fill(&mut self, ctx: &Ctx<Self>, rows: u64) -> Result<(), PlatformError> {
        *self.prose = "millet \u{7c9f} \u{1f33e} \0 ".repeat(2000);
        *self.noise = (1..600u32).map(|n| n.wrapping_pow(5).wrapping_mul(2_654_435_761)).collect();
        for id in (0..40).chain([1 << 53, u64::MAX]) {
            self.items.insert(id, Item { name: "sword".repeat(if id == 7 { 900 } else { 1 }), worth: id as u32 });
        }
        let odd = [(i64::MIN, ""), (0, "a\0b"), (0, "\u{1f33e}"), (i64::MAX, "z")].map(|(x, y)| ((x, y.to_owned()), 1));
        let tiles: Vec<_> = (0..rows).map(|n| ((n as i64 - 700, format!("t{}", n % 7)), n)).chain(odd).collect();
        self.tiles.insert_all(tiles).await?;
        let emptied: Vec<_> = (0..rows).map(|n| (n, n)).collect();
        self.emptied.insert_all(emptied).await?;
        ctx.expire_after(LONG).await
    }

    async fn thin_out(&mut self, _: &Ctx<Self>) -> Result<(), PlatformError> {
        self.items.remove(&3u64);
        self.emptied.clear().await
    }

    async fn show(&self, _: &Ctx<Self>) -> Result<String, PlatformError> {
        let (tiles, emptied) = (self.tiles.range(.., 5000).await?, self.emptied.range(.., 10).await?);
        let lengths = [self.items.len(), self.tiles.len(), self.emptied.len()];
        Ok(json!([lengths, *self.prose, *self.noise, Vec::from_iter(self.items.iter()), tiles, emptied]).to_string())
    }

    async fn gold(&self, _: &Ctx<Self>) -> u64 {
        *self.gold
    }

    #[once]
    #[client(any)]
    async fn earn(&mut self, _: &Ctx<Self>, item: Item) -> u64 {
        *self.gold += u64::from(item.worth);
        *self.gold
    }

    #[once(order)]
    async fn spend(&mut self, _: &Ctx<Self>, order: String, coins: u64) -> Result<u64, String> {
        *self.gold = self.gold.checked_sub(coins).ok_or(format!("{order}: only {}", *self.gold))?;
        Ok(*self.gold)
    }

    #[once(order)]
    #[transaction]
    async fn pay_out(&mut self, ctx: &Ctx<Self>, order: u64, user: String, goods: Goods) -> Result<u64, CallError<KitError>> {
        *self.gold -= goods.amount("gold");
        ctx.get::<WalletService>(Key::text(&user)?).credit(goods).await?;
        Ok(*self.gold + order)
    }

    async fn post(&mut self, ctx: &Ctx<Self>, to: String, item: Item, at_s: Option<u64>) -> Result<(), PlatformError> {
        match at_s {
            Some(at) => ctx.send_at::<SinkService>(Key::text(&to)?, UNIX_EPOCH + Duration::from_secs(at)).take(item),
            None => ctx.send::<SinkService>(Key::text(&to)?).take(item),
        }
    }

    /// Messages to the kit's grains, whose arguments a later kit must read.
    async fn promise(&mut self, ctx: &Ctx<Self>, user: String, at_s: u64) -> Result<(), PlatformError> {
        let at = UNIX_EPOCH + Duration::from_secs(at_s);
        ctx.send_at::<WalletService>(Key::text(&user)?, at).credit([("gold", 77)].into())?;
        ctx.send_at::<MailboxService>(Key::text(&user)?, at).deliver(letter("promised", 5))?;
        ctx.send_at::<millet_kit::rank::RankService>(Key::text("sum:late")?, at).submit(user, 9)
    }

    async fn sell(&mut self, ctx: &Ctx<Self>, item: Item) -> Result<(), PlatformError> {
        ctx.topic(&SALES).publish(item.name.clone(), &item)
    }

    async fn push(&mut self, ctx: &Ctx<Self>, user: String, number: u64) -> Result<(), PlatformError> {
        ctx.user(user).push_confirmed(ctx, Confirmed::new(&Gift { number })?.expires_after(LONG))
    }

    async fn count(&self, ctx: &Ctx<Self>, name: String, amount: i64) -> Result<i64, String> {
        ctx.named_counter(&name).add(amount).await.map_err(|e| format!("{e:?}"))
    }

    async fn next_id(&self, ctx: &Ctx<Self>) -> Result<u64, PlatformError> {
        ctx.id_sequence("items").next().await
    }
}

pub struct Sink {
    got: Persistent<Vec<Value>>,
    is_writing: bool,
}

impl Grain for Sink {
    type Service = SinkService;
    fn options() -> GrainOptions {
        GrainOptions::sharded(4).message_tries(2)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { got: c.state("got"), is_writing: c.resource::<IsWriting>().0 }
    }
    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if self.is_writing && ctx.text_key() == "asleep" { Err("asleep".into()) } else { Ok(()) }
    }
    millet::states!(got);
}

#[millet::grain(name = "kept.Sink", key = text)]
impl Sink {
    async fn take(&mut self, ctx: &Ctx<Self>, item: Item) -> Result<(), String> {
        self.got.push(json!([item.name.len(), item.worth]));
        if self.is_writing && ctx.text_key() == "picky" { Err("not today".into()) } else { Ok(()) }
    }

    async fn follow(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&SALES).subscribe::<sink::OnSales>(Start::First).await
    }

    async fn on_sales(&mut self, _: &Ctx<Self>, batch: Batch<Item>) {
        self.got.extend(batch.messages.iter().map(|sale| json!([batch.partition, sale.offset, sale.value.worth])));
    }

    async fn got(&self, _: &Ctx<Self>) -> Vec<Value> {
        self.got.clone()
    }
}

fn letter(subject: &str, gold: u64) -> Letter {
    Letter::new(subject, "").with([("gold", gold)]).expires_after(LONG)
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mode = std::env::args().nth(1).unwrap_or_default();
    anyhow::ensure!(mode == "write" || mode == "check", "say write or check");
    let config = millet::config::Config::from_env()?;
    let _logging = millet::logs::start(&config);
    let sum = Board::sum().archive(3).rewards(2, |ctx, winner| {
        ctx.send::<MailboxService>(Key::text(&winner.place.user)?).deliver(letter("prize", 60 / winner.place.rank))
    });
    let laps = Board::best().lowest_first().resets("0 0 29 2 *", "Europe/Berlin").archive(60);
    let kit = Kit::new().accounts().orgs(10).gm().board("big", Board::best()).board("sum", sum).board("laps", laps);
    let node = kit.queue("duel", Mode::teams(2, 1).timeout(LONG)).install(Node::builder());
    let node = node.reminders().counters().confirmed_pushes().topics(&[&SALES]).resource(IsWriting(mode == "write"));
    node.grain::<Chest>().grain::<Sink>().config(config).run().await?;
    Ok(())
}
