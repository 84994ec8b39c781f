//! Grains that wait for something slow: later answers, turn limits, cancelling and drains (W1 to W5, W12 to W14).

mod cancels;
mod drains;
mod later;
mod limits;

use std::{
    cell::{Cell, RefCell},
    future::pending,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use millet::{
    Later, NodeBuilder,
    all::*,
    testing::{Cluster, pass},
};
use tokio::{sync::oneshot, time::Instant};

use crate::stage::SECOND;

thread_local! {
    /// The options of [`Agent`] in this test.
    static OPTIONS: RefCell<GrainOptions> = RefCell::default();
    /// What has happened outside the grains.
    static LOG: RefCell<Vec<&'static str>> = RefCell::default();
    /// Whether a wait that is dropped panics in this test.
    static IS_FRAGILE: Cell<bool> = const { Cell::new(false) };
}

/// The grain whose first `activate` hangs.
const HANGS_ONCE: u64 = 666;

fn log(word: &'static str) {
    LOG.with_borrow_mut(|log| log.push(word));
}

fn count(word: &str) -> usize {
    LOG.with_borrow(|log| log.iter().filter(|logged| **logged == word).count())
}

/// Held during a wait. With [`IS_FRAGILE`], its destructor panics.
struct Held;

impl Drop for Held {
    fn drop(&mut self) {
        if IS_FRAGILE.get() {
            log("destructor panics");
            panic!("in a destructor");
        }
    }
}

async fn holding<T>(wait: impl Future<Output = T>) -> T {
    let held = Held;
    let done = wait.await;
    std::mem::forget(held);
    done
}

/// A slow service that charges for each request.
async fn model(seconds: u32) -> u32 {
    log("asked");
    pass(seconds * SECOND).await;
    log("answered");
    seconds
}

fn build(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Agent>()
}

async fn start(nodes: usize, options: GrainOptions) -> Cluster {
    OPTIONS.set(options);
    LOG.take();
    Cluster::start(nodes, build).await.expect("it starts")
}

fn within(agent: &AgentRef, seconds: u32) -> AgentRef {
    (**agent).clone().with_deadline(seconds * SECOND).into()
}

fn kind<T: std::fmt::Debug, E: std::fmt::Debug>(result: Result<T, CallError<E>>) -> &'static str {
    match result {
        Err(CallError::Platform(error)) => error.kind().name(),
        other => panic!("no error of the platform: {other:?}"),
    }
}

/// The result of a call that begins after a second, and how long it takes by the test's clock.
async fn soon<T>(call: impl Future<Output = T>) -> (T, Duration) {
    pass(SECOND).await;
    let began = Instant::now();
    (call.await, began.elapsed())
}

#[derive(Grain)]
#[grain(options = OPTIONS.with_borrow(Clone::clone), activate = Self::begin, deactivate = Self::end)]
pub struct Agent {
    /// The questions, and the answers.
    #[state("counts")]
    counts: Persistent<(u32, u32)>,
    stop: Option<oneshot::Sender<()>>,
    ticks: AtomicU32,
    kept: Option<AgentRef>,
}

impl Agent {
    async fn begin(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        log("activated");
        if ctx.int_key() == HANGS_ONCE && count("activated") == 1 {
            holding(pending()).await
        }
        Ok(())
    }

    async fn end(&mut self, _: &Ctx<Self>, _: EndReason) {
        log("deactivated");
    }

    /// Spawns one step after the other, until a drain waits.
    fn step(&mut self, ctx: &Ctx<Self>) {
        if !ctx.is_draining() {
            ctx.spawn(model(2), |agent, ctx, _| {
                agent.counts.1 += 1;
                agent.step(ctx);
            });
        }
    }
}

#[millet::grain(name = "test.Agent", key = int)]
impl Agent {
    #[client(open)]
    async fn enter(&self, ctx: &Ctx<Self>, name: String) -> CallResult<()> {
        Ok(ctx.client().login(name).await?)
    }

    #[client(any)]
    async fn ask(&mut self, ctx: &Ctx<Self>, seconds: u32) -> Later<Result<u32, String>> {
        if seconds == 0 {
            return Later::ready(Err("no time".into()));
        }
        self.counts.0 += 1;
        let (stop, stopped) = oneshot::channel();
        self.stop = Some(stop);
        let gone = ctx.cancelled();
        let wait = async move {
            tokio::select! {
                answer = model(seconds) => Ok(answer),
                Ok(()) = stopped => Err("cancelled".to_owned()),
                () = gone => Err("gone".to_owned()),
            }
        };
        ctx.later(wait, |agent, _, answer| {
            log("second turn");
            agent.counts.1 += u32::from(answer.is_ok());
            answer
        })
    }

    /// Asks to move, and then waits for so long.
    async fn move_and_ask(&mut self, ctx: &Ctx<Self>, seconds: u32) -> Later<u32> {
        assert!(ctx.migrate(), "there is another node");
        ctx.later(model(seconds), |_, _, answer| answer)
    }

    async fn wait_ms(&mut self, ctx: &Ctx<Self>, ms: u32) -> Later<u32> {
        self.counts.0 += 1;
        ctx.later(pass(SECOND / 1000 * ms), |agent, _, ()| {
            agent.counts.1 += 1;
            agent.counts.1
        })
    }

    async fn move_away(&mut self, ctx: &Ctx<Self>) -> bool {
        ctx.migrate()
    }

    #[client(any)]
    async fn cancel(&mut self) -> bool {
        self.stop.take().is_some_and(|stop| stop.send(()).is_ok())
    }

    #[client(any)]
    async fn counts(&self) -> (u32, u32) {
        *self.counts
    }

    /// Calls along a path, which may lead through this grain again. Returns the context that the last grain sees.
    async fn hop(&mut self, ctx: &Ctx<Self>, mut path: Vec<u64>) -> Later<CallResult<Vec<(String, String)>>> {
        let Some(next) = path.pop() else { return Later::ready(Ok(ctx.context().to_vec())) };
        let next = ctx.get::<Agent>(next);
        ctx.later(async move { next.hop(path).await }, |_, _, seen| seen)
    }

    /// Keeps a reference that its wait has detached.
    async fn keep(&mut self, ctx: &Ctx<Self>, other: u64) -> Later<()> {
        let other = ctx.get::<Agent>(other);
        let wait = async move { AgentRef::from((*other).clone().detached()) };
        ctx.later(wait, |agent, _, kept| agent.kept = Some(kept))
    }

    async fn context_at_kept(&mut self) -> CallResult<Vec<(String, String)>> {
        self.kept.as_ref().expect("it keeps one").hop(Vec::new()).await
    }

    /// Counts at another grain in both turns and in the wait.
    async fn count_thrice(&mut self, ctx: &Ctx<Self>, other: u64) -> Later<u32> {
        let counter = ctx.get::<Agent>(other);
        counter.count_once().await.expect("answered");
        ctx.later_async(async move { counter.count_once().await.expect("answered") }, move |_, ctx, _| {
            Box::pin(async move { ctx.get::<Agent>(other).count_once().await.expect("answered") })
        })
    }

    #[once]
    async fn count_once(&mut self) -> u32 {
        self.counts.0 += 1;
        self.counts.0
    }

    async fn bug(&mut self, ctx: &Ctx<Self>, in_wait: bool) -> Later<()> {
        ctx.later(async move { assert!(!in_wait, "in the wait") }, |_, _, ()| panic!("in the second turn"))
    }

    #[transaction]
    async fn ask_in_transaction(&mut self, ctx: &Ctx<Self>, other: u64) -> CallResult<u32> {
        ctx.get::<Agent>(other).ask(1).await
    }

    async fn ask_in_turn(&mut self, seconds: u32) -> u32 {
        self.counts.0 += 1;
        model(seconds).await
    }

    async fn read_slowly(&self, seconds: u32) -> u32 {
        holding(model(seconds)).await
    }

    /// Asks the first grain of the path, which asks the next. Each stops when its caller has gone.
    async fn pass_on(&mut self, ctx: &Ctx<Self>, mut path: Vec<u64>) {
        let work = async {
            match path.pop() {
                Some(next) => drop(ctx.get::<Agent>(next).pass_on(path).await),
                None => drop(model(8).await),
            }
        };
        tokio::select! {
            () = work => {}
            () = ctx.cancelled() => log("cancelled"),
        }
    }

    async fn spawn(&mut self, ctx: &Ctx<Self>, seconds: u32) {
        ctx.spawn(model(seconds), |agent, _, _| agent.counts.1 += 1);
    }

    async fn steps(&mut self, ctx: &Ctx<Self>) {
        self.step(ctx);
    }

    async fn tick(&mut self, ctx: &Ctx<Self>) {
        ctx.timer(SECOND, Some(SECOND), |agent, _| Box::pin(async { *agent.ticks.get_mut() += 1 }));
    }

    async fn ticks(&self) -> u32 {
        self.ticks.load(Ordering::Relaxed)
    }

    async fn save_early(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.counts.0 += 1;
        self.counts.save(ctx).await
    }

    async fn hang(&mut self) {
        self.counts.0 += 1;
        log("hangs");
        holding(pending()).await
    }

    #[once]
    async fn hang_once(&mut self) {
        self.hang().await;
    }

    #[transaction]
    async fn hang_in_transaction(&mut self) {
        self.hang().await;
    }

    async fn hang_in_timer(&mut self, ctx: &Ctx<Self>) {
        ctx.timer(SECOND, None, |agent, _| Box::pin(agent.hang()));
    }

    async fn hang_in_continuation(&mut self, ctx: &Ctx<Self>) {
        ctx.spawn_async(async {}, |agent, _, ()| Box::pin(agent.hang()));
    }

    async fn hang_in_message(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.send::<Agent>(ctx.int_key()).hang()
    }
}
