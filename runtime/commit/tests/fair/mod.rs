//! All features at once, against the callers' own books: transactions, parallel calls, shared readers, a hot shop, timers,
//! sends, reminders, topics and history, in two builds, under crashes and lost writes. `FAIR_SEEDS=0..12` runs other seeds.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

mod grains;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
};

use futures::future::join_all;
use millet::{
    all::*,
    core::store::{RowRange, StoreError},
    rt::runtime::commit::history::{Entry, Position},
    testing::{Cluster, CrashAt, StoreFault, Writes, eventually, grain_id, pass},
};

use self::grains::{IS_CLOSED, Op, START, TRADERS, ms, new, old};
use crate::market::orders::Dice;

/// The shop's place in the books.
const SHOP: u64 = TRADERS;
const CALLERS: u64 = 8;
const FAULTS: usize = 6;
/// A request that fails more often has not outlived the faults.
const TRIES: usize = 200;

struct Fair {
    traders: Vec<new::TraderRef>,
    shop: new::ShopRef,
    /// What each trader and the shop must have, by the answers.
    books: RefCell<Vec<i64>>,
    last_id: Cell<u64>,
}

impl Fair {
    async fn trade_until_closed(&self, mut dice: Dice) {
        while !IS_CLOSED.get() {
            let id = self.last_id.replace(self.last_id.get() + 1);
            let (from, coins, kind) = (dice.below(TRADERS), 1 + dice.below(50), dice.below(12));
            let to = (from + 1 + dice.below(TRADERS - 1)) % TRADERS;
            let three = Vec::from_iter((1..4).map(|step| (from + step) % TRADERS));
            let (op, receivers) = match kind {
                0 => (Op::Pay(to, coins), vec![to]),
                1 => (Op::PayAll(three.clone(), coins), three),
                2 => (Op::Buy, vec![SHOP]),
                3 => (Op::Give(to), vec![to]),
                4 => (Op::Regret(to, coins), vec![to]),
                5 => (Op::Rent(to, coins), vec![to]),
                7 => (Op::Mail(to, coins, dice.below(3)), vec![to]),
                8 => (Op::Publish(to, coins), vec![to]),
                9 => (Op::Donate(coins), vec![SHOP]),
                _ => (Op::Shuffle(id), vec![SHOP]),
            };
            let (trader, is_minted) = (&self.traders[from as usize], kind == 11);
            let moved = until_answered(async || match kind {
                _ if is_minted => self.shop.mint(id).await,
                0..7 => trader.trade(id, op.clone()).await,
                _ => trader.act(id, op.clone()).await,
            })
            .await;
            for to in receivers {
                self.books.borrow_mut()[to as usize] += moved;
                self.books.borrow_mut()[from as usize] -= if is_minted { 0 } else { moved };
            }
            pass(dice.ms_below(120)).await;
        }
    }

    async fn check_balances(&self) {
        let (gold, rebates) = eventually(async || self.shop.books().await.ok()).await;
        let (mut wanted, mut found) = (self.books.take(), Vec::new());
        for (to, coins) in rebates {
            wanted[to as usize] += coins.cast_signed();
            wanted[SHOP as usize] -= coins.cast_signed();
        }
        for trader in &self.traders {
            found.push(eventually(async || trader.worth().await.ok()).await.cast_signed());
        }
        found.push(gold.cast_signed());
        assert_eq!(found, wanted);
    }
}

/// Returns the amount that the request has moved.
async fn until_answered(request: impl AsyncFn() -> CallResult<u64>) -> i64 {
    for _ in 0..TRIES {
        match request().await {
            Ok(moved) => return moved.cast_signed(),
            Err(CallError::App(_)) => return 0,
            Err(CallError::Platform(error)) => {
                assert!(!matches!(error.kind(), ErrorKind::Panicked { .. }), "{error}");
                pass(ms(100)).await;
            }
        }
    }
    panic!("a request gets no answer");
}

async fn disturb(cluster: &mut Cluster, mut dice: Dice) {
    let (mut hosts, mut traps) = (vec![1, 2, 3], Vec::new());
    for _ in 0..FAULTS {
        pass(ms(300) + dice.ms_below(1500)).await;
        cluster.use_build(dice.pick(&[old::build as fn(NodeBuilder) -> NodeBuilder, new::build]));
        let host = dice.pick(&hosts);
        let writes =
            [Writes::any(), Writes::of_type::<new::ShopService>(), Writes::of_type::<new::TraderService>()];
        let writes = dice.pick(&writes);
        match dice.below(8) {
            0 if cluster.is_running(host) => cluster.crash(host),
            1 | 2 if cluster.is_running(host) => drop(cluster.leave(host).await),
            3 => {
                cluster.store_down(true);
                pass(ms(1500)).await;
                cluster.store_down(false);
            }
            4 => {
                let at = dice.pick(&[CrashAt::Before, CrashAt::During, CrashAt::Late, CrashAt::After]);
                traps.push(cluster.inject(writes, StoreFault::Crash(at)));
            }
            5 => traps.push(cluster.inject(writes.times(3), StoreFault::LoseAnswer)),
            6 => traps.push(cluster.inject(writes.times(3), StoreFault::LoseRequest)),
            _ => {
                let trap = cluster.inject(writes.times(2), StoreFault::TimeOut);
                pass(dice.ms_below(800)).await;
                drop::<Vec<Result<(), StoreError>>>(trap.release().await);
            }
        }
        pass(ms(200)).await;
        hosts.retain(|host| cluster.is_running(*host));
        while hosts.len() < 3 {
            hosts.push(cluster.add().await.unwrap());
        }
    }
    drop(traps);
    pass(ms(3000)).await;
    IS_CLOSED.set(true);
}

async fn rows(cluster: &Cluster, grain: &GrainId, table: &str) -> Vec<(bytes::Bytes, bytes::Bytes)> {
    let (mut range, mut all) = (RowRange::all(grain, table), Vec::new());
    loop {
        let page = cluster.store().rows(range.clone()).await.unwrap().rows;
        page.items.last().into_iter().for_each(|(key, _)| range.skip_past(key));
        all.extend(page.items);
        if !page.has_more {
            return all;
        }
    }
}

/// Each history must lead from the stored values back to nothing, and each transaction has one time. Returns the number
/// of changes.
async fn check_histories(cluster: &Cluster) -> u64 {
    let (mut gems, mut changes, mut times) = (0, 0, BTreeMap::<String, BTreeSet<u64>>::new());
    for grain in (0..TRADERS).map(grain_id::<new::Trader>).chain([grain_id::<new::Shop>(0)]) {
        let mut values = BTreeMap::new();
        for state in ["purse", "tips", "gold"] {
            values.insert((state.to_owned(), None), cluster.store().look(&grain, state).await.unwrap().value);
        }
        for table in ["bag", "vault", "rebates"] {
            let stored = rows(cluster, &grain, table).await.into_iter();
            values.extend(stored.map(|(key, json)| ((table.to_owned(), Some(key)), Some(json))));
        }
        let parsed = values.values().flatten().map(|json| serde_json::from_slice(json).unwrap());
        gems += parsed.filter_map(|value: serde_json::Value| value["gems"].as_u64()).sum::<u64>();
        // The first row is the history's head.
        for (key, json) in rows(cluster, &grain, "millet.history").await.into_iter().skip(1).rev() {
            let (at, entry): (_, Entry) =
                (Position::of(&key).unwrap(), serde_json::from_slice(&json).unwrap());
            changes += u64::from(!entry.undo.is_empty());
            times.entry(entry.transaction.clone().unwrap_or_default()).or_default().insert(at.at_ms);
            let mut undos = entry.undo.iter();
            let fits =
                undos.all(|undo| undo.apply(values.entry((undo.state.clone(), undo.row())).or_default()));
            assert!(fits && entry.gaps.is_empty(), "{grain}, change {}: gaps {:?}", at.number, entry.gaps);
        }
        assert_eq!(values.iter().find(|(_, json)| json.is_some()), None, "{grain} begins with something");
    }
    assert_eq!(gems, 10 * TRADERS, "the old build keeps the field that it does not know");
    times.remove("");
    assert!(!times.is_empty() && times.values().all(|times| times.len() == 1), "{times:?}");
    changes
}

#[tokio::test(start_paused = true)]
async fn every_coin_is_where_the_answers_say_and_every_change_is_recorded_and_published_once() {
    let seeds = std::env::var("FAIR_SEEDS").unwrap_or("0..1".into());
    let (from, to) = seeds.split_once("..").expect("a range");
    for seed in from.parse::<u64>().unwrap()..to.parse().unwrap() {
        println!("seed {seed}");
        IS_CLOSED.set(false);
        let mut cluster = Cluster::start_seeded(seed, 0, new::build).await.unwrap();
        cluster.add_caller().await.unwrap();
        for _ in 0..3 {
            cluster.add().await.unwrap();
        }
        let caller = cluster.node(0);
        let banks = [0, 1].map(|key| caller.get::<new::Bank>(key));
        let traders = Vec::from_iter((0..TRADERS).map(|key| caller.get::<new::Trader>(key)));
        let books = RefCell::new([vec![START.cast_signed(); TRADERS as usize], vec![0]].concat());
        let fair = Fair { traders, shop: caller.get::<new::Shop>(0), books, last_id: Cell::new(1) };
        for bank in &banks {
            bank.watch().await.unwrap();
        }
        for trader in &fair.traders {
            trader.begin().await.unwrap();
        }
        cluster.slow_store(Dice(seed).pick(&[ms(1), ms(4), ms(15)]));

        let callers = (1..=CALLERS).map(|number| fair.trade_until_closed(Dice(seed << 8 | number)));
        tokio::join!(join_all(callers), disturb(&mut cluster, Dice(seed << 8)));
        pass(ms(120_000)).await;

        fair.check_balances().await;
        let changes = check_histories(&cluster).await;
        assert_eq!(banks[1].audit().await.unwrap(), (changes, 0), "published, and out of order");
    }
}
