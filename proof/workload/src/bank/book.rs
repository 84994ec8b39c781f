//! An account's state, and the turn that runs one leg of an order. It never looks for duplicates: that is Millet's job.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use futures::future::{BoxFuture, join_all};
use millet::{
    PagedTable, Table,
    prelude::*,
    topics::{Topic, TopicCtx as _},
};
use millet_oracle::bank::{Journal, Leg, Order, Posting, Via, View};
use serde::{Deserialize, Serialize};

use super::{TrueTime, flaky::FlakyStore};
use crate::host::{Host, Life};

/// Its messages are legs of [`SUBSCRIBER`], with the payer as their key.
pub(super) const PAYMENTS: Topic<Turn> = Topic::new("payments").partitions(2);
pub(super) const SUBSCRIBER: u64 = 1;
/// Postings in one answer, far below the limit of a message.
pub(super) const PAGE: usize = 2_000;

/// The views of a leg and of those that have joined it, or the view of the leg that has refused.
pub(super) type Views = Result<Vec<View>, CallError<View>>;

/// One leg of an order, with what its parent saw.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Turn {
    pub(super) order: Arc<Order>,
    pub(super) leg: usize,
    pub(super) cause: Option<View>,
}

impl Turn {
    /// Whether a rush runs this leg of a transaction with `&self`. Some readers still take their account alone.
    pub(super) fn may_share(&self) -> bool {
        self.order.legs[self.leg].amount.is_none() && !self.order.number.is_multiple_of(5)
    }
}

/// A resource of every node. `None` outside a rush.
pub(super) struct RushStore(pub(super) Option<Arc<FlakyStore>>);

/// What an account has only in a rush.
struct Rush {
    /// The order of each posting. Readers find the last one here.
    orders: PagedTable<u64, u64>,
    store: Arc<FlakyStore>,
}

pub(super) struct Book {
    balance: Persistent<i64>,
    journal: Table<u64, Posting>,
    /// Messages that this activation has refused, and takes at their next try.
    refused: BTreeSet<(u64, usize)>,
    time: Arc<TrueTime>,
    life: Life,
    rush: Option<Rush>,
}

impl Book {
    pub(super) fn create<G: Grain>(c: &mut Create<'_, G>) -> Self {
        let (time, life) = (c.resource(), c.resource::<Host>().new_life());
        let store = c.resource::<RushStore>().0.clone();
        Self {
            balance: c.state("balance"),
            journal: c.table("journal"),
            refused: BTreeSet::new(),
            time,
            life,
            rush: store.map(|store| Rush { orders: c.paged_table("orders"), store }),
        }
    }

    pub(super) fn persist(&mut self, p: &mut Persist<'_>) {
        p.visit(&mut self.balance);
        p.visit_table(&mut self.journal);
        if let Some(rush) = &mut self.rush {
            p.visit_table(&mut rush.orders);
        }
    }

    /// The view of a leg that changes nothing.
    pub(super) async fn read(&self, account: u64) -> Result<View, PlatformError> {
        let Some(rush) = &self.rush else { return Ok(self.view(account)) };
        let last = rush.orders.range_rev(.., 1).await?.pop().map_or(0, |(_, order)| order);
        Ok(View { last, ..self.view(account) })
    }

    fn view(&self, account: u64) -> View {
        let last = self.journal.iter().next_back().map_or(0, |(_, posting)| posting.order);
        View { account, length: self.journal.len(), last, balance: *self.balance }
    }

    pub(super) fn page(&self, account: u64, from: u64) -> Journal {
        let postings = self.journal.range(from..).take(PAGE).map(|(_, posting)| *posting).collect();
        Journal { account, balance: *self.balance, postings }
    }

    /// Makes the leg's own change.
    pub(super) fn post<G: Grain>(&mut self, ctx: &Ctx<G>, turn: &Turn) -> View {
        self.life.served(ctx);
        if let Some(amount) = turn.order.legs[turn.leg].amount {
            let wall_ms = ctx.now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64);
            let (order, at, version) = (turn.order.number, (self.time.0)(), self.balance.version().0);
            let posting = Posting { order, leg: turn.leg, cause: turn.cause, at, wall_ms, version };
            if let Some(rush) = &mut self.rush {
                rush.orders.insert_unread(self.journal.len() as u64, order);
                if turn.leg == 0 {
                    rush.store.note_call();
                }
            }
            self.journal.insert(self.journal.len() as u64, posting);
            *self.balance += amount;
        }
        self.view(ctx.int_key())
    }

    /// Runs a leg and starts its children.
    pub(super) async fn run<G: Grain>(&mut self, ctx: &Ctx<G>, turn: Turn) -> Views {
        let view = self.post(ctx, &turn);
        let views = self.start_children(ctx, &turn, view).await?;
        if self.refuses(&turn) { Err(CallError::App(view)) } else { Ok(views) }
    }

    /// The same for a leg that shares its account.
    pub(super) async fn run_reader<G: Grain>(&self, ctx: &Ctx<G>, turn: &Turn) -> Views {
        self.life.served(ctx);
        let view = self.read(ctx.int_key()).await?;
        self.start_children(ctx, turn, view).await
    }

    /// All at once if the order's number is even, else one by one.
    async fn start_children<G: Grain>(&self, ctx: &Ctx<G>, turn: &Turn, view: View) -> Views {
        let order = &turn.order;
        let children: Vec<_> =
            (1..order.legs.len()).filter(|leg| order.legs[*leg].parent == turn.leg).collect();
        let mut views = vec![view];
        for legs in children.chunks(if order.number.is_multiple_of(2) { order.legs.len() } else { 1 }) {
            let turns = legs.iter().map(|&leg| Turn { order: order.clone(), leg, cause: Some(view) });
            let started: Vec<_> = turns.map(|turn| start(ctx, turn, self.rush.is_some())).collect();
            for answer in join_all(started).await {
                views.extend(if order.ignores_errors { answer.unwrap_or_default() } else { answer? });
            }
        }
        Ok(views)
    }

    fn refuses(&mut self, turn: &Turn) -> bool {
        let (leg, id) = (turn.order.legs[turn.leg], (turn.order.number, turn.leg));
        if leg.refuses && leg.via.is_message() {
            return !self.refused.remove(&id) && self.refused.insert(id);
        }
        leg.refuses
    }
}

fn start<G: Grain>(ctx: &Ctx<G>, turn: Turn, is_rush: bool) -> BoxFuture<'_, Views> {
    let Leg { account, via, .. } = turn.order.legs[turn.leg];
    with_type!(account, methods, Service => Box::pin(async move {
        match via {
            Via::Transaction if is_rush && turn.may_share() => return ctx.get::<Service>(account).share(turn).await,
            Via::Transaction => return ctx.get::<Service>(account).transact(turn).await,
            // These two only carry a view, and may be lost.
            Via::Call => drop(ctx.get::<Service>(account).plain(turn).await),
            Via::Tell => drop(ctx.get::<Service>(account).tell::<methods::Plain>(methods::PlainArgs { turn })),
            Via::Send => ctx.send::<Service>(account).plain(turn)?,
            Via::SendTransaction => ctx.send::<Service>(account).transact(turn)?,
            Via::SendAt(ms) => ctx.send_at::<Service>(account, UNIX_EPOCH + Duration::from_millis(ms)).plain(turn)?,
            Via::Topic => ctx.topic(&PAYMENTS).publish(ctx.int_key().to_string(), &turn)?,
        }
        Ok(Vec::new())
    }))
}
