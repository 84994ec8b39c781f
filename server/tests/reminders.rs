//! Reminders on nodes of this process, in time that the tests move. `benches/src/reminders.rs` kills real processes.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures::{StreamExt as _, stream};
use millet::{
    prelude::*,
    reminders::{Missed, Reminded, Schedule},
    testing::{Cluster, eventually, pass},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

const SECOND: Duration = Duration::from_secs(1);
/// The pages that are always active.
const ROOTS: u64 = 16;

/// One call of a reminder.
#[derive(Clone, Debug)]
struct Rung {
    bell: Key,
    reminded: Reminded,
    effect: String,
    /// `Err`: it was early.
    late: Result<Duration, ()>,
}

/// Outlives the nodes: the calls of reminders; and what bells were told, with whether they took it for a reminder.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<Rung>>>, Arc<Mutex<Vec<(String, bool)>>>);

impl Log {
    fn counts(&self, name: &str) -> Vec<u64> {
        let log = self.0.lock();
        let mut counts: Vec<_> =
            log.iter().filter(|r| r.reminded.name == name).map(|r| r.reminded.count).collect();
        counts.dedup();
        counts
    }
}

#[derive(Serialize, Deserialize)]
enum When {
    After(u64),
    Every(u64, Missed),
    Cron(String, String),
}

impl From<When> for Schedule {
    fn from(when: When) -> Self {
        match when {
            When::After(ms) => Self::after(Duration::from_millis(ms)),
            When::Every(s, missed) => {
                Self::after(Duration::from_secs(s)).every(Duration::from_secs(s)).missed(missed)
            }
            When::Cron(text, zone) => Self::cron(text, zone),
        }
    }
}

struct Bell(Arc<Log>);

impl Grain for Bell {
    type Service = BellService;
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self(c.resource())
    }
}

#[millet::grain(name = "test.Bell", key = int)]
impl Bell {
    async fn set(&self, ctx: &Ctx<Self>, name: String, when: When) -> Result<(), String> {
        ctx.remind::<bell::Ring>(&name, bell::RingArgs {}, when.into()).await.map_err(|e| e.to_string())
    }

    async fn change(&self, ctx: &Ctx<Self>, name: String, when: When) -> bool {
        ctx.reminder(name).change(when.into()).await.expect("answered")
    }

    async fn cancel(&self, ctx: &Ctx<Self>, name: String) {
        ctx.reminder(name).cancel().await.expect("answered");
    }

    async fn list(&self, ctx: &Ctx<Self>) -> Vec<String> {
        let all = ctx.reminders().await.expect("answered");
        for info in &all {
            assert_eq!(ctx.reminder(&info.name).get().await.expect("answered").as_ref(), Some(info));
        }
        all.iter().map(|info| format!("{} {} {:?}", info.name, info.method, info.every)).collect()
    }

    async fn ring(&self, ctx: &Ctx<Self>) {
        let reminded = ctx.reminded().expect("a reminder calls this");
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(ctx.detached().clock().wall_ms());
        let late = now.duration_since(reminded.due).map_err(drop);
        self.0.0.lock().push(Rung {
            bell: ctx.key().clone(),
            reminded,
            effect: ctx.effect_key(0).to_string(),
            late,
        });
    }

    /// Sets a reminder for one of the two methods below.
    async fn set_odd(&self, ctx: &Ctx<Self>, name: String, text: String) -> Result<(), String> {
        let soon = Schedule::after(SECOND);
        let set = match name.as_str() {
            "slow" => ctx.remind::<bell::RingSlowly>(&name, bell::RingSlowlyArgs {}, soon).await,
            _ => ctx.remind::<bell::RingAndTell>(&name, bell::RingAndTellArgs { text }, soon).await,
        };
        set.map_err(|e| e.to_string())
    }

    /// Its first call takes too long.
    async fn ring_slowly(&self, ctx: &Ctx<Self>) {
        self.ring(ctx).await;
        if self.0.0.lock().len() == 1 {
            pass(61 * SECOND).await;
        }
    }

    async fn ring_and_tell(&self, ctx: &Ctx<Self>, text: String) {
        ctx.get::<BellService>(ctx.key().clone()).tell::<bell::Hear>(bell::HearArgs { text }).expect("sent");
        self.ring(ctx).await;
    }

    async fn hear(&self, ctx: &Ctx<Self>, text: String) {
        self.0.1.lock().push((text, ctx.reminded().is_some()));
    }
}

struct Tower {
    cluster: Cluster,
    nodes: Vec<usize>,
    log: Log,
}

impl Tower {
    async fn start(nodes: usize) -> Self {
        let log = Log::default();
        let shared = log.clone();
        let cluster =
            Cluster::start(nodes, move |node| node.reminders().resource(shared.clone()).grain::<Bell>());
        Self { cluster: cluster.await.expect("starts"), nodes: (0..nodes).collect(), log }
    }

    fn bell(&self, key: u64) -> BellRef {
        self.cluster.get::<BellService>(key)
    }

    /// One reminder for each of so many bells.
    async fn set_many(&self, bells: u64, after_ms: impl Fn(u64) -> u64) {
        let set = async |n| self.bell(n).set("one".into(), When::After(after_ms(n))).await.expect("set");
        stream::iter(0..bells).for_each_concurrent(64, set).await;
    }

    /// Kills all nodes, and starts as many after `down`.
    async fn restart(&mut self, down: Duration) {
        self.nodes.iter().for_each(|node| self.cluster.crash(*node));
        pass(down).await;
        for node in &mut self.nodes {
            *node = self.cluster.add().await.expect("starts");
        }
    }

    /// Pages that are active, and that were activated, on the nodes that run.
    fn pages(&self) -> (u64, u64) {
        let figures = self.nodes.iter().flat_map(|node| self.cluster.node(*node).runtime().figures());
        let pages = figures.filter(|figures| figures.ty.as_str() == "millet.Reminders");
        pages.fold((0, 0), |sum, pages| (sum.0 + pages.activations, sum.1 + pages.activated))
    }

    /// How late each bell's first call was; none was early.
    fn first_calls(&self) -> Vec<Duration> {
        let (log, mut seen) = (self.log.0.lock(), BTreeSet::new());
        let late = log.iter().map(|rung| (seen.insert(rung.bell.clone()), rung.late.expect("not early")));
        late.filter_map(|(is_first, late)| is_first.then_some(late)).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn none_is_lost_or_early_when_all_nodes_die_twice() {
    const BELLS: u64 = 2_000;
    let mut tower = Tower::start(3).await;
    tower.set_many(BELLS, |n| 2_000 + n * 7_919 % 30_000).await;
    for _ in 0..2 {
        pass(10 * SECOND).await;
        tower.restart(Duration::ZERO).await;
    }
    pass(15 * SECOND).await;
    let late = tower.first_calls();
    assert_eq!(late.len() as u64, BELLS);
    // G3 allows a session's 4 s and one more for a failover.
    assert!(late.iter().all(|late| *late <= 6 * SECOND), "{:?}", late.iter().max());
    assert!(late.iter().any(|late| *late > 2 * SECOND), "some were due while no node held them");
}

/// The parents of its pages live on, and must wake them again.
#[tokio::test(start_paused = true)]
async fn none_is_lost_when_one_node_dies_or_leaves() {
    const BELLS: u64 = 2_000;
    let mut tower = Tower::start(4).await;
    tower.set_many(BELLS, |n| 2_000 + n * 7_919 % 20_000).await;
    pass(5 * SECOND).await;
    tower.cluster.crash(3);
    pass(10 * SECOND).await;
    tower.cluster.leave(2).await;
    pass(12 * SECOND).await;
    let late = tower.first_calls();
    assert_eq!(late.len() as u64, BELLS);
    assert!(late.iter().all(|late| *late <= 6 * SECOND), "{:?}", late.iter().max());
}

#[tokio::test(start_paused = true)]
async fn idle_reminders_leave_memory_and_a_restart_reads_only_what_is_due_soon() {
    const BELLS: u64 = 9_000;
    const YEAR_MS: u64 = 365 * 86_400_000;
    let mut tower = Tower::start(1).await;
    tower.set_many(BELLS, |n| YEAR_MS + n * 7_919_000_003 % YEAR_MS).await;
    let saves = tower.cluster.node(0).runtime().stats().saves;
    assert!(
        tower.pages().0 > 500 && saves < BELLS * 5 / 4,
        "three levels: {:?}; {saves} saves",
        tower.pages()
    );
    // Later than a parent keeps in memory only. It lies below pages that were told that nothing is due for months.
    tower.bell(BELLS).set("soon".into(), When::After(700_000)).await.expect("set");
    pass(200 * SECOND).await;
    assert_eq!(tower.pages().0, ROOTS);
    tower.restart(Duration::ZERO).await;
    pass(20 * SECOND).await;
    assert_eq!(tower.pages(), (ROOTS, ROOTS));
    pass(490 * SECOND).await;
    let late = tower.first_calls();
    assert!(late.len() == 1 && late[0] < SECOND / 10, "{late:?}");
    assert!(tower.pages().1 <= ROOTS + 6, "one path was read: {:?}", tower.pages());
}

#[tokio::test(start_paused = true)]
async fn times_that_were_missed_get_no_call_one_or_all() {
    let mut tower = Tower::start(1).await;
    for (name, missed) in [("skip", Missed::Skip), ("once", Missed::Once), ("all", Missed::All)] {
        tower.bell(1).set(name.into(), When::Every(100, missed)).await.expect("set");
    }
    pass(110 * SECOND).await;
    tower.restart(360 * SECOND).await;
    pass(35 * SECOND).await;
    assert_eq!(
        ["skip", "once", "all"].map(|name| tower.log.counts(name)),
        [&[1, 5][..], &[1, 4, 5], &[1, 2, 3, 4, 5]]
    );
    let log = tower.log.0.lock();
    let due: Vec<_> =
        log.iter().filter(|rung| rung.reminded.name == "all").map(|rung| rung.reminded.due).collect();
    assert_eq!(due[0] + 400 * SECOND, *due.last().expect("five"), "no drift");
}

#[tokio::test(start_paused = true)]
async fn reminders_are_listed_changed_and_cancelled_by_name() {
    let tower = Tower::start(2).await;
    let bell = tower.bell(1);
    // More than the pages on the grain's own path hold.
    for n in 0..250 {
        bell.set(format!("n{n:03}"), When::After(60_000)).await.expect("set");
    }
    tower.bell(2).set("of another".into(), When::After(60_000)).await.expect("set");
    assert_eq!(bell.list().await.expect("listed").len(), 250);
    for n in 1..249 {
        bell.cancel(format!("n{n:03}")).await.expect("cancelled");
    }
    assert_eq!(bell.change("n249".into(), When::Every(2, Missed::Once)).await, Ok(true));
    assert_eq!(bell.change("n001".into(), When::After(0)).await, Ok(false));
    assert_eq!(bell.list().await.expect("listed"), ["n000 ring None", "n249 ring Some(2s)"]);
    pass(7 * SECOND).await;
    assert_eq!(tower.log.counts("n249"), [1, 2, 3]);
    assert_eq!(bell.change("n249".into(), When::After(0)).await, Ok(true));
    pass(60 * SECOND).await;
    assert_eq!(bell.list().await, Ok(vec![]));
    let log = tower.log.0.lock();
    let own = log.iter().map(|rung| &rung.reminded).filter(|reminded| reminded.name == "n249");
    assert!(own.map(|r| (r.series, r.count)).is_sorted_by(|a, b| a < b) && log.len() == 6, "{log:?}");
}

#[tokio::test(start_paused = true)]
async fn a_cron_text_fires_at_its_times_and_a_wrong_one_says_what_to_write() {
    let tower = Tower::start(1).await;
    let set = async |text: &str, zone: &str| {
        tower.bell(1).set("cron".into(), When::Cron(text.into(), zone.into())).await
    };
    for (text, zone, says) in [
        ("daily", "UTC", "as in \"0 6 * * MON\""),
        ("61 * * * *", "UTC", "is no cron text"),
        ("0 0 0 * * * 2030", "UTC", "is no cron text"),
        ("0 6 * * *", "Berlin", "as in \"Europe/Berlin\""),
        ("0 0 30 2 *", "UTC", "names no time in the next 40 years"),
        (&"1,".repeat(200), "UTC", "256 bytes"),
    ] {
        let error = set(text, zone).await.expect_err(text).to_string();
        assert!(error.contains(says), "{error}");
    }
    set("*/10 * * * * *", "Asia/Kathmandu").await.expect("set");
    pass(30 * SECOND + SECOND / 10).await;
    assert!(tower.log.counts("cron").starts_with(&[1, 2, 3]));
    for rung in tower.log.0.lock().iter() {
        let due = rung.reminded.due.duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
        assert!(due.as_millis() % 10_000 == 0 && rung.late.is_ok(), "{rung:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_turn_that_is_reminded_is_told_so() {
    let tower = Tower::start(1).await;
    for (name, text, says) in
        [("n".repeat(129), 1, "name of 129 bytes"), ("n".into(), 1_024, "arguments of 1")]
    {
        let error = tower.bell(1).set_odd(name, "t".repeat(text)).await.expect_err(says).to_string();
        assert!(error.contains(says), "{error}");
    }
    tower.bell(1).set_odd("a name with  blanks".into(), "news".into()).await.expect("set");
    assert_eq!(eventually(async || tower.log.1.lock().pop()).await, ("news".into(), false));
    assert_eq!(tower.log.counts("a name with  blanks"), [1]);
}

#[tokio::test(start_paused = true)]
async fn r14_a_call_that_fails_is_repeated_with_the_same_numbers_and_effect_key() {
    let tower = Tower::start(1).await;
    tower.bell(1).set_odd("slow".into(), String::new()).await.expect("set");
    pass(70 * SECOND).await;
    let [first, second] = &tower.log.0.lock()[..] else { panic!("not two calls") };
    assert_eq!((&first.reminded, &first.effect), (&second.reminded, &second.effect));
}

#[tokio::test(start_paused = true)]
async fn a_crash_repeats_the_last_calls_at_once_and_none_that_was_cancelled() {
    const BELLS: u64 = 700;
    let mut tower = Tower::start(1).await;
    // Also on pages below the roots.
    tower.set_many(BELLS, |_| 3_000).await;
    pass(3 * SECOND + SECOND * 7 / 10).await;
    assert_eq!(tower.log.0.lock().drain(..).count() as u64, BELLS);
    // It has left its page's memory, but not the store.
    tower.bell(0).cancel("one".into()).await.expect("cancelled");
    tower.restart(Duration::ZERO).await;
    pass(7 * SECOND).await;
    let repeated: Vec<_> = tower.log.0.lock().drain(..).map(|rung| rung.bell).collect();
    assert!(repeated.len() > 600 && !repeated.contains(&Key::Int(0)), "{}", repeated.len());
    for n in 0..BELLS {
        assert_eq!(tower.bell(n).list().await, Ok(vec![]));
    }
    assert_eq!(tower.log.0.lock().len(), 0, "none has waited for its page's next use");
}
