//! The fair's traders, shop and banks, in two builds.

use std::{
    cell::Cell,
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use futures::future::try_join_all;
use millet::{
    all::*,
    reminders::Schedule,
    topics::{Batch, GrainChange, Start, Topic},
};
use serde::{Deserialize, Serialize};

thread_local! {
    /// Ends the shop's rebates, so that the books can be closed.
    pub static IS_CLOSED: Cell<bool> = const { Cell::new(false) };
}

pub fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn recorded(options: GrainOptions) -> GrainOptions {
    options.history(Duration::from_hours(30 * 24)).publishes_changes(&CHANGES)
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Op {
    Pay(u64, u64),
    PayAll(Vec<u64>, u64),
    Buy,
    Give(u64),
    Regret(u64, u64),
    Rent(u64, u64),
    Mail(u64, u64, u64),
    Publish(u64, u64),
    Donate(u64),
    Shuffle(u64),
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Payout {
    id: u64,
    to: u64,
    coins: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
pub enum Stash {
    Jar { coins: u64 },
    Split { parts: BTreeMap<String, u64> },
}

#[derive(Default, Serialize, Deserialize)]
pub struct Extra {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    loose: Option<u64>,
    #[serde(flatten)]
    named: BTreeMap<String, u64>,
}

pub const TRADERS: u64 = 6;
pub const START: u64 = 1_000_000;
const PAYOUTS: Topic<Payout> = Topic::new("payouts").partitions(2);
const CHANGES: Topic<GrainChange> = Topic::new("changes");

/// Declares one build. `$added` is a field that only the newer one has.
macro_rules! build {
    ($module:ident $(, $added:ident)?) => {
        pub mod $module {
            use super::*;

            #[derive(Default, Serialize, Deserialize)]
            pub struct Purse {
                gold: u128,
                pockets: HashMap<u32, u64>,
                stash: Option<Stash>,
                luck: f64,
                extra: Extra,
                $(#[serde(default)] $added: u64,)?
            }

            #[derive(Clone, Serialize, Deserialize)]
            pub struct Item {
                id: u64,
                worth: u64,
                $(#[serde(default)] $added: u64,)?
            }

            #[derive(Grain)]
            #[grain(options = recorded(GrainOptions::default()))]
            pub struct Trader {
                #[state("purse")]
                purse: Persistent<Purse>,
                #[state("tips", write_behind(ms(300)))]
                tips: Persistent<u64>,
                #[state("bag")]
                bag: Table<u64, Item>,
                #[state("vault")]
                vault: PagedTable<u64, u64>,
            }

            impl Trader {
                fn take(&mut self, coins: u64) {
                    self.purse.gold -= u128::from(coins);
                    self.purse.luck = coins as f64 / 7.0;
                }
                /// Moves coins between the trader's own values, in the way that `n` chooses.
                async fn shuffle(&mut self, n: u64) -> CallResult<()> {
                    let coins = 1 + n % 5;
                    let back = match n % 8 {
                        0 => self.purse.pockets.insert((n % 13) as u32, coins).unwrap_or(0),
                        1 => stashed(self.purse.stash.replace(Stash::Jar { coins }).as_ref()),
                        2 => stashed(
                            self.purse
                                .stash
                                .replace(Stash::Split { parts: [(format!("p{n}"), coins)].into() })
                                .as_ref(),
                        ),
                        3 => self.vault.insert(n % 11, coins).await?.unwrap_or(0),
                        4 => self.purse.extra.named.insert(format!("n{}", n % 3), coins).unwrap_or(0),
                        5 => self.purse.extra.loose.replace(coins).unwrap_or(0),
                        6 => {
                            let all: u64 = self.vault.range(.., 100).await?.iter().map(|row| row.1).sum();
                            self.vault.clear().await?;
                            all + coins
                        }
                        _ => {
                            let purse = &mut *self.purse;
                            let named = purse.extra.named.pop_first().map_or(0, |row| row.1);
                            coins
                                + named
                                + stashed(purse.stash.take().as_ref())
                                + purse.extra.loose.take().unwrap_or(0)
                        }
                    };
                    self.take(coins);
                    self.purse.gold += u128::from(back);
                    Ok(())
                }
            }

            #[millet::grain(name = "fair.Trader", key = int)]
            impl Trader {
                async fn begin(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
                    self.purse.gold = u128::from(START - 15);
                    $(self.purse.$added = 7;)?
                    for id in (0..3).map(|n| 3 * ctx.int_key() + n) {
                        self.bag.insert(id, Item { id, worth: 5, $($added: 1,)? });
                    }
                    Ok(())
                }
                /// Returns the amount that it has moved.
                #[once(id)]
                #[transaction]
                async fn trade(&mut self, ctx: &Ctx<Self>, id: u64, op: Op) -> CallResult<u64> {
                    match op {
                        Op::Pay(to, coins) => {
                            self.take(coins);
                            ctx.get::<Trader>(to).credit(coins).await.map(|()| coins)
                        }
                        Op::PayAll(all, coins) => {
                            self.take(coins * all.len() as u64);
                            let all = Vec::from_iter(all.iter().map(|to| ctx.get::<Trader>(*to)));
                            try_join_all(Vec::from_iter(all.iter().map(|to| to.credit(coins))))
                                .await
                                .map(|_| coins)
                        }
                        Op::Buy => {
                            let price = ctx.get::<Shop>(0).price().await?;
                            self.take(price);
                            ctx.get::<Shop>(0).sell(price).await.map(|()| price)
                        }
                        Op::Give(to) => {
                            let first = self.bag.iter().next().map(|(id, _)| *id).ok_or("empty")?;
                            let item = self.bag.remove(&first).ok_or("empty")?;
                            ctx.get::<Trader>(to).receive(item).await.map(|()| 5)
                        }
                        Op::Regret(to, coins) => {
                            self.shuffle(id).await?;
                            self.take(coins);
                            ctx.get::<Trader>(to).credit(coins).await?;
                            ctx.send::<Trader>(to).tip(coins)?;
                            Err("regret".into())
                        }
                        Op::Rent(to, coins) => {
                            let (name, args) = (format!("rent {id}"), trader::RentArgs { to, coins });
                            ctx.reminder(name).set_in_commit::<trader::Rent>(
                                ctx,
                                args,
                                Schedule::after(ms(700)),
                            )?;
                            Ok(coins)
                        }
                        _ => self.shuffle(id).await.map(|()| 0),
                    }
                }
                #[once(id)]
                async fn act(&mut self, ctx: &Ctx<Self>, id: u64, op: Op) -> CallResult<u64> {
                    let coins = match op {
                        Op::Mail(to, coins, 0) => ctx.send::<Trader>(to).credit(coins).map(|()| coins)?,
                        Op::Mail(to, coins, 1) => ctx.send::<Trader>(to).tip(coins).map(|()| coins)?,
                        Op::Mail(to, coins, _) => {
                            ctx.send_after::<Trader>(to, ms(1500)).credit(coins).map(|()| coins)?
                        }
                        Op::Publish(to, coins) => ctx
                            .topic(&PAYOUTS)
                            .publish(format!("{to}"), &Payout { id, to, coins })
                            .map(|()| coins)?,
                        Op::Donate(coins) => ctx.send::<Shop>(0).donate(coins).map(|()| coins)?,
                        _ => self.shuffle(id).await.map(|()| 0)?,
                    };
                    self.take(coins);
                    Ok(coins)
                }
                #[once]
                #[transaction]
                async fn rent(&mut self, ctx: &Ctx<Self>, to: u64, coins: u64) -> CallResult<()> {
                    self.take(coins);
                    ctx.get::<Trader>(to).credit(coins).await
                }
                #[transaction]
                async fn credit(&mut self, coins: u64) -> CallResult<()> {
                    self.purse.gold += u128::from(coins);
                    Ok(())
                }
                #[transaction]
                async fn receive(&mut self, item: Item) -> CallResult<()> {
                    self.bag.insert(item.id, item);
                    Ok(())
                }
                #[once]
                async fn payout(&mut self, coins: u64) -> CallResult<()> {
                    self.purse.gold += u128::from(coins);
                    Ok(())
                }
                async fn tip(&mut self, coins: u64) {
                    *self.tips += coins;
                }
                async fn worth(&self) -> CallResult<u64> {
                    let (purse, vault) = (&*self.purse, self.vault.range(.., 100).await?);
                    let loose = purse
                        .pockets
                        .values()
                        .chain(purse.extra.named.values())
                        .chain(&purse.extra.loose)
                        .sum::<u64>();
                    let rows = self
                        .bag
                        .iter()
                        .map(|row| row.1.worth)
                        .chain(vault.iter().map(|row| row.1))
                        .sum::<u64>();
                    Ok(purse.gold as u64 + loose + stashed(purse.stash.as_ref()) + rows + *self.tips)
                }
            }

            #[derive(Grain)]
            #[grain(options = recorded(GrainOptions::sharded(2).hot()), activate = Self::start)]
            pub struct Shop {
                #[state("gold")]
                gold: Persistent<u64>,
                #[state("rebates")]
                rebates: Table<u64, u64>,
            }

            impl Shop {
                async fn start(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
                    ctx.timer(ms(300), Some(ms(300)), |shop, ctx| Box::pin(async move { shop.rebate(ctx) }));
                    Ok(())
                }
                fn rebate(&mut self, ctx: &Ctx<Self>) {
                    let to = *self.gold % TRADERS;
                    if *self.gold > 0 && !IS_CLOSED.get() && ctx.send::<Trader>(to).tip(1).is_ok() {
                        *self.gold -= 1;
                        *self.rebates.get_or_default(to) += 1;
                    }
                }
            }

            #[millet::grain(name = "fair.Shop", key = int)]
            impl Shop {
                #[transaction]
                async fn price(&self) -> CallResult<u64> {
                    Ok(1 + *self.gold % 9)
                }
                #[transaction]
                async fn sell(&mut self, price: u64) -> CallResult<()> {
                    assert_eq!(price, 1 + *self.gold % 9, "the price has changed within a transaction");
                    *self.gold += price;
                    Ok(())
                }
                async fn donate(&mut self, coins: u64) {
                    *self.gold += coins;
                }
                #[once(id)]
                async fn mint(&mut self, id: u64) -> CallResult<u64> {
                    *self.gold += 1 + id % 2;
                    Ok(1 + id % 2)
                }
                async fn books(&self) -> CallResult<(u64, Vec<(u64, u64)>)> {
                    Ok((*self.gold, self.rebates.iter().map(|(to, coins)| (*to, *coins)).collect()))
                }
            }

            #[derive(Grain)]
            pub struct Bank {
                #[state("last")]
                last: Table<String, String>,
                #[state("audit")]
                audit: Persistent<(u64, u64)>,
            }

            #[millet::grain(name = "fair.Bank", key = int)]
            impl Bank {
                async fn watch(&mut self, ctx: &Ctx<Self>) -> CallResult<()> {
                    Ok(match ctx.int_key() {
                        0 => ctx.topic(&PAYOUTS).subscribe::<bank::OnPayouts>(Start::First).await,
                        _ => ctx.topic(&CHANGES).subscribe::<bank::OnChanges>(Start::First).await,
                    }?)
                }
                async fn on_payouts(&mut self, ctx: &Ctx<Self>, batch: Batch<Payout>) -> CallResult<()> {
                    for message in batch.messages {
                        ctx.get::<Trader>(message.value.to).payout(message.value.coins).await?;
                    }
                    Ok(())
                }
                /// Counts the changes, and those that do not follow from the one before.
                async fn on_changes(&mut self, batch: Batch<GrainChange>) {
                    for change in batch.messages.into_iter().map(|message| message.value) {
                        self.audit.0 += 1;
                        for value in change.values {
                            let name = format!("{} {} {:?}", change.grain, value.state, value.row);
                            let last = self.last.insert(name, value.new.unwrap_or_default());
                            self.audit.1 +=
                                u64::from(last.unwrap_or_default() != value.old.unwrap_or_default());
                        }
                    }
                }
                async fn audit(&self) -> CallResult<(u64, u64)> {
                    Ok(*self.audit)
                }
            }

            pub fn build(node: NodeBuilder) -> NodeBuilder {
                node.build_name(stringify!($module))
                    .reminders()
                    .topics(&[&PAYOUTS, &CHANGES])
                    .grain::<Trader>()
                    .grain::<Shop>()
                    .grain::<Bank>()
            }
        }
    };
}

fn stashed(stash: Option<&Stash>) -> u64 {
    match stash {
        Some(Stash::Jar { coins }) => *coins,
        Some(Stash::Split { parts }) => parts.values().sum(),
        None => 0,
    }
}

build!(old);
build!(new, gems);
