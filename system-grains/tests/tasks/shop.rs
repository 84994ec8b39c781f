//! The grains of these tests: an order whose task moves money, and the outside system that it asks.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millet::{all::*, stream::Page, tasks::*, testing::*};
use parking_lot::Mutex;

pub const SECOND: Duration = Duration::from_secs(1);
pub const DAY: Duration = Duration::from_secs(86_400);
pub const APPROVAL: Signal<bool> = Signal::new("approval");
pub const LINE: Signal<String> = Signal::new("line");
/// The accounts of buyer and seller, and the one that holds the price in between.
pub const BUYER: u64 = 1;
pub const ESCROW: u64 = 2;
pub const SELLER: u64 = 3;
/// The grain fails to take this result until it has heard `relent`.
const UNWELCOME: u64 = 13;

#[derive(Grain)]
pub struct Account {
    #[state("coins")]
    coins: Persistent<u64>,
}

#[millet::grain(name = "test.Account", key = int)]
impl Account {
    #[transaction]
    async fn credit(&mut self, coins: u64) {
        *self.coins += coins;
    }

    #[transaction]
    async fn pay(&mut self, ctx: &Ctx<Self>, to: u64, coins: u64) -> CallResult<()> {
        *self.coins = self.coins.checked_sub(coins).ok_or("too few coins")?;
        ctx.get::<Account>(to).credit(coins).await.map_err(|error| PlatformError::from(error).into())
    }

    async fn require(&self, coins: u64) -> Result<(), String> {
        if *self.coins >= coins { Ok(()) } else { Err("too few coins".into()) }
    }

    async fn coins(&self) -> u64 {
        *self.coins
    }
}

/// What the steps have done outside the cluster, and how the next ones behave.
#[derive(Clone, Default)]
pub struct Outside(Arc<Mutex<Script>>);

#[derive(Default)]
struct Script {
    /// Each attempt, by its step's name, with its effect key.
    attempts: Vec<(String, String)>,
    failures: BTreeMap<String, (u32, StepError)>,
    times: BTreeMap<String, Duration>,
}

impl Outside {
    pub fn fail(&self, step: &str, times: u32, error: StepError) {
        self.0.lock().failures.insert(step.into(), (times, error));
    }

    pub fn slow(&self, step: &str, time: Duration) {
        self.0.lock().times.insert(step.into(), time);
    }

    pub fn attempts(&self) -> Vec<String> {
        self.0.lock().attempts.iter().map(|(step, _)| step.clone()).collect()
    }

    pub fn keys(&self, step: &str) -> Vec<String> {
        self.0.lock().attempts.iter().filter(|(name, _)| name == step).map(|(_, key)| key.clone()).collect()
    }

    pub async fn has_begun(&self, step: &str, times: usize) {
        eventually(async || (self.keys(step).len() >= times).then_some(())).await;
    }

    /// The end of each step.
    pub async fn ask(step: &Step, name: &str) -> Result<(), StepError> {
        let outside = step.resource::<Self>()?;
        outside.0.lock().attempts.push((name.into(), step.effect_key().to_string()));
        let time = outside.0.lock().times.get(name).copied();
        pass(time.unwrap_or_default()).await;
        match outside.0.lock().failures.get_mut(name) {
            Some((left @ 1.., error)) => {
                *left -= 1;
                Err(error.clone())
            }
            _ => Ok(()),
        }
    }
}

pub async fn transfer(step: Step, name: &str, (from, to): (u64, u64), coins: u64) -> Result<(), StepError> {
    step.get::<Account>(from).pay(to, coins).await?;
    Outside::ask(&step, name).await
}

/// Moves one coin into escrow, with a compensation.
async fn hold(task: &mut Task, name: &'static str) -> TaskResult<()> {
    let hold = task.step(name, |step| transfer(step, name, (BUYER, ESCROW), 1));
    hold.undo(|step, ()| transfer(step, "refund", (ESCROW, BUYER), 1)).await
}

#[derive(Grain)]
#[grain(options = GrainOptions::default().idle_after(10 * SECOND).history(DAY))]
pub struct Order {
    #[tasks]
    tasks: Tasks,
    /// Each outcome and each timed call.
    #[state("heard")]
    heard: Persistent<Vec<String>>,
}

#[millet::grain(name = "test.Order", key = int)]
impl Order {
    #[task(then = ended)]
    async fn buy(task: &mut Task, coins: u64) -> TaskResult<u64> {
        task.step("hold", |step| transfer(step, "hold", (BUYER, ESCROW), coins))
            .tries(3)
            .undo(move |step, ()| transfer(step, "refund", (ESCROW, BUYER), coins))
            .await?;
        let number = task
            .step("ship", async |step| {
                step.progress(&"packed".to_owned()).await?;
                Outside::ask(&step, "ship").await.map(|()| coins + 1000)
            })
            .tries(3)
            .await?;
        task.sleep("travel", DAY).await;
        match task.wait_for(APPROVAL, DAY).await {
            Some(true) => {}
            Some(false) => return Err("rejected".into()),
            None => return Err("too late".into()),
        }
        task.step("settle", |step| transfer(step, "settle", (ESCROW, SELLER), coins)).no_return().await?;
        Ok(number)
    }

    /// Does what `how` says.
    #[task(then = ended)]
    async fn odd(task: &mut Task, how: String) -> TaskResult<u64> {
        match &*how {
            "twice" => {
                hold(task, "hold").await?;
                let _ignored = task.step("hold", async |step| Outside::ask(&step, "second").await).await;
            }
            "dropped" => {
                tokio::time::timeout(SECOND, hold(task, "hold")).await.map_err(|_| "too slow")??;
            }
            "fails late" | "fails after a rest" => {
                hold(task, "hold").await?;
                task.step("ship", async |step| Outside::ask(&step, "ship").await).no_return().await?;
                hold(task, "tip").await?;
                if how == "fails after a rest" {
                    task.sleep("rest", DAY).await;
                }
                task.step("thank", async |_| Err::<(), _>("no address".into())).await?;
            }
            "reads first" => {
                let pay = task.step("hold", async |step| {
                    step.get::<Account>(BUYER).require(100).await?;
                    transfer(step, "hold", (BUYER, ESCROW), 100).await
                });
                pay.undo(|step, ()| transfer(step, "refund", (ESCROW, BUYER), 100)).await?;
            }
            "overdraws" => {
                let pay = task.step("hold", async |step| {
                    Outside::ask(&step, "hold").await?;
                    Ok(step.get::<Account>(BUYER).pay(ESCROW, 101).await?)
                });
                pay.undo(|step, ()| transfer(step, "refund", (ESCROW, BUYER), 101)).await?;
            }
            "hangs between" => {
                hold(task, "hold").await?;
                std::future::pending::<()>().await;
            }
            "unwelcome" => return Ok(UNWELCOME),
            "dawdles" => {
                pass(5 * SECOND).await;
                task.step("pay", |step| transfer(step, "pay", (BUYER, SELLER), 1)).await?;
            }
            "endless" => {
                for n in 0..i32::MAX {
                    let _ignored = task.step(("n", n), async |_| Ok(())).await;
                }
            }
            "odd keys" => drop(task.step("value", async |_| Ok(BTreeMap::from([((1, 2), 3)]))).await?),
            "large" => drop(task.step("value", async |_| Ok("x".repeat(300_000))).await?),
            "panic" => task.step("boom", async |_| panic!("boom")).tries(2).await?,
            "hang" => task.step("hang", |_| std::future::pending()).tries(1).within(SECOND).await?,
            "once" => task.step("ask", async |step| Outside::ask(&step, &how).await).tries(1).await?,
            "lines" => {
                let mut bytes = 0;
                for n in 0..3 {
                    bytes = bytes * 10 + task.wait_for_next(LINE, n, DAY).await.ok_or("silence")?.len();
                }
                return Ok(bytes as u64);
            }
            _ => task.sleep("rest", DAY).await,
        }
        Ok(0)
    }

    #[task(timed)]
    async fn ring(&mut self, ctx: &Ctx<Self>, text: String) {
        self.heard.push(format!("{text} in {}", ctx.int_key()));
    }

    async fn place(&mut self, ctx: &Ctx<Self>, coins: u64) -> Result<TaskId, PlatformError> {
        self.tasks.start(ctx, "order", Self::buy(coins))
    }

    async fn place_again(&mut self, ctx: &Ctx<Self>, coins: u64) -> Result<TaskId, PlatformError> {
        self.tasks.replace(ctx, "order", Self::buy(coins))
    }

    /// Starts or cancels, and takes a fee that the buyer may not have.
    #[transaction]
    async fn for_a_fee(&mut self, ctx: &Ctx<Self>, starts: bool, fee: u64) -> CallResult<()> {
        match starts {
            true => drop(self.tasks.start(ctx, "order", Self::buy(10))?),
            false => drop(self.tasks.cancel(ctx, "order")?),
        }
        ctx.get::<Account>(BUYER).pay(SELLER, fee).await
    }

    async fn start_odd(
        &mut self,
        ctx: &Ctx<Self>,
        name: String,
        how: String,
    ) -> Result<TaskId, PlatformError> {
        self.heard.push(format!("start {name}"));
        self.tasks.start(ctx, &name, Self::odd(how))
    }

    async fn set_alarms(
        &mut self,
        ctx: &Ctx<Self>,
        count: u32,
        after: Duration,
    ) -> Result<(), PlatformError> {
        let mut start =
            |n| self.tasks.start(ctx, &format!("alarm {n}"), Self::ring(format!("ring {n}")).after(after));
        (0..count).try_for_each(|n| start(n).map(drop))
    }

    async fn put_off(&mut self, ctx: &Ctx<Self>, name: String, by: Duration) -> Result<bool, PlatformError> {
        self.tasks.put_off(ctx, &name, ctx.now() + by)
    }

    async fn cancel(&mut self, ctx: &Ctx<Self>, name: String) -> Result<bool, PlatformError> {
        let is_cancelled = self.tasks.cancel(ctx, &name)?;
        self.heard.extend(is_cancelled.then(|| format!("cancel {name}")));
        Ok(is_cancelled)
    }

    async fn approve(&mut self, ctx: &Ctx<Self>, id: TaskId, yes: bool) -> Result<(), PlatformError> {
        self.tasks.signal(ctx, id, APPROVAL, yes)
    }

    async fn say(&mut self, ctx: &Ctx<Self>, name: String, line: String) -> Result<(), PlatformError> {
        self.tasks.signal(ctx, &name, LINE, line)
    }

    async fn approve_in_words(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.tasks.signal(ctx, "order", Signal::new("approval"), "yes".to_owned())
    }

    async fn relent(&mut self) {
        self.heard.push("relent".into());
    }

    async fn expire_soon(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.expire_after(SECOND).await
    }

    async fn vanish(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.erase().await
    }

    #[stream]
    async fn follow(&self, seen: u64) -> Page<TaskStatus, order::FollowArgs> {
        self.tasks.follow("order", seen, |seen| order::FollowArgs { seen })
    }

    async fn heard(&self) -> Vec<String> {
        self.heard.clone()
    }

    async fn task_count(&self) -> usize {
        self.tasks.all().count()
    }
}

impl Order {
    async fn ended(&mut self, _: &Ctx<Self>, ended: Ended<u64>) -> Result<(), &'static str> {
        if ended.outcome == TaskOutcome::Done(UNWELCOME) && !self.heard.iter().any(|it| it == "relent") {
            return Err("not now");
        }
        self.heard.push(format!("{:?}", ended.outcome));
        Ok(())
    }
}

pub fn grains(outside: &Outside) -> impl Fn(NodeBuilder) -> NodeBuilder + Clone + use<> {
    let outside = outside.clone();
    move |node| node.resource(outside.clone()).grain::<Account>().grain::<Order>()
}

/// A cluster in which the buyer has 100 coins.
pub async fn start(nodes: usize) -> (Cluster, Outside) {
    let outside = Outside::default();
    let cluster = Cluster::start(nodes, grains(&outside)).await.expect("starts");
    cluster.get::<Account>(BUYER).credit(100).await.expect("stored");
    (cluster, outside)
}

/// Of buyer, escrow and seller.
pub async fn coins(cluster: &Cluster) -> [u64; 3] {
    let of = async |key| eventually(async || cluster.get::<Account>(key).coins().await.ok()).await;
    [of(BUYER).await, of(ESCROW).await, of(SELLER).await]
}

pub async fn heard(cluster: &Cluster) -> Vec<String> {
    eventually(async || cluster.get::<Order>(1).heard().await.ok()).await
}

/// The task that `place` starts in order 1.
pub fn task(cluster: &Cluster) -> watched::WatchedTask<'_, OrderService> {
    cluster.task::<Order>(1, "order")
}

#[track_caller]
pub fn assert_says(text: impl std::fmt::Debug, says: &str) {
    assert!(format!("{text:?}").contains(says), "{text:?} does not say {says:?}");
}
