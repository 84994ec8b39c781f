//! States that were once answered for and never loaded again, or loaded as something else; and arguments that
//! were once taken for 0.

use std::{assert_matches, collections::BTreeMap, fmt::Debug, sync::Arc, time::Duration};

use millet::{
    Node, Ran,
    core::{
        Epoch, GrainId, GrainType, Grant, MemoryStore, SessionId,
        store::{StateStore, Token, Version, Write},
    },
    prelude::*,
};
use millet_testkit::until_async;
use serde::{Deserialize, Serialize};

const LIMIT: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(tag = "kind")]
enum Slot {
    #[default]
    Empty,
    Bag {
        items: BTreeMap<u32, u32>,
    },
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
struct Thread {
    answers: Vec<Thread>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
struct All {
    rate: f64,
    maybe: Option<f64>,
    slot: Slot,
    thread: Thread,
    #[serde(skip_serializing_if = "is_zero", default = "three")]
    lives: u8,
}
fn is_zero(n: &u8) -> bool {
    *n == 0
}
fn three() -> u8 {
    3
}

#[derive(Serialize, Deserialize, Debug, PartialEq)]
pub struct Limit(Option<Option<u32>>);
impl Default for Limit {
    fn default() -> Self {
        Self(Some(Some(10)))
    }
}

#[derive(Serialize, Deserialize)]
pub struct Rare {
    at: std::net::IpAddr,
    mark: std::marker::PhantomData<u8>,
    ids: BTreeMap<u128, u128>,
    any: serde_json::Value,
}

pub struct Keeper {
    all: Persistent<All>,
}
impl Grain for Keeper {
    type Service = KeeperService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { all: c.state("all") }
    }
    millet::states!(all);
}
#[millet::grain(name = "test.Keeper", key = text)]
impl Keeper {
    /// Saves it before the answer, and ends this activation.
    async fn keep(&mut self, ctx: &Ctx<Self>, what: String, lives: u8) -> String {
        *self.all = All { lives, ..example(&what) };
        ctx.deactivate_when_idle();
        format!("{:?}", *self.all)
    }
    async fn echo(&self, _ctx: &Ctx<Self>, limit: Limit, rare: Option<Rare>) -> (Limit, Option<Rare>) {
        (limit, rare)
    }
    async fn say(&self, _ctx: &Ctx<Self>) -> String {
        format!("{:?}", *self.all)
    }
}

fn example(what: &str) -> All {
    let mut all = All::default();
    match what {
        "an average of nothing" => all.rate = f64::NAN,
        "an optional one" => all.maybe = Some(f64::INFINITY),
        "a quotient" => all.rate = 47_452.0 / 4_924.0,
        "numbers as keys in a tagged enum" => all.slot = Slot::Bag { items: [(7, 1)].into() },
        "70 answers to answers" => {
            for _ in 0..70 {
                all.thread = Thread { answers: vec![all.thread] };
            }
        }
        _ => {}
    }
    all
}

async fn start(store: Arc<MemoryStore>) -> Node {
    let node = Node::builder().in_memory().store("default", store).grain::<Keeper>();
    node.start().await.expect("starts")
}

fn grain(key: &str) -> GrainId {
    GrainId::new(GrainType::new("test.Keeper").expect("a name"), Key::text(key).expect("a key"))
}

/// What another build has saved.
async fn put(store: &MemoryStore, key: &str, json: &str) {
    let token = Token { epoch: Epoch { grant: Grant::default(), activation: 0 }, session: SessionId(0) };
    let grain = grain(key);
    let write = Write { grain: &grain, slot: "all", shard: None, token, version: Version(0) };
    store.save(write, json.to_owned().into()).await.expect("an empty store");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_answered_as_saved_is_loaded_as_it_was() {
    let node = start(Arc::default()).await;
    // Each leaves the activation that has answered last.
    for (before, what) in (0..).zip([
        "nothing special",
        "a quotient",
        "an optional one",
        "an average of nothing",
        "numbers as keys in a tagged enum",
        "70 answers to answers",
    ]) {
        let grain = node.get::<KeeperService>(Key::text(what).expect("a key"));
        let kept = grain.keep(what.to_owned(), 1).await.expect("saved");
        until_async("it has ended", async || node.stats().now().activations == before, LIMIT).await;
        assert_eq!(grain.say().await.as_ref(), Ok(&kept), "{what}");
    }
}

/// The caller hears of it, and the grain goes on with what it had.
#[tokio::test(flavor = "multi_thread")]
async fn what_would_not_come_back_is_refused_while_the_caller_listens() {
    let node = start(Arc::default()).await;
    let grain = node.get::<KeeperService>(Key::text("a").expect("a key"));
    let kept = grain.keep("a quotient".into(), 2).await.expect("saved");
    let error = grain.keep("a quotient".into(), 0).await.expect_err("0 lives would be 3");
    assert!(error.ran() != Ran::No && error.to_string().contains("state \"all\""), "{error}");
    assert!(error.to_string().contains("field lives: is not written, and read back as 3"), "{error}");
    assert_eq!(grain.say().await, Ok(kept));
}

/// In a rolling upgrade an older node saves what a newer one has saved.
#[tokio::test(flavor = "multi_thread")]
async fn fields_that_only_a_newer_build_knows_outlive_a_save() {
    let store = Arc::new(MemoryStore::new());
    let newer =
        r#"{"rate":0.5,"maybe":null,"slot":{"kind":"Empty"},"thread":{"answers":[]},"lives":1,"level":7}"#;
    put(&store, "shared", newer).await;
    let node = start(store.clone()).await;
    let shared = node.get::<KeeperService>(Key::text("shared").expect("a key"));
    shared.keep("nothing special".into(), 2).await.expect("saved");
    let stored = store.look(&grain("shared"), "all").await.expect("seen").value.expect("there");
    let stored: serde_json::Value = serde_json::from_slice(&stored).expect("JSON");
    assert_eq!((&stored["lives"], &stored["level"]), (&2.into(), &7.into()), "{stored}");
}

/// As the release before wrote them.
#[tokio::test(flavor = "multi_thread")]
async fn states_that_earlier_builds_could_not_load_any_more_open() {
    let store = Arc::new(MemoryStore::new());
    let deep = format!("{}{}", r#"{"answers":["#.repeat(70), "]}".repeat(70));
    for (key, rate, slot, thread) in [
        ("null", "null", r#"{"kind":"Empty"}"#, r#"{"answers":[]}"#),
        ("keys", "0.5", r#"{"kind":"Bag","items":{"7":1}}"#, r#"{"answers":[]}"#),
        ("deep", "0.5", r#"{"kind":"Empty"}"#, &*deep),
    ] {
        let json = format!(r#"{{"rate":{rate},"maybe":null,"slot":{slot},"thread":{thread},"lives":1}}"#);
        put(&store, key, &json).await;
    }
    let node = start(store).await;
    for (key, told) in
        [("null", "rate: NaN"), ("keys", "items: {7: 1}"), ("deep", "Thread { answers: [Thread")]
    {
        let said = node.get::<KeeperService>(Key::text(key).expect("a key")).say().await.expect("it opens");
        assert!(said.contains(told), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_json_call_that_lacks_an_argument_is_refused() {
    let node = start(Arc::default()).await;
    let call = async |args: &str| node.json().call("test.Keeper", "a", "keep", args, LIMIT).await;
    let error = call(r#"{"what":"x"}"#).await.expect_err("lives are missing").to_string();
    assert!(error.contains("test.Keeper.keep: field lives: is missing or null"), "{error}");
    let error = call(r#"{"what":5,"lives":1}"#).await.expect_err("no text").to_string();
    assert!(error.contains("field what: expected text, found 5"), "{error}");
    assert!(call(r#"{"what":"x","lives":"2"}"#).await.is_ok_and(|said| said.contains("lives: 2")));
}

#[test]
fn an_argument_that_is_written_as_nil_arrives_as_itself_or_is_refused() {
    use millet::core::Method as _;
    let send = |limit| keeper::Echo::encode_args(&keeper::EchoArgs { limit, rare: None });
    let arrive = |bytes| keeper::Echo::decode_args(bytes).expect("readable").limit;
    assert_eq!(arrive(send(Limit(None)).expect("sent")), Limit(None));
    assert_eq!(arrive(vec![0x80].into()), Limit::default(), "an older caller does not send it");
    assert_matches!(send(Limit(Some(None))), Err(ErrorKind::BadArgument { .. }));
}

/// Types that have another form in MessagePack than in JSON.
#[tokio::test(flavor = "multi_thread")]
async fn a_json_result_can_be_sent_back_as_an_argument() {
    let node = start(Arc::default()).await;
    let echo = async |rare: &str| {
        let args = format!(r#"{{"rare":{rare}}}"#);
        let answer = node.json().call("test.Keeper", "a", "echo", &args, LIMIT).await.expect(rare);
        serde_json::from_str::<serde_json::Value>(&answer).expect("JSON")[1].take()
    };
    let first = echo(
        r#"{"at":"127.0.0.1","mark":null,"ids":{"1":100000000000000000000},"any":100000000000000000000}"#,
    )
    .await;
    let ids = serde_json::json!({ "AAAAAAAAAAAAAAAAAAAAAQ==": "AAAAAAAAAAVrx14tYxAAAA==" });
    assert_eq!(
        first,
        serde_json::json!({ "at": { "V4": [127, 0, 0, 1] }, "mark": [], "ids": ids, "any": 1e20 })
    );
    assert_eq!(echo(&first.to_string()).await, first);
}
