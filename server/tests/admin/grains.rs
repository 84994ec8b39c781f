//! Grains: found, shown, ended, moved, let out of quarantine.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use millet::{Key, Node, NodeBuilder, config::Config, grain, prelude::*};
use millet_proto::admin::{
    CountGrainsRequest, DeactivateGrainRequest, GetGrainRequest, GetGrainResponse, GrainFilter, GrainName,
    GrainOrder, GrainState, ListGrainsRequest, ListGrainsResponse, ListKindsRequest, MigrateGrainRequest,
    Page, ReleaseGrainRequest, WriteOptions, grain_service_client::GrainServiceClient,
};
use millet_testkit::{until_async, until_some};
use tokio::sync::Semaphore;
use tonic::{Code, Status, transport::Channel};

use crate::admin::{admin, dry, once};
use crate::cluster::{BoardService, BumperService, Cluster, CounterService, LIMIT, builder};

type Client = GrainServiceClient<Channel>;

/// What turns of sleepers wait for.
#[derive(Clone)]
struct Bell(Arc<Semaphore>);

/// Rests in a long turn; fails when it is told to.
struct Sleeper {
    bell: Arc<Bell>,
    naps: Persistent<u64>,
}

impl Grain for Sleeper {
    type Service = SleeperService;
    millet::states!(naps);
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { bell: c.resource(), naps: c.state("naps") }
    }
}

#[grain(name = "test.Sleeper", key = int)]
impl Sleeper {
    /// Rests until the bell rings.
    async fn rest(&mut self, _ctx: &Ctx<Self>) -> u64 {
        if let Ok(rung) = self.bell.0.acquire().await {
            rung.forget();
        }
        *self.naps += 1;
        *self.naps
    }
    /// Says how often it has rested.
    async fn naps(&self, _ctx: &Ctx<Self>) -> u64 {
        *self.naps
    }
    /// Panics.
    async fn fail(&mut self, _ctx: &Ctx<Self>) -> u64 {
        panic!("a nightmare (this test panics on purpose)")
    }
}

fn sleepers(bell: &Bell) -> impl Fn(Config) -> NodeBuilder + use<> {
    let bell = bell.clone();
    move |config| builder(config).resource(bell.clone()).grain::<Sleeper>()
}

fn silent() -> Bell {
    Bell(Arc::new(Semaphore::new(0)))
}

/// A sleeper whose callers wait for long.
fn patient(node: &Node, key: u64) -> SleeperRef {
    (*node.get::<SleeperService>(key)).clone().with_deadline(LIMIT).into()
}

fn named(ty: &str, key: impl ToString) -> Option<GrainName> {
    Some(GrainName { r#type: ty.into(), key: key.to_string() })
}

fn key(state: &GrainState) -> String {
    state.name.as_ref().expect("a name").key.clone()
}

async fn client(node: &Node) -> Client {
    GrainServiceClient::new(admin(node).await)
}

async fn list(client: &Client, filter: GrainFilter, order: GrainOrder, page: Page) -> ListGrainsResponse {
    let ask = ListGrainsRequest { filter: Some(filter), order: order.into(), page: Some(page) };
    client.clone().list_grains(ask).await.expect("answered").into_inner()
}

async fn show(client: &Client, name: Option<GrainName>, state: bool) -> GetGrainResponse {
    client.clone().get_grain(GetGrainRequest { name, state }).await.expect("answered").into_inner()
}

async fn migrate(
    client: &Client,
    name: Option<GrainName>,
    to: &Node,
    options: Option<WriteOptions>,
) -> Result<Vec<String>, Status> {
    let ask = MigrateGrainRequest { name, to: to.id().to_string(), options };
    let result = client.clone().migrate_grain(ask).await?.into_inner().result.expect("a result");
    Ok(result.steps)
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_and_counts_cover_all_nodes_page_by_page() {
    let cluster = Cluster::start().await;
    for key in 0..150 {
        cluster.nodes[key as usize % 3].get::<BumperService>(key).bump().await.expect("answered");
    }
    let client = client(&cluster.nodes[1]).await;
    let bumpers = GrainFilter { r#type: "test.Bumper".into(), ..GrainFilter::default() };
    let (mut seen, mut token) = (Vec::new(), String::new());
    loop {
        let page = Page { size: 40, token };
        let told = list(&client, bumpers.clone(), GrainOrder::Unspecified, page).await;
        assert!(told.grains.len() <= 40 && told.missing.is_empty());
        seen.extend(told.grains);
        token = told.next_token;
        if token.is_empty() {
            break;
        }
    }
    assert_eq!(seen.len(), 150);
    assert_eq!(seen.iter().map(key).collect::<BTreeSet<_>>().len(), 150, "none twice");
    for node in &cluster.nodes {
        let here: Vec<_> = seen.iter().filter(|g| g.node == node.id().0).collect();
        assert_eq!(here.len(), 50, "where they were called first");
        assert!(here.iter().all(|g| g.node_name == node.id().to_string() && g.phase == "idle"));
        assert!(here.iter().all(|g| g.session > 0 && g.grant > 0 && g.activation > 0 && g.shard.is_none()));
        let filter = GrainFilter { node: node.id().to_string(), ..bumpers.clone() };
        let only = list(&client, filter, GrainOrder::Unspecified, Page::default()).await;
        assert_eq!((only.grains.len(), only.next_token.as_str()), (50, ""));
    }
    let ask = CountGrainsRequest { filter: Some(bumpers.clone()) };
    let counts = client.clone().count_grains(ask).await.expect("answered").into_inner().counts;
    assert_eq!(
        counts.iter().map(|c| (c.r#type.as_str(), c.count)).collect::<Vec<_>>(),
        [("test.Bumper", 50); 3]
    );

    let kinds = client.clone().list_kinds(ListKindsRequest {}).await.expect("answered").into_inner().kinds;
    let shown: Vec<_> =
        kinds.iter().map(|k| (k.r#type.as_str(), k.ownership.as_str(), k.shards, k.keys.as_str())).collect();
    assert_eq!(
        shown,
        [
            ("millet.Job", "leased", 0, "text"),
            ("test.Board", "sharded", 8, "text"),
            ("test.Bumper", "leased", 0, "int"),
            ("test.Counter", "leased", 0, "int"),
        ]
    );
    assert_eq!(
        (kinds[2].active, kinds[2].nodes.len(), &kinds[2].methods[..]),
        (150, 3, &["bump".to_owned()][..])
    );

    for (filter, page, code) in [
        (GrainFilter { r#type: "test.Nobody".into(), ..bumpers.clone() }, Page::default(), Code::NotFound),
        (GrainFilter { node: "nowhere".into(), ..bumpers.clone() }, Page::default(), Code::NotFound),
        (bumpers.clone(), Page { size: 10_001, token: String::new() }, Code::InvalidArgument),
        (bumpers.clone(), Page { size: 1, token: "made up".into() }, Code::InvalidArgument),
    ] {
        let ask = ListGrainsRequest { filter: Some(filter), order: 0, page: Some(page) };
        let refused = client.clone().list_grains(ask).await.expect_err("refused");
        assert_eq!(refused.code(), code, "{refused}");
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_grain_is_found_and_says_what_blocks_it() {
    let bell = silent();
    let cluster = Cluster::of(sleepers(&bell)).await;
    for key in 0..30 {
        cluster.nodes[key as usize % 3].get::<SleeperService>(key).naps().await.expect("answered");
    }
    let name = || named("test.Sleeper", 4);
    let resting = patient(&cluster.nodes[1], 4);
    let turn = tokio::spawn(async move { resting.rest().await });
    let client = client(&cluster.nodes[0]).await;
    let long = GrainFilter { running_ms: 50, ..GrainFilter::default() };
    let mut found = Vec::new();
    until_async(
        "the turn is found",
        async || {
            found = list(&client, long.clone(), GrainOrder::Unspecified, Page::default()).await.grains;
            !found.is_empty()
        },
        LIMIT,
    )
    .await;
    assert_eq!(
        found.iter().map(|g| (key(g), g.running.as_str(), g.node)).collect::<Vec<_>>(),
        [("4".to_owned(), "rest", cluster.nodes[1].id().0)]
    );
    let waits = patient(&cluster.nodes[2], 4);
    let behind = tokio::spawn(async move { waits.naps().await });
    let crowded = GrainFilter { mailbox: 1, ..GrainFilter::default() };
    let queued = async || {
        let all = list(&client, crowded.clone(), GrainOrder::Mailbox, Page::default()).await.grains;
        // The caller's own node may ask for the lease before it knows who has it.
        all.iter().map(|g| (key(g), g.node)).eq([("4".to_owned(), cluster.nodes[1].id().0)])
    };
    until_async("what waits is found", queued, LIMIT).await;
    let first =
        list(&client, GrainFilter::default(), GrainOrder::Running, Page { size: 3, token: String::new() })
            .await;
    assert_eq!((first.grains.len(), key(&first.grains[0])), (3, "4".to_owned()));
    let idle = list(&client, GrainFilter::default(), GrainOrder::Idle, Page::default()).await.grains;
    assert!(idle.len() == 30 && idle.is_sorted_by(|a, b| a.idle_ms >= b.idle_ms), "{}", idle.len());

    // Its state is not waited for; it can not be ended before its turn has.
    let shown = show(&client, name(), true).await;
    assert_eq!((shown.states.len(), shown.grain.expect("active").running.as_str()), (0, "rest"));
    assert!(shown.notes[0].contains("busy"), "{:?}", shown.notes);
    let options =
        Some(WriteOptions { timeout_ms: 2000, operation_id: "end-1".into(), ..WriteOptions::default() });
    let ask = DeactivateGrainRequest { name: name(), options, force: false };
    let late = async || {
        // Under way still, or over: what it said in the end is the error.
        client.clone().deactivate_grain(ask.clone()).await.err()
    };
    let mut said = None;
    until_async(
        "it says why",
        async || {
            said = late().await;
            said.is_some()
        },
        LIMIT,
    )
    .await;
    let said = said.expect("an error");
    assert_eq!(said.code(), Code::DeadlineExceeded, "{said}");
    assert!(said.message().contains("rest runs for"), "{said}");

    bell.0.add_permits(1);
    assert_eq!(turn.await.expect("no panic").expect("not cut short"), 1);
    assert_eq!(behind.await.expect("no panic").expect("not lost"), 1);
    let shown =
        async || show(&client, name(), true).await.states.get("naps").map(String::as_str) == Some("1");
    until_async("its state is shown", shown, LIMIT).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn w12_a_forced_deactivation_stops_a_turn_on_another_node() {
    let cluster = Cluster::of(sleepers(&silent())).await;
    let (client, resting) = (client(&cluster.nodes[0]).await, patient(&cluster.nodes[1], 4));
    millet_testkit::until_ok("it is active", async || resting.naps().await, LIMIT).await;
    let turn = tokio::spawn(async move { resting.rest().await });
    let name = || named("test.Sleeper", 4);
    let rests =
        async || show(&client, name(), false).await.grain.is_some_and(|grain| grain.running == "rest");
    until_async("the turn runs", async || turn.is_finished() || rests().await, LIMIT).await;
    assert!(!turn.is_finished(), "{:?}", turn.await);
    let options = Some(WriteOptions { operation_id: "force-1".into(), ..WriteOptions::default() });
    let ask = DeactivateGrainRequest { name: name(), options, force: true };
    millet_testkit::until_ok(
        "it is forced",
        async || client.clone().deactivate_grain(ask.clone()).await,
        LIMIT,
    )
    .await;
    assert_eq!(turn.await.expect("no panic").expect_err("stopped").ran(), millet::Ran::Unknown);
    assert_eq!(patient(&cluster.nodes[2], 4).naps().await, Ok(0));
    assert_eq!(cluster.nodes[1].runtime().stats().turns_stopped, 1);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_grain_is_shown_with_owner_states_and_failures_and_leaves_quarantine() {
    let cluster = Cluster::of(sleepers(&silent())).await;
    let client = client(&cluster.nodes[2]).await;
    let nobody = show(&client, named("test.Counter", 7), true).await;
    assert_eq!((nobody.owner, nobody.grain, nobody.failures.len()), (None, None, 0));
    cluster.nodes[0].get::<CounterService>(7).add(5).await.expect("answered");
    let shown = show(&client, named("test.Counter", 7), true).await;
    let owner = shown.owner.expect("held");
    assert_eq!((owner.node, owner.shard), (cluster.nodes[0].id().0, None));
    let grain = shown.grain.expect("active");
    assert_eq!((grain.session, grain.grant, grain.phase.as_str()), (owner.session, owner.grant, "idle"));
    assert_eq!(shown.states.get("total").map(String::as_str), Some("5"));
    assert_eq!(shown.notes, Vec::<String>::new());
    let text = Key::text("b1").expect("a key");
    // The shards of a new cluster still move, and a move ends the activation.
    let board = async || {
        let (_, session) = cluster.nodes[0].get::<BoardService>(text.clone()).post().await.expect("answered");
        let board = show(&client, named("test.Board", "b1"), false).await;
        (board.owner.as_ref()?.session == session && board.grain.as_ref()?.session == session)
            .then_some(board)
    };
    let board = until_some("it is shown where it has answered", board, LIMIT).await;
    assert!(board.owner.expect("held").shard.is_some() && board.grain.expect("active").shard.is_some());

    // Three panics: seen from everywhere, with what was said; then released.
    let sleeper = cluster.nodes[0].get::<SleeperService>(3);
    for _ in 0..3 {
        sleeper.fail().await.expect_err("panics");
    }
    let name = || named("test.Sleeper", 3);
    let out = async || show(&client, name(), false).await.grain.is_some_and(|g| g.phase == "quarantined");
    until_async("it is in quarantine", out, LIMIT).await;
    let shown = show(&client, name(), true).await;
    let grain = shown.grain.expect("in quarantine");
    assert!(grain.node == cluster.nodes[0].id().0 && grain.quarantined_ms > 30_000, "{grain:?}");
    assert_eq!(shown.failures.len(), 3);
    assert!(shown.failures.iter().all(|f| f.method == "fail" && f.what.contains("a nightmare")));
    let filter = GrainFilter { quarantined: true, ..GrainFilter::default() };
    let listed = list(&client, filter, GrainOrder::Unspecified, Page::default()).await.grains;
    assert_eq!(listed.iter().map(key).collect::<Vec<_>>(), ["3"]);
    sleeper.naps().await.expect_err("in quarantine");
    let ask = |options| {
        let ask = ReleaseGrainRequest { name: name(), options };
        let mut client = client.clone();
        async move { client.release_grain(ask).await.map(|r| r.into_inner().result.expect("a result")) }
    };
    let plan = ask(dry()).await.expect("a plan");
    assert!(!plan.done && plan.steps[0].contains("would activate it"), "{plan:?}");
    sleeper.naps().await.expect_err("only a plan");
    assert!(ask(once("release-1")).await.expect("done").done);
    assert_eq!(sleeper.naps().await.expect("answered"), 0);
    let refused = ask(once("release-2")).await.expect_err("nothing to release");
    assert_eq!(refused.code(), Code::FailedPrecondition);
    for (name, code) in [
        (named("test.Nobody", 1), Code::NotFound),
        (named("test.Counter", "x"), Code::InvalidArgument),
        (None, Code::InvalidArgument),
    ] {
        let refused =
            client.clone().get_grain(GetGrainRequest { name, state: false }).await.expect_err("refused");
        assert_eq!(refused.code(), code, "{refused}");
    }
    cluster.end().await;
}

/// Callers of one stored counter, on every node, until told to stop. Each call adds one.
struct Callers {
    stop: Arc<AtomicBool>,
    calls: Arc<AtomicU64>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Callers {
    fn of(cluster: &Cluster, key: u64) -> Self {
        let (stop, calls) = (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default());
        let tasks = (0..6)
            .map(|n| {
                let counter = cluster.nodes[n % 3].get::<CounterService>(key);
                let (stop, calls) = (stop.clone(), calls.clone());
                tokio::spawn(async move {
                    while !stop.load(Ordering::Relaxed) {
                        counter.add(1).await.expect("no call is lost");
                        calls.fetch_add(1, Ordering::Relaxed);
                    }
                })
            })
            .collect();
        Self { stop, calls, tasks }
    }

    async fn more(&self, calls: u64) {
        let before = self.calls.load(Ordering::Relaxed);
        until_async("calls go on", async || self.calls.load(Ordering::Relaxed) > before + calls, LIMIT).await;
    }

    async fn end(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("no call failed");
        }
        self.calls.load(Ordering::Relaxed)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grain_that_migrates_under_calls_loses_and_doubles_none() {
    let cluster = Cluster::start().await;
    let client = client(&cluster.nodes[2]).await;
    let name = || named("test.Counter", 1);
    let refused = migrate(&client, name(), &cluster.nodes[1], dry()).await.expect_err("nobody holds it");
    assert_eq!(refused.code(), Code::FailedPrecondition, "{refused}");
    let callers = Callers::of(&cluster, 1);
    callers.more(20).await;
    let plan = migrate(&client, name(), &cluster.nodes[1], dry()).await.expect("a plan");
    assert!(plan.iter().any(|s| s.contains("its lease goes to") || s.contains("already")), "{plan:?}");
    let mut grants = Vec::new();
    for round in 0..9_usize {
        let to = &cluster.nodes[round % 3];
        migrate(&client, name(), to, once(&format!("move-{round}"))).await.expect("moved");
        let owner = show(&client, name(), false).await.owner.expect("held");
        assert_eq!(owner.node, to.id().0, "round {round}");
        grants.push(owner.grant);
        callers.more(20).await;
    }
    assert!(grants.is_sorted(), "grants only rise: {grants:?}");
    // The same write again is answered and does nothing: the grain stays where it is.
    migrate(&client, name(), &cluster.nodes[0], once("move-0")).await.expect("known");
    assert_eq!(show(&client, name(), false).await.owner.expect("held").node, cluster.nodes[2].id().0);
    let calls = callers.end().await;
    let total = cluster.nodes[0].get::<CounterService>(1).total().await.expect("answered");
    assert_eq!(total, calls, "each call once");
    let grain = show(&client, name(), false).await.grain.expect("active");
    assert_eq!(grain.node, cluster.nodes[2].id().0);

    let old = Some(WriteOptions { if_revision: 1, ..WriteOptions::default() });
    let refused = migrate(&client, name(), &cluster.nodes[0], old).await.expect_err("it has changed since");
    assert_eq!(refused.code(), Code::Aborted, "{refused}");
    let text = Key::text("b1").expect("a key");
    cluster.nodes[0].get::<BoardService>(text).post().await.expect("answered");
    let refused = migrate(&client, named("test.Board", "b1"), &cluster.nodes[0], dry()).await;
    let refused = refused.expect_err("sharded");
    assert!(refused.message().contains("milletctl stub move test.Board/"), "{refused}");
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plans_revision_is_as_new_as_a_lease_that_was_just_granted() {
    /// A node waits so long for its view, and then answers with the revision that it has.
    const CATCH_UP: Duration = Duration::from_millis(200);
    let cluster = Cluster::start().await;
    let mut client = client(&cluster.nodes[1]).await;
    for key in 0..20 {
        cluster.nodes[0].get::<CounterService>(key).total().await.expect("answered");
        let name = || named("test.Counter", key);
        let ask = MigrateGrainRequest { name: name(), to: cluster.nodes[2].id().to_string(), options: dry() };
        let began = Instant::now();
        let plan = client.migrate_grain(ask).await.expect("answered").into_inner().result.expect("a plan");
        let may_have_given_up = began.elapsed() >= CATCH_UP;
        let unchanged = dry().map(|dry| WriteOptions { if_revision: plan.revision, ..dry });
        if let Err(refusal) = migrate(&client, name(), &cluster.nodes[2], unchanged).await {
            assert!(may_have_given_up && refusal.code() == Code::Aborted, "nothing has changed: {refusal}");
        }
    }
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grain_that_is_deactivated_under_calls_loses_and_doubles_none() {
    let cluster = Cluster::start().await;
    let mut client = client(&cluster.nodes[1]).await;
    let name = || named("test.Counter", 1);
    let ask = |options| DeactivateGrainRequest { name: name(), options, force: false };
    let nothing = client.deactivate_grain(ask(once("end-0"))).await.expect("done").into_inner();
    assert!(nothing.result.expect("a result").steps[0].contains("held by nobody"));
    let callers = Callers::of(&cluster, 1);
    callers.more(20).await;
    let plan = client.deactivate_grain(ask(dry())).await.expect("a plan").into_inner().result;
    assert!(plan.is_some_and(|p| !p.done && p.steps.len() == 2));
    for round in 1..10 {
        let done = client.deactivate_grain(ask(once(&format!("end-{round}")))).await.expect("ended");
        assert!(done.into_inner().result.expect("a result").done);
        callers.more(20).await;
    }
    let calls = callers.end().await;
    assert_eq!(cluster.nodes[0].get::<CounterService>(1).total().await.expect("answered"), calls);
    let done = client.deactivate_grain(ask(once("end-10"))).await.expect("ended").into_inner();
    assert!(done.result.expect("a result").done);
    let gone = async || show(&client, name(), false).await.owner.is_none();
    until_async("its lease is given up", gone, Duration::from_secs(5)).await;
    cluster.end().await;
}
