//! The requests by which a node saves rounds and work of its store. Results alone would not show that it makes them.

use std::sync::Arc;

use bytes::Bytes;
use millet::{Node, all::*, node::Memory, world::World};
use millet_core::{
    BoxFuture, GrainId, GrainType, Grant, MemoryStore, SessionId, ShardId,
    store::{
        Commit, Incoming, MessageId, Page, Scan, Scanned, StateStore, StoreError, Stored, Token, Version,
        Write,
        index::{IndexAnswer, IndexRequest},
        listing::Brought,
        start::{Access, Shortcuts, Start, Started},
    },
};
use millet_testkit::{until_async, until_ok};
use parking_lot::Mutex;

use crate::cluster::{LIMIT, steady};

type Answer<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Request {
    OpenWithLease,
    OwnInbox,
    /// A save on top of this version, which brings its index entries.
    WithEntries(u64),
}

/// The store in memory, which notes those requests.
#[derive(Default)]
struct Noting {
    store: MemoryStore,
    requests: Mutex<Vec<Request>>,
}

macro_rules! passed_on {
    ($method:ident<$a:lifetime>($($name:ident: $ty:ty),*) -> $answer:ty) => {
        fn $method<$a>(&$a self, $($name: $ty),*) -> Answer<$a, $answer> {
            self.store.$method($($name),*)
        }
    };
}

impl StateStore for Noting {
    passed_on!(open<'a>(grain: &'a GrainId, slot: &'a str, token: Token) -> Stored);
    passed_on!(open_shard<'a>(ty: &'a GrainType, shard: ShardId, grant: Grant, by: SessionId) -> ());
    passed_on!(load<'a>(grain: &'a GrainId, slot: &'a str, shard: ShardId, token: Token) -> Stored);
    passed_on!(save<'a>(write: Write<'a>, value: Bytes) -> Version);
    passed_on!(clear<'a>(write: Write<'a>) -> Version);
    passed_on!(commit<'a>(commit: Commit) -> ());
    passed_on!(inbox<'a>(grain: &'a GrainId, from: MessageId, limit: usize) -> Page<Incoming>);
    passed_on!(due<'a>(now_ms: u64, after: Option<&'a GrainId>, limit: usize) -> Page<GrainId>);
    passed_on!(scan<'a>(scan: Scan) -> Page<Scanned>);
    passed_on!(index<'a>(request: IndexRequest) -> IndexAnswer);

    fn save_listed<'a>(&'a self, write: Write<'a>, value: Bytes, entries: Brought) -> Answer<'a, Version> {
        self.requests.lock().extend((!entries.is_same).then_some(Request::WithEntries(write.version.0)));
        self.store.save_listed(write, value, entries)
    }

    fn has_tables(&self) -> bool {
        true
    }

    fn shortcuts(&self) -> Option<&dyn Shortcuts> {
        Some(self)
    }
}

impl Shortcuts for Noting {
    /// The activation asks for all that this answer leaves out.
    fn start(&self, start: Start) -> Answer<'_, Started> {
        let is_early = matches!(start.access, Access::OpenWhenLeased { .. });
        self.requests.lock().extend(is_early.then_some(Request::OpenWithLease));
        Box::pin(async { Ok(Started::default()) })
    }

    fn own_inbox<'a>(
        &'a self,
        grain: &'a GrainId,
        _known: Version,
        from: MessageId,
        limit: usize,
    ) -> Answer<'a, Page<Incoming>> {
        self.requests.lock().push(Request::OwnInbox);
        self.store.inbox(grain, from, limit)
    }
}

#[derive(Grain)]
struct Meter {
    #[state("reading")]
    #[index(BY_THOUSANDS: u64 = |reading| [reading / 1000])]
    reading: Persistent<u64>,
}

#[millet::grain(name = "test.Meter", key = int)]
impl Meter {
    async fn add(&mut self, amount: u64) -> u64 {
        *self.reading += amount;
        *self.reading
    }

    async fn add_later(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.send::<Meter>(ctx.key()).add(1)
    }

    async fn reading(&self) -> u64 {
        *self.reading
    }
}

async fn start() -> (Node, Arc<Noting>) {
    let (store, config) = (Arc::<Noting>::default(), steady());
    let memory = Memory::start(&World::here(), &config).storing_in(store.clone());
    let node = Node::builder().config(config).sharing(memory).grain::<Meter>().start().await;
    (node.expect("a node starts"), store)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leased_grain_opens_its_states_together_with_its_lease() {
    let (node, store) = start().await;
    // The node learns the type's states from its first grain.
    for key in 0..10 {
        assert_eq!(node.get::<MeterService>(key).add(key).await.unwrap(), key);
    }
    let requests = store.requests.lock().clone();
    assert_eq!(requests.iter().filter(|it| **it == Request::OpenWithLease).count(), 9, "{requests:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_send_within_a_node_is_read_at_the_version_that_its_receiver_knows() {
    let (node, store) = start().await;
    let meter = node.get::<MeterService>(1);
    // The first send opens the inbox. A search for due messages may wake the grain too, and then it asks the quorum.
    let has_used_it = async || {
        let before = meter.reading().await.unwrap();
        meter.add_later().await.unwrap();
        until_async("the send has run", async || meter.reading().await.unwrap() > before, LIMIT).await;
        store.requests.lock().contains(&Request::OwnInbox)
    };
    until_async("the inbox is read without a quorum", has_used_it, LIMIT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn k1_a_save_brings_its_entries_if_they_change_and_at_every_256th_version() {
    let (node, store) = start().await;
    // A node's first saves may bring nothing, because it does not know yet that the store has indexes.
    until_ok("the index is filled", async || Meter::BY_THOUSANDS.query(&node).count(1).await, LIMIT).await;
    let meter = node.get::<MeterService>(1);
    for version in 0..520 {
        meter.add(if version == 300 { 1000 } else { 1 }).await.unwrap();
    }
    let mut requests = store.requests.lock().clone();
    requests.retain(|it| matches!(it, Request::WithEntries(256..)));
    assert_eq!(requests, [256, 300, 512].map(Request::WithEntries));
}
