//! The bank's callers. They record every call, and repeat requests with an id: at once, after the answer, and much later.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::future::join_all;
use millet::{CallError, Key, Ran, client::Client};
use millet_core::RequestId;
use millet_oracle::bank::{End, Order, Record, Via};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    Bank,
    book::{SUBSCRIBER, Turn, Views},
    orders::Orders,
};
use crate::{Dice, Stop};

/// Longer than a failover.
pub(super) const DEADLINE: Duration = Duration::from_secs(6);
/// The longest deadline of a hasty order: about what a transaction takes.
const HASTY_MS: u64 = 120;
/// After this a caller goes on beside its open calls. Else all would soon wait for the same lost node.
const PATIENCE: Duration = Duration::from_secs(1);
/// The calls of a rush's round begin within this time, so that later ones meet the staged commits of earlier ones.
const RUSH_MS: u64 = 400;
/// Between two tries to subscribe or to read.
pub(super) const AGAIN: Duration = Duration::from_millis(200);

impl Bank {
    /// Also waits until the cluster serves.
    pub(super) async fn subscribe(&self, stop: &Stop) {
        for way in self.ways.iter().cycle() {
            let (id, key) = (RequestId(1), Key::Int(SUBSCRIBER));
            let answer = with_type!(SUBSCRIBER, m, => way.call_as::<m::Subscribe>(id, key, m::SubscribeArgs {}, DEADLINE).await);
            let Err(error) = answer else { return };
            if *stop.borrow() {
                return self
                    .record(Record::Unread(SUBSCRIBER, format!("it has never subscribed: {error:?}")));
            }
            sleep(AGAIN).await;
        }
    }

    pub(super) async fn caller(self: Arc<Self>, number: u64, stop: Stop) -> Vec<Order> {
        let (mut made, mut dice) = (Vec::<Order>::new(), Dice::new(self.seed, number));
        let mut source = Orders { dice: Dice::new(dice.roll(), 0), accounts: self.accounts };
        let mut rounds = JoinSet::new();
        while !*stop.borrow() {
            let mut orders = match number {
                _ if self.is_rush => source.rush(self.recorder.wall_ms()),
                0 => source.hot_changes(),
                _ => source.draw(self.recorder.wall_ms()),
            };
            for order in &mut orders {
                order.number = self.recorder.number();
                self.record(Record::Ordered(order.clone()));
            }
            let old = made.get(dice.below(made.len() as u64) as usize);
            let repeats = orders.iter().chain(made.last()).chain(old).filter(|order| order.is_once);
            let calls =
                orders.iter().chain(repeats).map(|order| self.clone().call(order.clone(), dice.roll()));
            rounds.spawn(join_all(calls));
            let all_ended = async {
                while let Some(round) = rounds.join_next().await {
                    round.expect("a call does not panic");
                }
            };
            drop(timeout(PATIENCE, all_ended).await);
            made.extend(orders);
            sleep(self.pause * dice.below(200) as u32 / 100).await;
        }
        rounds.join_all().await;
        made
    }

    async fn call(self: Arc<Self>, order: Order, seed: u64) {
        let mut dice = Dice::new(seed, 0);
        if self.is_rush {
            sleep(Duration::from_millis(dice.below(RUSH_MS))).await;
        }
        let began = self.recorder.now();
        let deadline =
            if order.is_hasty { Duration::from_millis(1 + dice.below(HASTY_MS)) } else { DEADLINE };
        let way = self.way(dice.roll());
        let way = if dice.percent(50) { way.clone() } else { way.without_repeats() };
        let end = match Box::pin(ask(&way, &order, deadline, self.is_rush)).await {
            Ok(views) => End::Answered(views),
            Err(CallError::App(view)) => End::Refused(view),
            Err(CallError::Platform(error)) if error.ran() == Ran::No => End::Failed(error.to_string()),
            Err(CallError::Platform(error)) => End::Unknown(error.to_string()),
        };
        if matches!(end, End::Answered(_)) && order.legs[0].via == Via::Transaction {
            self.committed.fetch_add(1, Ordering::Relaxed);
        }
        self.record(Record::Ended(order.number, began, end));
    }
}

async fn ask(way: &Client, order: &Order, deadline: Duration, is_rush: bool) -> Views {
    let (first, id) = (order.legs[0], order.number);
    let (key, turn) = (Key::Int(first.account), Turn { order: Arc::new(order.clone()), leg: 0, cause: None });
    with_type!(first.account, m, => match (first.via == Via::Transaction, order.is_once) {
        (true, true) => {
            way.call_as::<m::TransactOnce>(RequestId(id.into()), key, m::TransactOnceArgs { turn }, deadline).await
        }
        (true, false) if is_rush && turn.may_share() => way.call::<m::Share>(key, m::ShareArgs { turn }, deadline).await,
        (true, false) => way.call::<m::Transact>(key, m::TransactArgs { turn }, deadline).await,
        (false, true) => way.call::<m::PlainOnce>(key, m::PlainOnceArgs { id, turn }, deadline).await,
        (false, false) if order.legs.len() == 1 && first.amount.is_none() => {
            way.call::<m::Look>(key, m::LookArgs {}, deadline).await
        }
        (false, false) => way.call::<m::Plain>(key, m::PlainArgs { turn }, deadline).await,
    })
}
