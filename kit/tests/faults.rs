//! Makes one method fail, and handles its messages as an operator would.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use millet::{
    core::{GrainId, store::MessageId},
    hooks::{Denial, Turn, TurnHook},
    rt::runtime::commit::inbox::{Order, Verb},
    testing::*,
};

use crate::game::*;

/// While it lasts, a method is `Overloaded`. Spaces separate several.
#[derive(Clone)]
pub struct Outage {
    method: &'static str,
    is_over: Arc<AtomicBool>,
}

impl Outage {
    pub fn of(method: &'static str) -> Self {
        Self { method, is_over: Arc::default() }
    }

    pub fn end(&self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}

impl TurnHook for Outage {
    fn before(&self, turn: &Turn) -> Result<(), Denial> {
        if self.method.split(' ').any(|method| turn.method == method) && !self.is_over.load(Ordering::SeqCst)
        {
            return Err(Denial::Overloaded(Duration::from_secs(1)));
        }
        Ok(())
    }
}

pub async fn start_without(method: &'static str) -> (Cluster, Outage) {
    let outage = Outage::of(method);
    let hook = outage.clone();
    (start(move |node| describe(node).hook(hook.clone())).await, outage)
}

/// Waits for a parked message.
pub async fn parked(cluster: &Cluster, grain: &GrainId) -> MessageId {
    let from = MessageId { due_ms: MessageId::NEVER_MS, number: 0 };
    eventually(async || cluster.store().inbox(grain, from, 1).await.unwrap().items.pop()).await.id
}

pub async fn retry(cluster: &Cluster, grain: &GrainId, id: MessageId) {
    order(cluster, grain, Verb::Retry, id).await;
}

pub async fn drop_first(cluster: &Cluster, grain: &GrainId) {
    let id = cluster.store().inbox(grain, MessageId::default(), 1).await.unwrap().items[0].id;
    order(cluster, grain, Verb::Drop, id).await;
}

async fn order(cluster: &Cluster, grain: &GrainId, verb: Verb, id: MessageId) {
    let order = Order { verb, first: id, last: id };
    assert_eq!(cluster.node(1).runtime().commits().order(grain, order).await, Ok(1));
}
