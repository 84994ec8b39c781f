//! The built-in store as a node reaches it in a rush. The bank's commits are slow, so they queue, and some fail.
//!
//! A cut link cannot do that. The store's client retries for longer than a session lives, so a node loses all its grains
//! before it sees a commit fail.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use millet::world::{Dial, World};
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, SessionId, ShardId,
    store::{
        Commit, Incoming, MessageId, Page, RowPage, RowRange, Scan, Scanned, StateStore, StoreError, Stored,
        Token, Version, Write,
    },
};
use millet_oracle::bank::LOST_COMMIT;
use millet_raft_meta::client::{ClientOptions, MetaClient, StateClient};
use parking_lot::Mutex;
use tokio::{
    sync::OnceCell,
    time::{Instant, sleep},
};

use crate::Dice;

/// The faults end so long after the last call, so that the recovery time has none.
const AFTER_CALLS: Duration = Duration::from_secs(1);
/// The longest delay of a commit, and of a page of rows.
const DELAY_MS: u64 = 300;

pub(super) struct FlakyStore {
    /// Without the cluster's id, which a new node has yet to learn.
    options: ClientOptions,
    client: OnceCell<StateClient>,
    dice: Mutex<Dice>,
    last_call: Mutex<Option<Instant>>,
}

impl FlakyStore {
    pub(super) fn new(world: &World, members: Vec<String>) -> Arc<Self> {
        let (dial, spawner) = (Dial::new(world.net.clone()).or_failing(), world.io.clone());
        Arc::new(Self {
            options: ClientOptions { cluster: String::new(), members, dial, spawner },
            client: OnceCell::new(),
            dice: Mutex::new(Dice::new(world.entropy.next_u64(), 0)),
            last_call: Mutex::default(),
        })
    }

    /// A caller's order has begun on this node.
    pub(super) fn note_call(&self) {
        *self.last_call.lock() = Some(Instant::now());
    }

    fn strikes(&self, grain: &GrainId) -> bool {
        grain.ty.as_str().starts_with("bank.")
            && self.last_call.lock().is_some_and(|at| at.elapsed() < AFTER_CALLS)
    }

    fn roll(&self, below: u64) -> u64 {
        self.dice.lock().below(below)
    }

    fn delay(&self) -> Duration {
        Duration::from_millis(self.roll(DELAY_MS))
    }

    async fn client(&self) -> Result<&StateClient, StoreError> {
        let connect = || async {
            let status = MetaClient::new(&self.options).status().await;
            let cluster = status.map_err(|error| StoreError::Unavailable(error.to_string()))?.cluster;
            Ok(StateClient::new(&ClientOptions { cluster, ..self.options.clone() }))
        };
        self.client.get_or_try_init(|| Box::pin(connect())).await
    }
}

/// A method of `StateStore` without faults.
macro_rules! forward {
    ($method:ident<$a:lifetime>($($name:ident: $ty:ty),*) -> $answer:ty) => {
        fn $method<$a>(&$a self, $($name: $ty),*) -> BoxFuture<$a, Result<$answer, StoreError>> {
            Box::pin(async move { self.client().await?.$method($($name),*).await })
        }
    };
}

impl StateStore for FlakyStore {
    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let client = self.client().await?;
            if !commit.parts().iter().any(|part| self.strikes(part.write().grain)) {
                return client.commit(commit).await;
            }
            sleep(self.delay()).await;
            match self.roll(100) {
                // The request is lost, its answer is lost, or it arrives late.
                0..8 => sleep(self.delay()).await,
                8..10 => drop(client.commit(commit).await),
                10..13 => {
                    let (client, delay) = (client.clone(), self.delay());
                    let late = async move {
                        sleep(delay).await;
                        drop(client.commit(commit).await);
                    };
                    self.options.spawner.spawn("late commit", Box::pin(late));
                }
                _ => return client.commit(commit).await,
            }
            Err(StoreError::Unknown(LOST_COMMIT.into()))
        })
    }

    /// A commit can be stored while an older page is on its way back.
    fn rows(&self, range: RowRange) -> BoxFuture<'_, Result<RowPage, StoreError>> {
        Box::pin(async move {
            let is_late = self.strikes(&range.grain) && self.roll(2) == 0;
            let page = self.client().await?.rows(range).await;
            if is_late {
                sleep(self.delay()).await;
            }
            page
        })
    }

    fn has_tables(&self) -> bool {
        true
    }

    forward!(open<'a>(grain: &'a GrainId, slot: &'a str, token: Token) -> Stored);
    forward!(open_shard<'a>(ty: &'a GrainType, shard: ShardId, grant: Grant, session: SessionId) -> ());
    forward!(load<'a>(grain: &'a GrainId, slot: &'a str, shard: ShardId, token: Token) -> Stored);
    forward!(look<'a>(grain: &'a GrainId, slot: &'a str) -> Stored);
    forward!(save<'a>(write: Write<'a>, value: Bytes) -> Version);
    forward!(clear<'a>(write: Write<'a>) -> Version);
    forward!(inbox<'a>(grain: &'a GrainId, from: MessageId, limit: usize) -> Page<Incoming>);
    forward!(due<'a>(now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
    forward!(parked<'a>(after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
    forward!(slots<'a>(ty: &'a GrainType) -> Vec<String>);
    forward!(scan<'a>(scan: Scan) -> Page<Scanned>);
}
