//! A random market: clients on all nodes trade with three contested shops, while stores and nodes fail.
//! The seed chooses the grains' options, the orders and the faults. `MARKET_SEEDS=100..200` runs other seeds.

mod books;
pub mod orders;
mod stall;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ops::Range,
    time::Duration,
};

use futures::future::join_all;
use millet::{
    NodeBuilder, Ran,
    core::store::StoreError,
    prelude::*,
    testing::{Cluster, CrashAt, StoreFault, Writes, eventually, grain_id, pass},
};
use millet_system_grains::data::{
    HistoryOf,
    history::{Filter, Point},
};

use self::{
    books::{Books, Outcome, Record},
    orders::{Dice, FULL_DEADLINE, Method, Order},
    stall::{
        Answer, BUILD, Build, CREATED_COUNT, PEEKED, Stall, StallRef, StallService, Statement, Step, Till,
    },
};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const HOST_COUNT: usize = 3;
/// The node that hosts nothing, and never ends.
const CALLER: usize = HOST_COUNT;
/// The first stalls are shops. Each of the others has a client.
const SHOP_COUNT: u64 = 3;
const STALL_COUNT: u64 = 15;
const ORDERS_PER_CLIENT: u64 = 15;

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn a_calm_market_fails_no_call() {
    run_seeds(Trouble::None, 0..1).await;
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn short_deadlines_fail_no_other_call() {
    run_seeds(Trouble::Deadlines, 11..12).await;
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn the_books_are_right_after_leaves_and_deploys() {
    run_seeds(Trouble::Moves, 6..7).await;
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn the_books_are_right_after_store_faults() {
    run_seeds(Trouble::Store, 0..2).await;
}

/// Shows G10.
#[tokio::test(start_paused = true)]
async fn the_books_are_right_after_crashes_among_all_other_faults() {
    run_seeds(Trouble::All, 13..14).await;
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Trouble {
    /// Only some writes take longer than others.
    None,
    Deadlines,
    Moves,
    Store,
    All,
}

async fn run_seeds(trouble: Trouble, usual: Range<u64>) {
    let seeds = std::env::var("MARKET_SEEDS").map_or(usual, |seeds| {
        let (first, end) = seeds.split_once("..").expect("a range");
        first.parse().expect("a number")..end.parse().expect("a number")
    });
    for seed in seeds {
        run(trouble, seed).await;
    }
}

fn build(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Stall>()
}

async fn run(trouble: Trouble, seed: u64) {
    let [is_sharded, is_hot, has_history, is_paged] = [1, 2, 4, 8].map(|bit| seed & bit != 0);
    BUILD.set(Build { is_sharded, is_hot, has_history, is_paged });
    println!("MARKET_SEEDS={seed}..{} has {:?}", seed + 1, BUILD.get());
    CREATED_COUNT.set(0);
    let mut dice = Dice(seed);
    let mut cluster = Cluster::start_seeded(seed, HOST_COUNT, build).await.expect("nodes start");
    assert_eq!(cluster.add_caller().await.expect("a node starts"), CALLER);
    // The shards have spread.
    pass(4 * SECOND).await;
    cluster.slow_store(dice.pick(&[3, 10, 25]) * MS);
    let market = Market { trouble, nodes: RefCell::default(), clock: Cell::new(0), is_open: Cell::new(true) };
    market.find_nodes(&cluster);
    let trade = async {
        let records = join_all((SHOP_COUNT..STALL_COUNT).map(|own| market.client(seed, own))).await;
        market.is_open.set(false);
        records.into_iter().flatten().map(|record| (record.order.id, record)).collect()
    };
    let (records, ()) = tokio::join!(trade, market.disturb(&mut cluster, &mut dice));
    let books = Books { records, stalls: settle(&mut cluster).await, peeked: PEEKED.take() };
    if trouble == Trouble::None {
        assert_eq!(CREATED_COUNT.get(), 2 * STALL_COUNT, "only `settle` ends activations");
    }
    let done_count =
        books.records.values().filter(|record| matches!(record.outcome, Outcome::Done(_))).count();
    println!("{done_count} of {} orders are done", books.records.len());
    books.check(market.has_faults());
    assert!(done_count > books.records.len() / 4, "too few orders are done to show anything");
    if has_history {
        join_all(books.stalls.iter().map(|stall| check_history(&cluster, stall))).await;
    }
}

struct Market {
    trouble: Trouble,
    /// For each node that clients use, its references to all stalls.
    nodes: RefCell<BTreeMap<usize, Vec<StallRef>>>,
    clock: Cell<u64>,
    is_open: Cell<bool>,
}

impl Market {
    fn has_faults(&self) -> bool {
        matches!(self.trouble, Trouble::Store | Trouble::All)
    }

    /// A plain turn cannot call into its own shard while that moves.
    fn may_fail_calls(&self) -> bool {
        self.has_faults() || (self.trouble == Trouble::Moves && BUILD.get().is_sharded)
    }

    fn tick(&self) -> u64 {
        self.clock.replace(self.clock.get() + 1)
    }

    fn find_nodes(&self, cluster: &Cluster) {
        let stalls = |node| (0..STALL_COUNT).map(|key| cluster.node(node).get::<StallService>(key)).collect();
        self.nodes
            .replace(hosts(cluster).into_iter().chain([CALLER]).map(|node| (node, stalls(node))).collect());
    }

    async fn client(&self, seed: u64, own: u64) -> Vec<Record> {
        let (mut dice, mut records) = (Dice((own << 32) + seed), Vec::new());
        for number in 0..ORDERS_PER_CLIENT {
            pass(dice.ms_below(20)).await;
            let mut order = Order::draw(&mut dice, 1000 * own + number, own);
            if matches!(self.trouble, Trouble::Deadlines | Trouble::All) && dice.one_in(4) {
                order.hurry(&mut dice);
            }
            let began = self.tick();
            let outcome = match order.method {
                Method::Once => self.ask_until_answered(order.clone(), &mut dice).await,
                _ => self.ask(&order, self.any_node(&mut dice)).await,
            };
            records.push(Record { order, began, ended: self.tick(), outcome });
        }
        records
    }

    fn any_node(&self, dice: &mut Dice) -> usize {
        dice.pick(&Vec::from_iter(self.nodes.borrow().keys().copied()))
    }

    /// Each round makes two tries at once.
    async fn ask_until_answered(&self, mut order: Order, dice: &mut Dice) -> Outcome {
        for _ in 0..30 {
            match tokio::join!(self.ask(&order, self.any_node(dice)), self.ask(&order, CALLER)) {
                (Outcome::Done(one), Outcome::Done(other)) if one != other => {
                    panic!("two answers: {order:?}")
                }
                (done @ Outcome::Done(_), _) | (_, done @ Outcome::Done(_)) => return done,
                (refused @ Outcome::Refused(_), Outcome::Refused(_)) => return refused,
                _ => order.deadline = FULL_DEADLINE,
            }
            pass(dice.ms_below(300)).await;
        }
        panic!("never answered: {order:?}")
    }

    async fn ask(&self, order: &Order, node: usize) -> Outcome {
        let root = self.nodes.borrow()[&node][order.root as usize].clone();
        let answer: Option<Answer> =
            tokio::time::timeout(order.deadline + SECOND, order.call(&root)).await.ok();
        let is_gone = !self.nodes.borrow().contains_key(&node);
        match answer {
            Some(Ok(seen)) => Outcome::Done(seen),
            Some(Err(CallError::App(seen))) => Outcome::Refused(seen),
            Some(Err(CallError::Platform(error))) => {
                println!("order {} on node {node}: {error}", order.id);
                let has_cause = self.may_fail_calls() || is_gone || order.deadline < FULL_DEADLINE;
                assert!(has_cause && error.ran() != Ran::Yes, "fails without a cause: {error}: {order:?}");
                if error.ran() == Ran::No { Outcome::NotRun } else { Outcome::Unknown }
            }
            None if is_gone => Outcome::Unknown,
            None => panic!("hangs on node {node}: {order:?}"),
        }
    }

    async fn disturb(&self, cluster: &mut Cluster, dice: &mut Dice) {
        while self.is_open.get() {
            // Clients make progress between two faults.
            let next = self.clock.get() + 5 + dice.below(30);
            while self.is_open.get() && self.clock.get() < next {
                pass(7 * MS).await;
            }
            match (self.trouble, dice.below(4)) {
                (Trouble::None | Trouble::Deadlines, _) => delay_write(cluster, dice).await,
                (Trouble::Moves, _) | (Trouble::All, 0) => self.move_grains(cluster, dice).await,
                (Trouble::All, 1) => crash(cluster, dice).await,
                (Trouble::Store | Trouble::All, _) => fail_store(cluster, dice).await,
            }
            self.find_nodes(cluster);
            if hosts(cluster).len() < HOST_COUNT {
                cluster.add().await.expect("a node starts");
                self.find_nodes(cluster);
            }
        }
    }

    async fn move_grains(&self, cluster: &mut Cluster, dice: &mut Dice) {
        match dice.below(6) {
            0 => {
                self.nodes.borrow_mut().retain(|node, _| *node == CALLER);
                cluster.roll_out(build, async |_: &Cluster| pass(100 * MS).await).await.expect("nodes start");
            }
            1 | 2 => {
                let host = dice.pick(&hosts(cluster));
                self.nodes.borrow_mut().remove(&host);
                cluster.leave(host).await;
            }
            _ => {
                let shop = cluster.node(CALLER).get::<StallService>(dice.below(SHOP_COUNT));
                let answer = shop.plain(0, vec![Step::Migrate]).await;
                assert!(answer.is_ok() || self.may_fail_calls(), "{answer:?}");
            }
        }
    }
}

fn hosts(cluster: &Cluster) -> Vec<usize> {
    // No run starts as many nodes.
    (0..256).filter(|node| *node != CALLER && cluster.is_running(*node)).collect()
}

async fn delay_write(cluster: &Cluster, dice: &mut Dice) {
    let time = dice.ms_below(100);
    let _trap = cluster.inject(Writes::of::<StallService>(dice.below(SHOP_COUNT)), StoreFault::Delay(time));
    pass(2 * time).await;
}

async fn crash(cluster: &Cluster, dice: &mut Dice) {
    let other = CrashAt::Other(dice.pick(&hosts(cluster)));
    let at = dice.pick(&[CrashAt::Before, CrashAt::During, CrashAt::Late, CrashAt::After, other, other]);
    println!("a crash: {at:?}");
    let trap = cluster.inject(Writes::of::<StallService>(dice.below(SHOP_COUNT)), StoreFault::Crash(at));
    pass(200 * MS).await;
    if trap.hits().is_empty() {
        return;
    }
    // The trap must outlive the failover, or it releases a late write early.
    tokio::spawn(async move {
        pass(6 * SECOND).await;
        drop(trap);
    });
    pass(200 * MS).await;
}

async fn fail_store(cluster: &Cluster, dice: &mut Dice) {
    let time = if dice.one_in(12) { dice.ms_below(13_000) } else { dice.ms_below(300) };
    if dice.one_in(10) {
        println!("an outage of {time:?}");
        cluster.store_down(true);
        pass(time).await;
        return cluster.store_down(false);
    }
    let fault = dice.pick(&[
        StoreFault::LoseRequest,
        StoreFault::LoseAnswer,
        StoreFault::TimeOut,
        StoreFault::Hold,
        StoreFault::HoldAnswer,
        StoreFault::Delay(time),
        StoreFault::Refuse(StoreError::Unavailable("not now".into())),
        StoreFault::Refuse(StoreError::Full("the disk".into())),
    ]);
    let shop = Writes::of::<StallService>(dice.below(SHOP_COUNT));
    let writes = dice.pick(&[shop, Writes::of_type::<StallService>()]).times(1 + dice.below(2) as usize);
    println!("{fault:?} for {time:?}");
    let _trap = cluster.inject(writes, fault);
    pass(time).await;
}

/// What the stalls have once all messages have arrived. A new node must load the same.
async fn settle(cluster: &mut Cluster) -> Vec<Statement> {
    let stalls = Vec::from_iter((0..STALL_COUNT).map(|key| cluster.node(CALLER).get::<StallService>(key)));
    let read =
        async || join_all(stalls.iter().map(|stall| eventually(async || stall.statement().await.ok()))).await;
    let mut last = read().await;
    for _ in 0..60 {
        pass(SECOND).await;
        let previous = std::mem::replace(&mut last, read().await);
        let lines = || last.iter().flat_map(|stall| &stall.lines);
        if previous == last
            && lines().flat_map(|line| line.to).count() == lines().flat_map(|line| line.from).count()
        {
            break;
        }
    }
    for host in hosts(cluster) {
        cluster.crash(host);
    }
    cluster.add().await.expect("a node starts");
    for (loaded, last) in read().await.iter().zip(&last) {
        assert_eq!(loaded, last, "store and memory");
    }
    last
}

async fn check_history(cluster: &Cluster, stall: &Statement) {
    let key = stall.seen.key;
    let history = HistoryOf(cluster.node(CALLER).runtime().detached(), grain_id::<StallService>(key));
    let changes = history.list(Filter::default(), String::new(), 1000).await.expect("a list").changes;
    let mut numbers = Vec::new();
    for (number, change) in (1..).zip(changes.iter().rev()) {
        assert!(
            change.position.number == number && !change.entry.causes.is_empty(),
            "a gap in {key}: {change:?}"
        );
        numbers.extend(change.states.iter().any(|state| state == "till").then_some(number));
    }
    let turns = Vec::from_iter(stall.lines.chunk_by(|one, next| one.id == next.id));
    assert_eq!(numbers.len(), turns.len(), "entries and changes of {key}");
    for (number, lines) in numbers.into_iter().zip(turns).skip(1).step_by(40) {
        let values = history
            .show(Point::Before(number), Some("till".into()), String::new())
            .await
            .expect("no gap")
            .values;
        let till = values.iter().find(|value| value.state == "till").expect("it was stored");
        assert_eq!(
            serde_json::from_str::<Till>(&till.json).expect("a till"),
            lines[0].before,
            "{key} before {number}"
        );
    }
}
