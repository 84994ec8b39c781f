//! Reminders that run again: those that end their process (T17), and those whose calls must not pay twice (T14).

use std::{sync::Arc, time::Duration};

use millet::{
    NodeBuilder,
    prelude::*,
    reminders::Schedule,
    testing::{Cluster, eventually, pass},
};
use millet_system_grains::reminders::{Calls, Counted, Found, Search, Wanted};
use parking_lot::Mutex;

const SECOND: Duration = Duration::from_secs(1);
/// The sound reminders: most are of the grain with the bad one, and so lie on its page and those below.
const SOUND: u64 = 48;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Fault {
    Turn,
    /// The turn first sets its reminder again.
    TurnAfterSet,
    Activation,
}

/// What the nodes of a test share.
#[derive(Default)]
struct Shared {
    fault: Option<Fault>,
    /// The node that the test must crash.
    dying: Option<usize>,
    /// The reminders that have run to their end.
    done: std::collections::BTreeSet<String>,
}

struct Host {
    number: usize,
    shared: Arc<Mutex<Shared>>,
}

impl Host {
    async fn die_at(&self, fault: Fault) {
        if self.shared.lock().fault == Some(fault) {
            self.shared.lock().dying = Some(self.number);
            std::future::pending().await
        }
    }
}

struct Mine {
    host: Arc<Host>,
    coins: Persistent<u64>,
}

impl Grain for Mine {
    type Service = MineService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { host: c.resource(), coins: c.state("coins") }
    }
    async fn activate(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        if ctx.int_key() == 0 {
            self.host.die_at(Fault::Activation).await;
        }
        Ok(())
    }
    millet::states!(coins);
}

#[millet::grain(name = "test.Mine", key = int)]
impl Mine {
    async fn set(&self, ctx: &Ctx<Self>, name: String) -> Result<(), PlatformError> {
        ctx.deactivate_when_idle();
        ctx.remind::<mine::Dig>(&name, mine::DigArgs {}, Schedule::after(8 * SECOND)).await
    }

    async fn dig(&self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let name = ctx.reminded().expect("a reminder calls").name;
        if name == "bad" {
            self.host.die_at(Fault::Turn).await;
            if self.host.shared.lock().fault.is_some() {
                self.set(ctx, name.clone()).await?;
                self.host.die_at(Fault::TurnAfterSet).await;
            }
        }
        // So sound ones are under way when the node dies.
        pass(SECOND / 2).await;
        self.host.shared.lock().done.insert(name);
        Ok(())
    }

    async fn plan_wages(&mut self, ctx: &Ctx<Self>, every: Duration) -> Result<(), PlatformError> {
        *self.coins += 1;
        let schedule = Schedule::after(SECOND).every(every).repeat_on_error();
        ctx.reminder("wages").set_in_commit::<mine::PayWages>(ctx, mine::PayWagesArgs {}, schedule)
    }

    /// The first try of each time fails, and the second pays in another order.
    async fn pay_wages(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        let is_first = self.host.shared.lock().done.insert(ctx.effect_key(0).to_string());
        for key in if is_first { [2, 3] } else { [3, 2] } {
            ctx.get::<MineService>(key).credit(100).await.map_err(|e| e.to_string())?;
        }
        if is_first { Err("not yet".into()) } else { Ok(()) }
    }

    #[once]
    async fn credit(&mut self, _ctx: &Ctx<Self>, coins: u64) {
        *self.coins += coins;
    }

    async fn coins(&self, _ctx: &Ctx<Self>) -> u64 {
        *self.coins
    }
}

/// A cluster that starts a new host for each that dies.
struct Field {
    cluster: Cluster,
    shared: Arc<Mutex<Shared>>,
    /// The first nodes, which keep the reminders and host no mine. Without any, the hosts keep them.
    keepers: usize,
    started: usize,
}

impl Field {
    async fn start(keepers: usize, hosts: usize) -> Self {
        let mut cluster = Cluster::start(0, |node| node).await.expect("starts");
        for _ in 0..keepers {
            cluster.add_with(NodeBuilder::reminders).await.expect("starts");
        }
        let mut field = Self { cluster, shared: Arc::default(), keepers, started: keepers };
        for _ in 0..hosts {
            field.add_host().await;
        }
        pass(3 * SECOND).await;
        field
    }

    async fn add_host(&mut self) {
        let (host, keeps) = (Host { number: self.started, shared: self.shared.clone() }, self.keepers == 0);
        let describe = |node: NodeBuilder| if keeps { node.reminders() } else { node };
        self.cluster.add_with(|node| describe(node).resource(host).grain::<Mine>()).await.expect("starts");
        self.started += 1;
    }

    /// Runs until a reminder is parked and the sound ones are done, and somewhat longer. Returns the deaths.
    async fn run(&mut self) -> usize {
        let (mut deaths, mut calm_ticks) = (0, 0);
        for _ in 0..4_000 {
            pass(SECOND / 10).await;
            let dying = self.shared.lock().dying.take();
            if let Some(node) = dying {
                self.cluster.crash(node);
                self.add_host().await;
                deaths += 1;
            }
            calm_ticks +=
                u32::from(self.parked_count() > 0 && self.shared.lock().done.len() == SOUND as usize);
            if calm_ticks > 120 || deaths > 6 {
                break;
            }
        }
        deaths
    }

    fn parked_count(&self) -> u64 {
        let running = (0..self.started).filter(|node| self.cluster.is_running(*node));
        let calls = running.filter_map(|node| self.cluster.node(node).runtime().resource::<Calls>());
        calls.map(|calls| calls.count(Counted::Parked)).sum()
    }
}

/// All reminders, as an operator finds them.
pub async fn search(node: &Node) -> (Search, Vec<Found>) {
    let mut search = Search::new(node.runtime().detached(), Wanted::default(), "").expect("no token");
    let found = search.step().await.expect("the pages answer");
    (search, found)
}

async fn only_the_bad_reminder_is_parked(fault: Fault, keepers: usize, hosts: usize) {
    let mut field = Field::start(keepers, hosts).await;
    field.cluster.get::<MineService>(0).set("bad".into()).await.expect("set");
    for number in 0..SOUND {
        let key = number.saturating_sub(36) + u64::from(fault == Fault::Activation);
        field.cluster.get::<MineService>(key).set(number.to_string()).await.expect("set");
    }
    field.shared.lock().fault = Some(fault);
    let deaths = field.run().await;
    println!("{fault:?}, {keepers} keepers, {hosts} hosts: {deaths} deaths");
    assert!(deaths <= 6);
    assert_eq!((field.parked_count(), field.shared.lock().done.len()), (1, SOUND as usize));

    let (search, found) = search(field.cluster.node(field.started - 1)).await;
    let parked = Vec::from_iter(found.iter().filter(|found| found.is_parked));
    assert_eq!(Vec::from_iter(parked.iter().map(|found| &found.info.name)), ["bad"]);
    field.shared.lock().fault = None;
    assert_eq!(search.retry(parked[0], false).await, Ok(true));
    eventually(async || field.shared.lock().done.contains("bad").then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn t17_a_reminder_that_ends_the_node_of_its_page_is_parked() {
    for (fault, hosts) in
        [(Fault::Turn, 1), (Fault::Turn, 3), (Fault::TurnAfterSet, 2), (Fault::Activation, 2)]
    {
        only_the_bad_reminder_is_parked(fault, 0, hosts).await;
    }
}

#[tokio::test(start_paused = true)]
async fn t17_a_reminder_that_ends_another_node_is_parked() {
    for fault in [Fault::Turn, Fault::TurnAfterSet, Fault::Activation] {
        only_the_bad_reminder_is_parked(fault, 2, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn t17_a_reminder_is_parked_although_its_page_ends_before_each_death_is_seen() {
    let (mut field, mut deaths) = (Field::start(1, 1).await, 0);
    field.cluster.get::<MineService>(0).set("bad".into()).await.expect("set");
    field.shared.lock().fault = Some(Fault::Turn);
    for _ in 0..4_000 {
        pass(SECOND / 10).await;
        if field.parked_count() > 0 {
            break;
        }
        let Some(node) = field.shared.lock().dying.take() else { continue };
        deaths += 1;
        assert!(deaths <= 6);
        field.cluster.crash(node);
        field.add_host().await;
        pass(SECOND).await;
        for page in millet_system_grains::reminders::roots() {
            field.cluster.node(0).runtime().deactivate(&page, SECOND).await;
        }
    }
    assert_eq!(field.parked_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn t14_a_reminder_that_calls_in_another_order_pays_once_for_each_time() {
    let Field { cluster, .. } = Field::start(0, 1).await;
    cluster.get::<MineService>(1).plan_wages(10 * SECOND).await.expect("set");
    pass(15 * SECOND).await;
    assert_eq!(cluster.get::<MineService>(2).coins().await, Ok(200));
}

#[tokio::test(start_paused = true)]
async fn a_turn_that_passes_on_a_refused_schedule_stores_nothing() {
    for (keepers, every) in [(0, Duration::ZERO), (1, SECOND)] {
        let Field { cluster, .. } = Field::start(keepers, 1).await;
        let mine = cluster.get::<MineService>(1);
        mine.plan_wages(every).await.expect_err("the period is too short, or the node keeps no reminders");
        assert_eq!(eventually(async || mine.coins().await.ok()).await, 0);
    }
}
