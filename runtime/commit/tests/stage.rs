//! One grain type that does what its caller lists, in each kind of turn.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use millet::{
    NodeBuilder, PagedTable, Table,
    core::store::MessageId,
    counters::CounterCtx as _,
    prelude::*,
    reminders::Schedule,
    testing::{Cluster, grain_id, pass},
};
use millet_commit::inbox::{Message, Order, Verb};
use serde::{Deserialize, Serialize};

pub use crate::steps::Step;

pub const SECOND: Duration = Duration::from_secs(1);

/// What outlives the nodes.
#[derive(Default)]
pub struct Outside {
    pub charges: BTreeSet<String>,
    pub is_mended: bool,
    pub created_count: usize,
    /// The manual state is secret, and the write-behind one never goes back.
    pub has_kept_states: bool,
    /// Another name for the table `whole`, as in another build.
    pub table_name: Option<&'static str>,
    /// The grain whose activation dies.
    pub deadly: Option<u64>,
    /// Grains whose nodes are to crash.
    pub dying: Vec<u64>,
    reached: BTreeSet<u8>,
    shuffle_count: usize,
}

pub fn outside<T>(see: impl FnOnce(&mut Outside) -> T) -> T {
    OUTSIDE.with_borrow_mut(see)
}

/// Serde cannot read it back while the list is empty.
#[derive(Debug, Serialize, Deserialize)]
pub struct Sparse {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<u32>,
}

type Aliased = Result<(), String>;

pub struct Script {
    log: Persistent<Vec<u32>>,
    whole: Table<u64, u32>,
    paged: PagedTable<u64, u32>,
    behind: Persistent<u32>,
    manual: Persistent<u32>,
}

thread_local! {
    /// A test and its nodes have one thread.
    static OPTIONS: RefCell<GrainOptions> = RefCell::default();
    /// Of the test's next cluster. `STAGE_SEED` gives the first.
    static SEED: Cell<u64> = std::env::var("STAGE_SEED").map_or(0, |seed| seed.parse().expect("a number")).into();
    static OUTSIDE: RefCell<Outside> = RefCell::default();
}

impl Grain for Script {
    type Service = ScriptService;
    fn options() -> GrainOptions {
        OPTIONS.with_borrow(Clone::clone)
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        outside(|outside| outside.created_count += 1);
        let (behind, manual) =
            (c.state::<u32>("behind").write_behind(3600 * SECOND), c.state::<u32>("manual").manual());
        let (behind, manual) = match outside(|outside| outside.has_kept_states) {
            true => (behind.never_restored(), manual.secret()),
            false => (behind, manual),
        };
        let whole = outside(|outside| outside.table_name).unwrap_or("whole");
        Self { log: c.state("log"), whole: c.table(whole), paged: c.paged_table("paged"), behind, manual }
    }
    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if outside(|outside| outside.deadly) == Some(ctx.int_key()) {
            die(ctx).await;
        }
        Ok(())
    }
    millet::states!(log, whole, paged, behind, manual);
}

/// Each method that takes steps returns the length of the state.
#[millet::grain(name = "test.Script", key = int)]
impl Script {
    async fn plain(&mut self, ctx: &Ctx<Self>, steps: Vec<Step>) -> Result<usize, CallError<String>> {
        self.take_all(ctx, steps).await?;
        Ok(self.log.len())
    }

    #[transaction]
    async fn atomic(&mut self, ctx: &Ctx<Self>, steps: Vec<Step>) -> Result<usize, CallError<String>> {
        self.plain(ctx, steps).await
    }

    #[idempotent]
    #[transaction]
    async fn set_note(&mut self, _: &Ctx<Self>, note: u32) {
        *self.behind = note;
    }

    #[once(_id)]
    async fn once(
        &mut self,
        ctx: &Ctx<Self>,
        _id: u32,
        steps: Vec<Step>,
    ) -> Result<usize, CallError<String>> {
        self.plain(ctx, steps).await
    }

    #[transaction]
    #[once(_id)]
    async fn both(
        &mut self,
        ctx: &Ctx<Self>,
        _id: u32,
        steps: Vec<Step>,
    ) -> Result<usize, CallError<String>> {
        self.plain(ctx, steps).await
    }

    #[once]
    async fn pay(&mut self, ctx: &Ctx<Self>, steps: Vec<Step>) -> Result<usize, CallError<String>> {
        self.plain(ctx, steps).await
    }

    #[once(_id)]
    async fn sparse(&mut self, _: &Ctx<Self>, _id: u32) -> Sparse {
        *self.behind += 1;
        Sparse { items: Vec::new() }
    }

    #[once(_id)]
    async fn refuse(&mut self, _: &Ctx<Self>, _id: u32) -> Aliased {
        Err("no".into())
    }

    #[transaction]
    async fn read(&self, ctx: &Ctx<Self>, steps: Vec<Step>) -> Result<usize, CallError<String>> {
        for step in steps {
            match step {
                Step::Read(key, steps) => _ = ctx.get::<ScriptService>(key).read(steps).await?,
                Step::Post(key, steps) => ctx.send::<ScriptService>(key).plain(steps)?,
                Step::WaitMs(ms) => pass(Duration::from_millis(ms)).await,
                Step::Need(count) if self.log.len() >= count => {}
                _ => return Err(CallError::App("no".into())),
            }
        }
        Ok(self.log.len())
    }

    #[transaction(join)]
    async fn only_joins(&mut self, _: &Ctx<Self>) {}

    async fn log(&self, _: &Ctx<Self>) -> Result<Vec<u32>, PlatformError> {
        let paged = self.paged.range(.., usize::MAX).await?;
        assert!(
            self.whole.iter().map(|row| row.1).eq(&*self.log)
                && paged.iter().map(|row| &row.1).eq(&*self.log)
        );
        Ok(self.log.clone())
    }

    async fn notes(&self, _: &Ctx<Self>) -> (u32, u32) {
        (*self.behind, *self.manual)
    }
}

async fn die(ctx: &Ctx<Script>) {
    outside(|outside| outside.dying.push(ctx.int_key()));
    std::future::pending().await
}

impl Script {
    fn take_all<'a>(
        &'a mut self,
        ctx: &'a Ctx<Self>,
        steps: Vec<Step>,
    ) -> BoxFuture<'a, Result<(), CallError<String>>> {
        Box::pin(async move {
            for step in steps {
                self.take(ctx, step).await?;
            }
            Ok(())
        })
    }

    async fn take(&mut self, ctx: &Ctx<Self>, step: Step) -> Result<(), CallError<String>> {
        let other = |key: u64| ctx.get::<ScriptService>(key);
        match step {
            Step::Add(item) | Step::Put(item) => {
                self.log.push(item);
                self.whole.insert(self.whole.len() as u64, item);
                match ctx.grain_options().is_hot || matches!(step, Step::Put(_)) {
                    true => self.paged.insert_unread(self.paged.len() as u64, item),
                    false => _ = self.paged.insert(self.paged.len() as u64, item).await?,
                }
            }
            Step::Note(note) => (*self.behind, *self.manual) = (note, note),
            Step::NoteManual => *self.manual += 1,
            Step::SaveManual => self.manual.save(ctx).await?,
            Step::Join(key, steps) => _ = other(key).atomic(steps).await?,
            Step::Read(key, steps) => _ = other(key).read(steps).await?,
            Step::Try(key, steps) => {
                _ = ctx.get_with_deadline::<ScriptService>(key, SECOND).atomic(steps).await
            }
            Step::Abandon(key, steps) => _ = other(key).atomic(steps).now_or_never(),
            Step::Call(key, steps) => _ = other(key).plain(steps).await?,
            Step::CallSlowly(key, steps) => {
                _ = ctx.get_with_deadline::<ScriptService>(key, 60 * SECOND).plain(steps).await?
            }
            Step::Tell(key, steps) => _ = other(key).tell::<script::Plain>(script::PlainArgs { steps }),
            Step::Post(key, steps) => ctx.send::<ScriptService>(key).plain(steps)?,
            Step::PostAtomic(key, steps) => ctx.send::<ScriptService>(key).atomic(steps)?,
            Step::PostRefuse(key) => ctx.send::<ScriptService>(key).refuse(1)?,
            Step::PostAfter(key, seconds, steps) => {
                ctx.send_after::<ScriptService>(key, seconds * SECOND).plain(steps)?
            }
            Step::Timer => _ = ctx.timer(SECOND, None, |_, _| Box::pin(async {})),
            Step::WaitMs(ms) => pass(Duration::from_millis(ms)).await,
            Step::Need(count) if self.log.len() >= count => {}
            Step::Need(_) | Step::Refuse => return Err(CallError::App("no".into())),
            Step::Panic => panic!("this test panics on purpose"),
            Step::Rewrite => {
                *self.log = self.log.clone();
                self.whole.extend((0..).zip(self.log.iter().copied()));
            }
            Step::Clear => {
                self.whole.clear();
                self.paged.clear().await?;
                self.log.clear(ctx).await?;
            }
            Step::Pay(key, steps) => _ = other(key).pay(steps).await?,
            Step::PayDetached(key, steps) => {
                _ = ScriptRef::from((*other(key)).clone().detached()).pay(steps).await?
            }
            Step::JoinOnce(key, steps) => _ = other(key).both(1, steps).await?,
            Step::JoinIdempotent(key) => other(key).set_note(1).await.map_err(PlatformError::from)?,
            Step::Charge => _ = outside(|outside| outside.charges.insert(ctx.effect_key(0).to_string())),
            Step::AddId => {
                let id = ctx.id_sequence("items").next().await?;
                self.take_all(ctx, vec![Step::Add(id as u32)]).await?;
            }
            Step::Times(count, steps) => self.take_all(ctx, vec![steps; count].concat()).await?,
            Step::Shuffled(mut steps) => {
                outside(|outside| outside.shuffle_count += 1);
                let by = outside(|outside| outside.shuffle_count) % steps.len();
                steps.rotate_left(by);
                self.take_all(ctx, steps).await?;
            }
            Step::First(number, step) if outside(|outside| outside.reached.insert(number)) => {
                self.take_all(ctx, vec![*step]).await?
            }
            Step::Broken(step) if !outside(|outside| outside.is_mended) => {
                self.take_all(ctx, vec![*step]).await?
            }
            Step::First(..) | Step::Broken(_) | Step::Pad(_) => {}
            Step::Or(first, second) => {
                if self.take_all(ctx, vec![*first]).await.is_err() {
                    self.take_all(ctx, vec![*second]).await?;
                }
            }
            Step::RefuseAtLength(bytes) => return Err(CallError::App("n".repeat(bytes))),
            Step::Remind(steps) => {
                ctx.remind::<script::Pay>(
                    "r",
                    script::PayArgs { steps },
                    Schedule::after(SECOND).repeat_on_error(),
                )
                .await?;
            }
            Step::NamedTimer(steps) => {
                _ = ctx.method_timer::<script::Plain>("t", script::PlainArgs { steps }, 5 * SECOND, None)?
            }
            Step::CancelTimer => ctx.find_timer("t").into_iter().for_each(|timer| timer.cancel()),
            Step::Die => die(ctx).await,
            Step::AbortProcess => std::process::abort(),
        }
        Ok(())
    }
}

/// Three hosts, and a node that calls.
pub struct Stage {
    pub cluster: Cluster,
    caller: usize,
}

impl Stage {
    pub async fn start() -> Self {
        Self::with(|options| options).await
    }

    pub async fn with(options: fn(GrainOptions) -> GrainOptions) -> Self {
        Self::built(options, |node| node).await
    }

    pub async fn built(
        options: fn(GrainOptions) -> GrainOptions,
        more: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static,
    ) -> Self {
        OPTIONS.set(options(GrainOptions::sharded(12)));
        OUTSIDE.take();
        let mut cluster =
            Cluster::start_seeded(SEED.replace(SEED.get() + 1), 3, move |node| more(node.grain::<Script>()))
                .await
                .expect("nodes start");
        let caller = cluster.add_caller().await.expect("a node starts");
        // The shards have spread, and the sweeps of the start are over.
        pass(4 * SECOND).await;
        Self { cluster, caller }
    }

    /// Replaces the hosts with one whose type has these options.
    pub async fn deploy(&mut self, options: fn(GrainOptions) -> GrainOptions) {
        OPTIONS.set(options(GrainOptions::sharded(12)));
        for old in 0..self.cluster.add().await.expect("a node starts") {
            if old != self.caller && self.cluster.is_running(old) {
                self.cluster.leave(old).await;
            }
        }
    }

    pub fn node(&self) -> &Node {
        self.cluster.node(self.caller)
    }

    pub fn get(&self, key: u64) -> ScriptRef {
        self.node().get::<ScriptService>(key)
    }

    /// What the grain has. The store must have the same.
    pub async fn log(&self, key: u64) -> Vec<u32> {
        let log = self.get(key).log().await.expect("the state and both tables agree");
        assert_eq!(log, self.stored::<Vec<u32>>(key, "log").await, "memory and store of {key}");
        log
    }

    /// Activates nothing.
    pub async fn stored<T: Default + serde::de::DeserializeOwned>(&self, key: u64, slot: &str) -> T {
        let stored =
            self.cluster.store().look(&grain_id::<ScriptService>(key), slot).await.expect("it is in memory");
        stored.value.map(|json| serde_json::from_slice(&json).expect("JSON")).unwrap_or_default()
    }

    pub async fn inbox(&self, key: u64) -> Vec<Message> {
        let page = self
            .cluster
            .store()
            .inbox(&grain_id::<ScriptService>(key), MessageId::default(), usize::MAX)
            .await;
        page.expect("it is in memory").items.iter().flat_map(|stored| Message::decode(&stored.body)).collect()
    }

    /// The reasons of a grain's parked messages.
    pub async fn parked(&self, key: u64) -> Vec<String> {
        self.inbox(key)
            .await
            .into_iter()
            .flat_map(|message| message.parked)
            .map(|parked| parked.why)
            .collect()
    }

    /// A plain turn that succeeds.
    pub async fn run(&self, key: u64, steps: Vec<Step>) {
        self.get(key).plain(steps).await.expect("the turn succeeds");
    }

    /// For a page of the messages of grain 2.
    pub async fn order(&self, verb: Verb) -> u64 {
        let (commits, grain) = (self.node().runtime().commits(), grain_id::<ScriptService>(2));
        commits.order(&grain, for_all(verb)).await.expect("the grain is well")
    }

    pub async fn host_of(&self, key: u64) -> usize {
        self.log(key).await;
        self.cluster.node_of::<ScriptService>(key).await.expect("it is active")
    }

    /// A grain on another node than that of grain 1.
    pub async fn far(&self) -> u64 {
        self.other(false).await
    }

    /// Another grain on the node of grain 1.
    pub async fn near(&self) -> u64 {
        self.other(true).await
    }

    async fn other(&self, is_near: bool) -> u64 {
        for key in 100..200 {
            if (self.host_of(key).await == self.host_of(1).await) == is_near {
                return key;
            }
        }
        panic!("one node has all shards")
    }
}

pub fn for_all(verb: Verb) -> Order {
    Order { verb, first: MessageId::default(), last: MessageId { due_ms: u64::MAX, number: u64::MAX } }
}

/// Grains with leases of their own.
pub fn leased(_: GrainOptions) -> GrainOptions {
    GrainOptions::default()
}

#[track_caller]
pub fn assert_error<T: std::fmt::Debug, E: std::fmt::Debug>(
    result: Result<T, CallError<E>>,
    kind: &str,
    words: &str,
) {
    let fits = matches!(&result, Err(CallError::Platform(error)) if error.kind().name() == kind && error.to_string().contains(words));
    assert!(fits, "{result:?} is not {kind} with {words:?}");
}

pub fn refused() -> Result<usize, CallError<String>> {
    Err(CallError::App("no".into()))
}
