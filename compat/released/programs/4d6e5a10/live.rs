//! One node of a game, as the variables MILLET_… say. `live.py` makes the calls.
//! `LIVE_BUILD` chooses the build: `first`, `write` or `check`. The last two differ only in what is held up:
//! in `write`, `kept.Sink/asleep` cannot be activated and `kept.Sink/picky…` refuses, so their messages stay stored.
//! `live manifest` and `live check` are Millet's commands. `live compare FILE` prints what this build would break.

use std::{
    process::ExitCode,
    time::{Duration, UNIX_EPOCH},
};

use millet::{
    all::*,
    manifest::{Manifest, compare},
    reminders::Schedule,
    topics::{GrainChange, Topic},
};
use millet_kit::{
    Kit,
    mail::{Letter, MailboxService},
    purchases::{Product, Shop},
    rank::Board,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const LONG: Duration = Duration::from_secs(50 * 365 * 86_400);
const CHANGES: Topic<GrainChange> = Topic::new("changes").keep_for(LONG).outside_readers();

fn build() -> String {
    std::env::var("LIVE_BUILD").unwrap_or_default()
}

fn with_history() -> GrainOptions {
    GrainOptions::default().requests_kept(LONG).history(LONG).publishes_changes(&CHANGES)
}

/// Text that does not compress.
fn noise(seed: u64, lines: u64) -> Vec<String> {
    (1..=lines).map(|n| format!("{:x}", (n + seed * lines).wrapping_pow(7).wrapping_mul(0x9e37_79b9_7f4a_7c15))).collect()
}

mod first {
    use super::*;

    #[derive(Grain)]
    #[grain(options = with_history())]
    pub struct Hero {
        #[state("gold")]
        gold: Persistent<u64>,
        #[state("bag")]
        bag: Table<u64, String>,
        #[state("map")]
        map: PagedTable<(i64, String), u32>,
        #[state("pin", secret)]
        pin: Persistent<String>,
    }

    #[millet::grain(name = "kept.Hero", key = int)]
    impl Hero {
        async fn begin(&mut self, pin: String) -> Result<(), PlatformError> {
            *self.pin = pin;
            self.bag.extend([(1, "sword".into()), (2, "\u{7c9f} \0".into()), (u64::MAX, "rope".repeat(400))]);
            self.map.insert_all(Vec::from_iter((-20..20i64).map(|x| ((x, format!("t{}", x % 3)), x.unsigned_abs() as u32)))).await
        }

        #[once(order)]
        async fn reward(&mut self, order: String, coins: u64) -> u64 {
            drop(order);
            *self.gold += coins;
            *self.gold
        }

        /// A stored call, under the names that the next build changes.
        async fn promise(&mut self, ctx: &Ctx<Self>, to: u64, at_s: u64) -> Result<(), PlatformError> {
            ctx.send_at::<Hero>(to, UNIX_EPOCH + Duration::from_secs(at_s)).reward("promised".into(), 7)
        }
    }
}

mod second {
    use super::*;

    #[derive(Clone, Default, Serialize, Deserialize)]
    pub struct Purse {
        cents: u64,
    }

    #[derive(Clone, Serialize, Deserialize)]
    pub struct Item {
        name: String,
        level: u32,
    }

    #[derive(Grain)]
    #[grain(options = with_history())]
    pub struct Hero {
        #[state("purse", formerly = "gold", upgrade(2, |gold: u64| Purse { cents: gold * 100 }), downgrade(|purse: Purse| purse.cents / 100))]
        purse: Persistent<Purse>,
        #[state("pack", formerly = "bag", upgrade(2, |name: String| Item { name, level: 1 }))]
        pack: Table<u64, Item>,
        #[state("map", upgrade(2, |height: u32| i64::from(height) * 10), upgrade(3, |height: i64| (height, false)))]
        map: PagedTable<(i64, String), (i64, bool)>,
        #[state("pin", secret)]
        pin: Persistent<String>,
        #[state("paid", never_restored)]
        paid: Table<String, u64>,
    }

    #[millet::grain(name = "kept.Hero", key = int)]
    impl Hero {
        #[formerly(reward)]
        #[once(order)]
        async fn earn(&mut self, order: String, #[formerly(coins)] gold: u64) -> u64 {
            drop(order);
            self.purse.cents += gold * 100;
            self.purse.cents / 100
        }

        async fn tip(&mut self, cents: u64) {
            self.purse.cents += cents;
        }

        async fn forge(&mut self, id: u64, name: String) -> Result<(), PlatformError> {
            self.pack.insert(id, Item { name, level: 9 });
            self.pack.remove(&2u64);
            self.map.insert((0, "t0".into()), (-5, true)).await.map(drop)
        }

        async fn forget_map(&mut self) -> Result<(), PlatformError> {
            self.map.clear().await
        }

        #[transaction]
        async fn pay(&mut self, ctx: &Ctx<Self>, to: u64, cents: u64, receipt: String) -> CallResult<()> {
            self.purse.cents -= cents;
            self.paid.insert(receipt, cents);
            Ok(ctx.get::<Hero>(to).take(cents).await.map_err(PlatformError::from)?)
        }

        #[transaction(join)]
        async fn take(&mut self, cents: u64) {
            self.purse.cents += cents;
        }

        async fn send_tip(&mut self, ctx: &Ctx<Self>, to: u64, cents: u64) -> Result<(), PlatformError> {
            ctx.send::<Hero>(to).tip(cents)
        }

        async fn show(&self) -> Result<String, PlatformError> {
            let (pack, paid) = (Vec::from_iter(self.pack.iter()), Vec::from_iter(self.paid.iter()));
            Ok(json!({ "cents": self.purse.cents, "pack": pack, "map": self.map.range(.., 100).await?, "pin": *self.pin, "paid": paid }).to_string())
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct Pages {
    turns: u64,
    lines: Vec<String>,
}

/// A state of 10 KB that changes a little, so that the log has patches.
#[derive(Grain)]
pub struct Diary {
    #[state("pages")]
    pages: Persistent<Pages>,
}

#[millet::grain(name = "kept.Diary", key = int)]
impl Diary {
    async fn turn(&mut self) -> u64 {
        let Pages { turns, lines } = &mut *self.pages;
        let at = *turns as usize * 37 % 500;
        match *turns % 3 {
            _ if lines.is_empty() => *lines = noise(1, 550),
            0 => lines.insert(at, format!("new {turns}")),
            1 => drop(lines.remove(at)),
            _ => lines[at].push('\u{1f33e}'),
        }
        *turns += 1;
        *turns
    }

    async fn show(&self) -> String {
        json!(*self.pages).to_string()
    }
}

/// The code names 2 shards. The cluster has 8, since `stub reshard`.
#[derive(Grain)]
#[grain(options = GrainOptions::sharded(2))]
pub struct Clan {
    #[state("fame")]
    fame: Persistent<u64>,
}

#[millet::grain(name = "kept.Clan", key = text)]
impl Clan {
    async fn add(&mut self, fame: u64) -> u64 {
        *self.fame += fame;
        *self.fame
    }

    async fn fame(&self) -> u64 {
        *self.fame
    }
}

#[derive(Grain)]
#[grain(options = GrainOptions::sharded(4).message_tries(2).versions(1..=2), activate = Self::wake)]
pub struct Sink {
    #[state("got")]
    got: Persistent<Vec<Value>>,
}

impl Sink {
    async fn wake(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if build() == "write" && ctx.text_key() == "asleep" { Err("asleep".into()) } else { Ok(()) }
    }
}

#[millet::grain(name = "kept.Sink", key = text)]
impl Sink {
    async fn take(&mut self, ctx: &Ctx<Self>, word: String) -> Result<(), String> {
        self.got.push(word.into());
        if build() == "write" && ctx.text_key().starts_with("picky") { Err("not today".into()) } else { Ok(()) }
    }

    async fn post(&mut self, ctx: &Ctx<Self>, to: String, word: String, at_s: Option<u64>) -> Result<(), PlatformError> {
        match at_s {
            Some(at) => ctx.send_at::<Sink>(to, UNIX_EPOCH + Duration::from_secs(at)).take(word),
            None => ctx.send::<Sink>(to).take(word),
        }
    }

    async fn plan(&mut self, ctx: &Ctx<Self>, word: String, after_s: u64) -> Result<(), PlatformError> {
        ctx.reminder(&word).set_in_commit::<sink::Take>(ctx, sink::TakeArgs { word: word.clone() }, Schedule::after(Duration::from_secs(after_s)))
    }

    async fn got(&self) -> Vec<Value> {
        self.got.clone()
    }
}

fn kit() -> Kit {
    let race = Board::best().subscores_lowest_first(1_000_000).archive(3).rewards(2, |ctx, winner| {
        let prize = Letter::new("prize", "").with([("gold", 60 / winner.place.rank)]).expires_after(LONG);
        ctx.send::<MailboxService>(&winner.place.user).deliver(prize)
    });
    let shop = Shop::new().product("gems_10", Product::consumable([("gems", 10)])).product("no_ads", Product::permanent([("no_ads", 1)]));
    let kit = Kit::new().accounts().refresh_tokens(LONG).import_token("import").export_and_delete().desk();
    let kit = kit.shop(shop.own("web")).untradable(["gems"]).ledger_entries(30).orgs(10).friends().chat();
    kit.board("big", Board::sum()).board("race", race).board("old", Board::last().lowest_first().paged())
}

fn main() -> anyhow::Result<ExitCode> {
    let node = kit().install(Node::builder()).reminders().topics(&[&CHANGES]).grain::<Diary>().grain::<Clan>().grain::<Sink>();
    let node = match build().as_str() {
        "first" => node.build_name("1.0").grain::<first::Hero>(),
        "write" | "check" => node.build_name("1.1").grain::<second::Hero>(),
        _ => anyhow::bail!("set LIVE_BUILD to first, write or check"),
    };
    let args = Vec::from_iter(std::env::args().skip(1));
    let [command, file] = &args[..] else { return Ok(node.main()) };
    if command != "compare" {
        return Ok(node.main());
    }
    let report = compare(&Manifest::from_json(&std::fs::read_to_string(file)?)?, &node.manifest()?)?;
    println!("{}", json!(Vec::from_iter(report.failures())));
    Ok(ExitCode::SUCCESS)
}
