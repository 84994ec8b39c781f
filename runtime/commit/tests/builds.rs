//! Two builds of one game, side by side and rolled out and back: former names, versions and unknown fields.

#![expect(clippy::unwrap_used, reason = "scenarios are functions that tests call")]

use std::{cell::Cell, time::Duration};

use futures::FutureExt as _;
use millet::{
    NodeBuilder, PagedTable, Table,
    config::Config,
    data::DataError,
    prelude::*,
    testing::*,
    world::{Dial, World},
};
use millet_proto::admin::{GetStateRequest, GrainName, grain_service_client::GrainServiceClient};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

thread_local! {
    /// The calls of the first build's `create` on this thread.
    static CREATED: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Act {
    Forge(u8, Value),
    Swap(u8, u8),
    Store(u8),
    /// Gives the item of a slot to a hero, with these fields changed.
    Give(u8, u64, Value),
    Buy(u8, u64),
    /// Has a hero give up an item, and keeps it nowhere.
    Burn(u8, u64),
    /// Destroys the item of a slot, and has a hero make a starter item.
    Scrap(u8, u64),
    /// Makes an item whose id is its slot.
    Starter(u8),
    Fail,
}

macro_rules! hero {
    ($(#[$former:meta])? $reward:ident) => {
        #[millet::grain(name = "builds.Hero", key = int)]
        impl Hero {
            $(#[$former])?
            async fn $reward(&mut self, _: &Ctx<Self>, cents: u64) -> u64 {
                self.earn(cents)
            }
            async fn promise(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
                ctx.send_after::<HeroService>(ctx.int_key(), Duration::from_secs(3600)).$reward(100)
            }
            /// Passes the item on to a hero, by a call and by a send.
            async fn show(&mut self, ctx: &Ctx<Self>, item: Item, to: Option<u64>) -> Result<Item, PlatformError> {
                if let Some(to) = to {
                    ctx.get::<HeroService>(to).show(item.clone(), None).await?;
                    ctx.send::<HeroService>(to).show(item.clone(), None)?;
                }
                Ok(item)
            }
            #[transaction]
            async fn exchange(&mut self, _: &Ctx<Self>, slot: u8, item: Option<Item>) -> Option<Item> {
                let own = self.bag.remove(&slot);
                self.bag.extend(item.map(|item| (slot, item)));
                own
            }
            #[transaction]
            async fn act(&mut self, ctx: &Ctx<Self>, acts: Vec<Act>) -> Result<(), PlatformError> {
                let other = |key| ctx.get::<HeroService>(key);
                for act in acts {
                    let (slot, item) = match act {
                        Act::Forge(slot, item) => (slot, serde_json::from_value(item).ok()),
                        Act::Swap(a, b) => (a, self.bag.remove(&a).and_then(|item| self.bag.insert(b, item))),
                        Act::Store(slot) => (slot, self.bank.insert(slot, self.bag.remove(&slot).unwrap()).await?),
                        Act::Give(slot, to, changes) => {
                            let mut item = json!(self.bag.remove(&slot));
                            item.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
                            (slot, other(to).exchange(slot, serde_json::from_value(item).ok()).await?)
                        }
                        Act::Buy(slot, from) => (slot, other(from).exchange(slot, None).await?),
                        Act::Burn(slot, of) => (slot, other(of).exchange(slot, None).await?.and(None)),
                        Act::Scrap(slot, to) => {
                            self.bag.remove(&slot);
                            other(to).act(vec![Act::Starter(slot)]).await?;
                            continue;
                        }
                        Act::Starter(slot) => (slot, serde_json::from_value(json!({ "id": slot, "wear": 0 })).ok()),
                        Act::Fail => return Err(millet::ErrorKind::BadArgument { why: "regret".into() }.into()),
                    };
                    self.bag.extend(item.map(|item| (slot, item)));
                }
                Ok(())
            }
        }
    };
}

mod v1 {
    use super::*;

    #[derive(Clone, Serialize, Deserialize)]
    pub struct Item {
        id: u8,
        wear: u8,
    }

    pub struct Hero {
        gold: Persistent<u64>,
        title: Persistent<u64>,
        bag: Table<u8, Item>,
        bank: PagedTable<u8, Item>,
    }

    impl Grain for Hero {
        type Service = HeroService;
        fn create(c: &mut Create<'_, Self>) -> Self {
            CREATED.set(CREATED.get() + 1);
            Self {
                gold: c.state("gold"),
                title: c.state("title"),
                bag: c.table("bag"),
                bank: c.paged_table("bank"),
            }
        }
        millet::states!(gold, title, bag, bank);
    }

    impl Hero {
        fn earn(&mut self, cents: u64) -> u64 {
            (*self.gold, *self.title) = (*self.gold + cents / 100, 7);
            *self.gold * 100
        }
    }

    hero!(reward);
}

mod v2 {
    use super::*;

    #[derive(Clone, Serialize, Deserialize)]
    pub struct Item {
        id: u8,
        wear: u8,
        #[serde(default)]
        enchant: u8,
    }

    #[derive(Default, Serialize, Deserialize)]
    pub struct Purse {
        pub cents: u64,
    }

    pub struct Hero {
        purse: Persistent<Purse>,
        bag: Table<u8, Item>,
        bank: PagedTable<u8, Item>,
    }

    impl Grain for Hero {
        type Service = HeroService;
        fn create(c: &mut Create<'_, Self>) -> Self {
            let purse = c
                .formerly("gold")
                .state::<Purse>("purse")
                .upgrade(2, |gold: u64| Purse { cents: gold * 100 })
                .downgrade(|purse| purse.cents / 100);
            let bank = c.paged_table("bank").upgrade(2, |item: Item| Item { wear: item.wear + 1, ..item });
            Self { purse, bag: c.formerly("bag").table("inventory"), bank }
        }
        millet::states!(purse, bag, bank);
    }

    impl Hero {
        fn earn(&mut self, cents: u64) -> u64 {
            self.purse.cents += cents;
            self.purse.cents
        }
    }

    hero!(
        #[formerly(reward)]
        grant
    );
}

fn old_build(node: NodeBuilder) -> NodeBuilder {
    node.build_name("1").grain::<v1::Hero>()
}

fn new_build(node: NodeBuilder) -> NodeBuilder {
    node.grain::<v2::Hero>()
}

fn sword(slot: u8, id: u8, enchant: u8) -> Act {
    Act::Forge(slot, json!({ "id": id, "wear": 0, "enchant": enchant }))
}

fn give(slot: u8, to: u64) -> Act {
    Act::Give(slot, to, json!({}))
}

async fn rows(node: &Node, key: u64, table: &str) -> Vec<(u8, Value)> {
    node.stored::<v2::HeroService>().rows(key, table).next_page().await.unwrap().unwrap_or_default()
}

/// The heroes 1 and 3 run the old build, and hero 2 the new one.
async fn trade(old: &Node, new: &Node) {
    for (node, key) in [(old, 1), (new, 2), (old, 3)] {
        assert_eq!(node.get::<v1::HeroService>(key).reward(100).await, Ok(100));
    }
    // Who does what; then slot=enchant for each hero's bag, and the drops so far.
    let steps = [
        (2, vec![sword(1, 1, 9), sword(2, 2, 8), sword(3, 3, 7)], "|1=9 2=8 3=7|", 0),
        (2, vec![give(1, 1)], "1=9|2=8 3=7|", 0),
        (1, vec![Act::Buy(2, 2)], "1=9 2=8|3=7|", 0),
        (1, vec![Act::Swap(1, 2), Act::Swap(2, 5)], "1=8 5=9|3=7|", 0),
        (1, vec![give(5, 3), sword(1, 50, 0), Act::Fail], "1=8 5=9|3=7|", 0),
        (1, vec![give(5, 3)], "1=8|3=7|5=9", 0),
        (1, vec![Act::Buy(5, 3), give(5, 2)], "1=8|3=7 5=9|", 0),
        (2, vec![Act::Buy(1, 1), give(5, 1)], "5=9|1=8 3=7|", 0),
        // The old build can tell neither that this sword has changed, nor how.
        (2, vec![Act::Give(3, 3, json!({ "enchant": 1 }))], "5=9|1=8|3=null", 1),
        (1, vec![sword(5, 60, 0)], "5=null|1=8|3=null", 2),
        (2, vec![give(1, 1), sword(3, 4, 6), sword(1, 2, 5)], "1=8 5=null|1=5 3=6|3=null", 2),
        // To the old build these two look alike.
        (2, vec![give(1, 1)], "1=null 5=null|1=8 3=6|3=null", 3),
        (2, vec![give(1, 3), give(3, 1)], "1=null 3=6 5=null||1=8 3=null", 3),
        (1, vec![Act::Burn(1, 3), Act::Store(3)], "1=null 5=null||3=null", 4),
        (2, vec![sword(4, 7, 2)], "1=null 5=null|4=2|3=null", 4),
        (2, vec![Act::Give(4, 3, json!({ "id": 8 }))], "1=null 5=null||3=null 4=null", 5),
        (2, vec![sword(6, 6, 5)], "1=null 5=null|6=5|3=null 4=null", 5),
        (2, vec![give(6, 1)], "1=null 5=null 6=5||3=null 4=null", 5),
        // The new sword looks like the destroyed one, which was never sent.
        (1, vec![Act::Scrap(6, 2)], "1=null 5=null|6=0|3=null 4=null", 6),
    ];
    for (number, (key, acts, wanted, dropped)) in steps.into_iter().enumerate() {
        let (hero, fails) = (old.get::<v1::HeroService>(key), matches!(acts.last(), Some(Act::Fail)));
        assert_eq!(hero.act(acts).await.is_err(), fails, "step {number}");
        let mut bags = Vec::new();
        for key in 1..=3 {
            // Waits until the grain has its verdict.
            old.get::<v1::HeroService>(key).reward(0).await.unwrap();
            let items = rows(new, key, "inventory").await.into_iter();
            bags.push(
                Vec::from_iter(items.map(|(slot, item)| format!("{slot}={}", item["enchant"]))).join(" "),
            );
        }
        let drops = [old, new].map(|node| node.runtime().commits().drops().count());
        assert_eq!((bags.join("|").as_str(), drops[0] + drops[1]), (wanted, dropped), "step {number}");
    }
    assert_eq!(rows(new, 1, "bank").await, [(3, json!({ "id": 4, "wear": 1, "enchant": 6 }))], "upgraded");
    count_skipped(old, new).await;
}

/// The old build skips `enchant` in a call, a send and a result, and then in a joined call that carries no row.
async fn count_skipped(old: &Node, new: &Node) {
    let count = |node: &Node| node.runtime().commits().drops().skipped_count();
    let (before, item) = (count(old), json!({ "id": 1, "wear": 0 }));
    old.get::<v1::HeroService>(2).show(serde_json::from_value(item).unwrap(), Some(1)).await.unwrap();
    eventually(async || (count(old) >= before + 3).then_some(())).await;
    new.get::<v2::HeroService>(2).act(vec![sword(9, 9, 9), give(9, 1), Act::Fail]).await.unwrap_err();
    assert_eq!(count(old), before + 4);
    assert_eq!(count(new), 0);
}

/// Follows [`trade`].
async fn scan(old: &Node, new: &Node) {
    let page =
        async |node: &Node, name| node.stored::<v2::HeroService>().states::<Value>(name).next_page().await;
    assert_eq!(new.get::<v2::HeroService>(2).grant(1).await, Ok(101));
    for name in ["purse", "gold"] {
        let purses = page(new, name).await.unwrap().unwrap();
        assert_eq!(Vec::from_iter(purses.iter().map(|(_, purse)| purse["cents"].clone())), [100, 101, 100]);
    }
    assert_eq!(page(new, "title").await.unwrap().unwrap().len(), 2, "it is stored, though not declared");
    let Err(DataError::Invalid(why)) = page(new, "purs").await else { panic!("a mistyped state") };
    assert!(why.contains("no state or table \"purs\"") && why.contains("purse"), "{why}");
    assert!(old.stored::<v1::HeroService>().rows::<u8, Value>(1, "bags").next_page().await.is_err());
}

async fn side_by_side(mut cluster: Cluster) {
    cluster.use_build(new_build);
    cluster.add().await.unwrap();
    trade(cluster.node(0), cluster.node(1)).await;
    scan(cluster.node(0), cluster.node(1)).await;
}

async fn out_and_back(mut cluster: Cluster) {
    let caller = cluster.add_caller().await.unwrap();
    let (hero, mut paid) = (cluster.node(caller).get::<v1::HeroService>(1), 0);
    let mut play = async |_: &Cluster| {
        paid += 100;
        assert_eq!(hero.reward(100).await, Ok(paid));
    };
    cluster.roll_out(new_build, &mut play).await.unwrap();
    hero.promise().await.unwrap();
    let (richer, banker) = (cluster.get::<v1::HeroService>(2), cluster.get::<v1::HeroService>(3));
    assert_eq!(richer.reward(150).await, Ok(150));
    banker.act(vec![sword(1, 1, 9), Act::Store(1)]).await.unwrap();
    cluster.roll_out(old_build, &mut play).await.unwrap();

    let overwrite = banker.act(vec![sword(1, 2, 0), Act::Store(1)]).await.unwrap_err();
    for why in [richer.reward(100).await.unwrap_err().to_string(), overwrite.to_string()] {
        assert!(why.contains("has version 2, and this build reads versions 1 to 1"), "{why}");
    }
    cluster.skip(Duration::from_secs(3600)).await;
    eventually(async || (hero.reward(0).await == Ok(paid + 100)).then_some(())).await;

    cluster.roll_out(new_build, async |_| {}).await.unwrap();
    assert_eq!(richer.reward(0).await, Ok(150));
    let host = cluster.node(cluster.node_of::<v2::HeroService>(2).await.unwrap());
    assert_eq!(rows(host, 3, "bank").await, [(1, json!({ "id": 1, "wear": 0, "enchant": 9 }))]);
}

#[tokio::test(start_paused = true)]
async fn unknown_fields_follow_their_row_between_two_builds_or_are_counted() {
    side_by_side(Cluster::start(1, old_build).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn renames_survive_a_rollback_and_an_unknown_version_is_not_written() {
    out_and_back(Cluster::start(2, old_build).await.unwrap()).await;
}

#[tokio::test(start_paused = true)]
async fn a_program_without_a_build_name_sees_create_only_for_activations() {
    let mut cluster = Cluster::start(1, |node| node.grain::<v1::Hero>()).await.unwrap();
    let caller = cluster.add_caller().await.unwrap();
    cluster.get::<v1::HeroService>(1).reward(100).await.unwrap();
    // What the check at its start compares, and what it tells other nodes.
    let manifest =
        cluster.node(0).runtime().resource::<millet::rt::runtime::declared::ManifestJson>().unwrap();
    assert!(manifest.0().contains("builds.Hero"));
    for node in [0, caller] {
        let heroes = cluster.node(node).stored::<v1::HeroService>();
        assert_eq!(heroes.states::<u64>("gold").next_page().await, Ok(Some(vec![(1.into(), 1)])));
        assert_eq!(heroes.states::<u64>("retired").next_page().await, Ok(None));
        assert_eq!(heroes.rows::<u8, Value>(1, "bag").next_page().await, Ok(None));
    }
    assert_eq!(CREATED.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_hosts_nothing_asks_a_host_for_the_names_of_states() {
    let mut cluster = Cluster::start(1, |node| new_build(node).build_name("2")).await.unwrap();
    cluster.use_build(new_build);
    let caller = cluster.add_caller().await.unwrap();
    let heroes = cluster.node(caller).stored::<v2::HeroService>();
    assert_eq!(heroes.rows::<u8, Value>(0, "inventory").next_page().await, Ok(None));
    assert!(matches!(heroes.states::<Value>("purs").next_page().await, Err(DataError::Invalid(_))));
    assert_eq!(cluster.node_of::<v2::HeroService>(0).await, None);
    // It is stored in version 1.
    cluster.get::<v2::HeroService>(1).grant(100).await.unwrap();
    for name in ["purse", "gold"] {
        let why = heroes.states::<Value>(name).next_page().await.unwrap_err().to_string();
        assert!(why.contains("has versions"), "{why}");
    }

    cluster.use_build(|node| new_build(node).build_name("2"));
    let named = cluster.add_caller().await.unwrap();
    cluster.leave(0).await;
    let page =
        async |node| cluster.node(node).stored::<v2::HeroService>().states::<Value>("gold").next_page().await;
    assert!(matches!(page(named).await, Err(DataError::Interrupted(why)) if why.contains("no host")));
    assert_eq!(page(caller).await.unwrap().unwrap().len(), 1, "a released program needs no host");
}

/// A hero with another kind of key.
struct Named;

impl Grain for Named {
    type Service = NamedService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "builds.Hero", key = text)]
impl Named {
    async fn greet(&self, _: &Ctx<Self>) {}
}

#[tokio::test]
async fn d2_a_launched_node_that_refuses_closes_its_session_and_lets_nobody_wait() {
    // It takes over the signals of its process.
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let mut config = Config::default();
    config.cluster.session_ttl_ms = 30_000;
    let memory = millet::Memory::start(&World::here(), &config);
    let node = || Node::builder().config(config.clone()).sharing(memory.clone());
    let first = old_build(node()).launch_in(World::here()).await.unwrap();
    first.ready().await;
    let refused = node().grain::<Named>().launch_in(World::here()).await.unwrap();
    let ready = std::panic::AssertUnwindSafe(refused.ready()).catch_unwind();
    let panic = tokio::time::timeout(Duration::from_secs(120), ready).await.expect("it hangs").unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains("this build declares text"));
    assert_eq!(refused.directory().living_session(), None);
    eventually(async || (first.directory().view().sessions().count() == 1).then_some(())).await;
    assert!(refused.until_signal().await.unwrap_err().to_string().contains("this build declares text"));
}

#[tokio::test(start_paused = true)]
async fn two_builds_on_postgres() {
    let Some(server) = millet_test_postgres::Server::start() else { return };
    side_by_side(Cluster::start_on_postgres(&server.url(), 1, old_build).await.unwrap()).await;
    out_and_back(Cluster::start_on_postgres(&server.url(), 1, old_build).await.unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_builds_on_the_built_in_store_and_what_an_operator_sees() {
    let (home, peers) = (tempfile::tempdir().unwrap(), millet_testkit::free_addresses(2));
    let node = |number: usize| {
        let mut config = Config::default();
        config.cluster.session_ttl_ms = 30_000;
        config.node.data_dir = home.path().join(number.to_string()).display().to_string();
        (config.node.peer_listen, config.node.members) = (peers[number].clone(), peers[..1].to_vec());
        (config.node.api_listen, config.node.admin_listen) = (String::new(), "127.0.0.1:0".into());
        config.node.roles = ["meta".into(), "worker".into()][number..].to_vec();
        Node::builder().config(config).init(number == 0)
    };
    let new = new_build(node(0)).start().await.unwrap();
    let old = old_build(node(1)).start().await.unwrap();
    let knows = |node: &Node, other: &Node| {
        node.directory().view().session(other.directory().living_session()?).map(drop)
    };
    eventually(async || {
        knows(&old, &new).and(knows(&new, &old)).filter(|()| old.is_ready() && new.is_ready())
    })
    .await;
    trade(&old, &new).await;
    scan(&old, &new).await;

    let (mut port, mut metrics) =
        (TcpStream::connect(old.addresses().admin.unwrap()).await.unwrap(), String::new());
    port.write_all(b"GET /metrics HTTP/1.1\r\nhost: node\r\n\r\n").await.unwrap();
    port.read_to_string(&mut metrics).await.unwrap();
    assert!(metrics.contains("\nmillet_unknown_fields_dropped_total 6\n"), "{metrics}");

    old.shutdown().await;
    let admin =
        Dial::new(World::here().net).connect(&new.addresses().admin.unwrap().to_string()).await.unwrap();
    let get = async |state: &str| {
        let name = Some(GrainName { r#type: "builds.Hero".into(), key: "1".into() });
        let answer = GrainServiceClient::new(admin.clone())
            .get_state(GetStateRequest { name, state: state.into() })
            .await;
        answer.map(|answer| answer.into_inner().states).map_err(|status| status.message().to_owned())
    };
    let states = eventually(async || get("").await.ok()).await;
    assert_eq!(
        Vec::from_iter(states.iter().map(|state| state.name.as_str())),
        ["gold", "bag", "bank", "title"]
    );
    assert!(
        states[3].problem.contains("does not declare") && states[3].bytes == 1 && states[3].value.is_none()
    );
    assert!(get("title").await.unwrap_err().contains("data export"), "it may have been secret");
    assert_eq!(get("purse").await.unwrap()[0].value.as_deref(), Some(&b"1"[..]));
}
