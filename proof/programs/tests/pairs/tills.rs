//! The grain type, once for each [`Interface`]. Its states and options follow the [`Build`] that its node is given.

use std::cell::RefCell;

use millet::{NodeBuilder, all::*};
use serde::{Deserialize, Serialize};

use super::{
    build::{Build, HOUR, Interface, Mode, Name},
    forms::{Gear, Loot},
};

thread_local! {
    /// `Grain::options` has no parameter. The builder calls it when it is given the type.
    static OPTIONS: RefCell<GrainOptions> = RefCell::default();
}

pub fn describe(node: NodeBuilder, build: &Build) -> NodeBuilder {
    OPTIONS.set(build.options.clone());
    let node = node.build_name(if build.is_new { "new" } else { "old" }).resource(build.clone());
    match build.interface {
        Interface::Usual => node.grain::<usual::Till>(),
        Interface::OnceByOrder => node.grain::<by_order::Till>(),
        Interface::OnceByRequest => node.grain::<by_request::Till>(),
        Interface::WithoutOnce => node.grain::<without_once::Till>(),
        Interface::WithoutTransaction => node.grain::<without_transaction::Till>(),
        Interface::Narrow => node.grain::<narrow::Till>(),
        Interface::Wide => node.grain::<wide::Till>(),
        Interface::Formerly => node.grain::<formerly::Till>(),
    }
}

/// What a grain shows of itself.
#[derive(Serialize, Deserialize)]
pub struct Seen {
    pub is_new: bool,
    pub loot: Loot,
    pub coins: i64,
    /// The calls of `look`, this one included.
    pub visits: u32,
    pub hides_visits: bool,
}

struct States {
    is_new: bool,
    gear: Box<dyn Gear>,
    coins: Persistent<i64>,
    visits: Persistent<u32>,
}

impl States {
    fn declare<G: Grain>(c: &mut Create<'_, G>) -> Self {
        let build = c.resource::<Build>();
        let visits = match build.visits.name {
            Name::First => c.state::<u32>("visits"),
            Name::Formerly => c.formerly("visits").state("looks"),
            Name::Other => c.state("looks"),
        };
        let visits = match build.visits.mode {
            Mode::Through => visits,
            Mode::Behind => visits.write_behind(HOUR),
            Mode::Manual => visits.manual(),
        };
        let visits = if build.visits.is_secret { visits.secret() } else { visits };
        let visits = if build.visits.is_never_restored { visits.never_restored() } else { visits };
        let gear = build.stored.declare(c, build.is_table);
        Self { is_new: build.is_new, gear, coins: c.state("coins"), visits }
    }

    fn persist(&mut self, p: &mut Persist<'_>) {
        self.gear.visit(p);
        p.visit(&mut self.coins);
        p.visit(&mut self.visits);
    }

    fn look(&mut self) -> Seen {
        *self.visits += 1;
        let mut loot = self.gear.touch();
        // A type may change the order of the potions, and their spelling.
        loot.potions.iter_mut().for_each(|name| name.make_ascii_lowercase());
        loot.potions.sort();
        let hides_visits = format!("{:?}", self.visits) != self.visits.to_string();
        Seen { is_new: self.is_new, loot, coins: *self.coins, visits: *self.visits, hides_visits }
    }

    fn add(&mut self, coins: impl Into<u128>) {
        *self.coins += i64::try_from(coins.into()).unwrap();
    }
}

macro_rules! till {
    ($module:ident, [$($once:tt)*], [$($transaction:tt)*], $coins:ident) => {
        till!($module, [$($once)*], [$($transaction)*], $coins, [] credit, [] coins);
    };
    (
        $module:ident, [$($once:tt)*], [$($transaction:tt)*], $coins:ident,
        [$($of_method:tt)*] $credit:ident, [$($of_parameter:tt)*] $amount:ident
    ) => {
        pub mod $module {
            use super::*;

            pub struct Till(States);

            impl Grain for Till {
                type Service = TillService;
                fn options() -> GrainOptions {
                    OPTIONS.with_borrow(Clone::clone)
                }
                fn create(c: &mut Create<'_, Self>) -> Self {
                    Self(States::declare(c))
                }
                fn persist(&mut self, p: &mut Persist<'_>) {
                    self.0.persist(p);
                }
            }

            #[millet::grain(name = "pairs.Till", key = int)]
            impl Till {
                async fn look(&mut self, loot: Option<Loot>) -> Seen {
                    loot.iter().for_each(|loot| self.0.gear.put(loot));
                    self.0.look()
                }

                $($once)*
                async fn redeem(&mut self, receipt: String, order: String, gift: u8) {
                    drop((receipt, order));
                    self.0.add(gift);
                }

                $($of_method)*
                $($transaction)*
                async fn $credit(&mut self, $($of_parameter)* $amount: $coins) {
                    self.0.add($amount);
                }

                $($transaction)*
                async fn give(&mut self, ctx: &Ctx<Self>, to: u64, gift: u8, regrets: bool) -> CallResult<()> {
                    ctx.get::<TillService>(to).$credit(gift.into()).await.map_err(PlatformError::from)?;
                    if regrets {
                        return Err(CallError::App("the giver regrets it".into()));
                    }
                    *self.0.coins -= i64::from(gift);
                    Ok(())
                }

                async fn post(&mut self, ctx: &Ctx<Self>, to: u64, gift: u8) -> Result<(), PlatformError> {
                    ctx.send::<TillService>(to).$credit(gift.into())?;
                    *self.0.coins -= i64::from(gift);
                    Ok(())
                }
            }
        }
    };
}

till!(usual, [#[once(receipt)]], [#[transaction]], u64);
till!(by_order, [#[once(order)]], [#[transaction]], u64);
till!(by_request, [#[once]], [#[transaction]], u64);
till!(without_once, [], [#[transaction]], u64);
till!(without_transaction, [#[once(receipt)]], [], u64);
till!(narrow, [#[once(receipt)]], [#[transaction]], u32);
till!(wide, [#[once(receipt)]], [#[transaction]], u128);
till!(
    formerly, [#[once(receipt)]], [#[transaction]], u64,
    [#[formerly(credit)]] deposit, [#[formerly(coins)]] gold
);
