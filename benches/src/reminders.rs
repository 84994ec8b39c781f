//! Reminders on three member processes: `reminders kill COUNT` kills all of them twice while reminders are due, and
//! `reminders idle COUNT` says what idle ones cost. Each prints one line of JSON.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::Write as _,
    path::Path,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet::{prelude::*, reminders::Schedule};
use serde_json::{Value, json};

use crate::{
    child::{self, Child, Nodes},
    drive, host, memory,
};

const SECOND: Duration = Duration::from_secs(1);
const YEAR: Duration = Duration::from_secs(365 * 86_400);
/// Reminders are due within so long a time, and the nodes are killed after a quarter and after half of it.
const SPREAD: Duration = Duration::from_secs(60);
/// Pages of reminders have left memory by then, and the node has given it back.
const SETTLE: Duration = Duration::from_secs(150);
/// For a call during a failover.
const PATIENCE: Duration = Duration::from_secs(120);

/// Notes its reminder's calls in a file, which outlives the process.
struct Bell(Arc<File>);

impl Grain for Bell {
    type Service = BellService;

    fn options() -> GrainOptions {
        // So that the bells' own memory is not counted.
        GrainOptions::sharded(16).idle_after(SECOND)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self(c.resource())
    }
}

#[millet::grain(name = "bench.Bell", key = int)]
impl Bell {
    /// Sets its reminder for this time since 1970.
    async fn set(&self, ctx: &Ctx<Self>, due_ms: u64) -> Result<(), String> {
        let schedule = Schedule::at(SystemTime::UNIX_EPOCH + Duration::from_millis(due_ms));
        ctx.remind::<bell::Ring>("ring", bell::RingArgs { due_ms }, schedule).await.map_err(|e| e.to_string())
    }

    /// Notes its key, and by how many milliseconds it is late.
    async fn ring(&self, ctx: &Ctx<Self>, due_ms: u64) {
        let line = format!("{} {}\n", ctx.key(), now_ms().cast_signed() - due_ms.cast_signed());
        (&*self.0).write_all(line.as_bytes()).expect("the file of calls takes a line");
    }

    /// Only answers.
    async fn ping(&self, _ctx: &Ctx<Self>) {}
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

/// One node. It is told `set COUNT FROM_MS SPREAD_MS`, `ping` or `memory`.
pub fn node(dir: &str, peer: &str, members: &str) -> Result<()> {
    let (told, members) = (child::end_with_parent(), host::list(members));
    let calls = File::options().append(true).create(true).open(Path::new(dir).with_extension("calls"))?;
    let is_founder = members[0] == peer && !Path::new(dir).exists();
    let config = host::settings(Path::new(dir), peer, &members);
    let builder = Node::builder().config(config).reminders().resource(calls).grain::<Bell>();
    drive::in_pool(async move {
        let node = builder.launch().await?;
        if is_founder {
            node.form_cluster().await?;
        }
        node.ready().await;
        child::say_ready("")?;
        while let Ok(line) = tokio::task::block_in_place(|| told.recv()) {
            let numbers = line.split(' ').skip(1).map(str::parse).collect::<Result<Vec<u64>, _>>()?;
            match (line.split(' ').next(), &numbers[..]) {
                (Some("set"), &[count, from_ms, spread_ms]) => {
                    let due_ms = |n: u64| from_ms + millet_core::hash::key_hash(0, &Key::Int(n)) % spread_ms;
                    each(
                        count,
                        |n| node.get::<BellService>(n),
                        move |n, bell| async move { bell.set(due_ms(n)).await.is_ok() },
                    )
                    .await?;
                }
                (Some("ping"), []) => {
                    each(
                        256,
                        |n| node.get::<BellService>(n),
                        |_, bell| async move { bell.ping().await.is_ok() },
                    )
                    .await?;
                }
                (Some("memory"), []) => {}
                _ => bail!("a node of reminders cannot {line:?}"),
            }
            child::say_ready(&memory::resident_bytes()?.to_string())?;
        }
        Ok(())
    })
}

/// Calls so many bells, each until it has answered.
async fn each<F: Future<Output = bool> + Send>(
    count: u64,
    bell: impl Fn(u64) -> BellRef + Sync,
    call: impl Fn(u64, BellRef) -> F + Sync,
) -> Result<()> {
    let (bell, call) = (&bell, &call);
    let patiently = |n| async move {
        let start = Instant::now();
        while !call(n, bell(n)).await {
            ensure!(start.elapsed() < PATIENCE, "bell {n} does not answer");
            // tidy: sleep: between two tries, bounded
            tokio::time::sleep(SECOND / 20).await;
        }
        Ok(())
    };
    stream::iter(0..count).map(Ok).try_for_each_concurrent(256, patiently).await
}

struct Tower(Nodes);

impl Tower {
    fn start() -> Result<Self> {
        let mut members = Self(Nodes::plan(3, |layout, n, dir| {
            Child::spawn(&["child", "reminders", dir, &layout.peers[n], &layout.peers.join(",")])
        })?);
        members.restart()?;
        Ok(members)
    }

    /// Kills all and starts them again. Returns the time until grains of all shards answer.
    fn restart(&mut self) -> Result<Duration> {
        let start = Instant::now();
        self.0.start_all()?;
        self.ask(0, "ping")?;
        Ok(start.elapsed())
    }

    /// Returns the node's resident bytes when it has done it.
    fn ask(&mut self, node: usize, what: &str) -> Result<i64> {
        Ok(self.0.children[node].ask(what)?.parse()?)
    }

    fn memory(&mut self) -> Result<i64> {
        (0..self.0.children.len()).map(|node| self.ask(node, "memory")).sum()
    }

    /// Every call so far: the bell, and by how many milliseconds it was late.
    fn calls(&self) -> Result<Vec<(u64, i64)>> {
        let read = |n: usize| fs::read_to_string(self.0.layout.dir(n).with_extension("calls"));
        let text = (0..self.0.children.len()).map(read).collect::<Result<String, _>>()?;
        let call = |line: &str| {
            line.split_once(' ').and_then(|(key, late)| Some((key.parse().ok()?, late.parse().ok()?)))
        };
        text.lines().map(|line| call(line).with_context(|| format!("{line:?} is no call"))).collect()
    }
}

fn wait_until(ms: u64) {
    // tidy: sleep: the time of the reminders is the load
    std::thread::sleep(Duration::from_millis(ms.saturating_sub(now_ms())));
}

/// Fails if a reminder is lost or early.
pub fn kill(count: u64) -> Result<Value> {
    let mut members = Tower::start()?;
    // Time enough to set 2,000 a second.
    let (from_ms, spread_ms) = (now_ms() + 5_000 + count / 2, SPREAD.as_millis() as u64);
    members.ask(0, &format!("set {count} {from_ms} {spread_ms}"))?;
    ensure!(now_ms() < from_ms, "this machine sets them too slowly; take fewer");
    let mut failovers = Vec::new();
    for quarter in [1, 2] {
        wait_until(from_ms + quarter * spread_ms / 4);
        failovers.push(members.restart()?.as_secs_f64());
    }
    wait_until(from_ms + spread_ms + 15_000);
    let (calls, mut first) = (members.calls()?, BTreeMap::<u64, i64>::new());
    for &(bell, late) in &calls {
        first.entry(bell).and_modify(|least| *least = late.min(*least)).or_insert(late);
    }
    let mut late: Vec<_> = first.into_values().collect();
    late.sort_unstable();
    let (lost, early) = (count - late.len() as u64, late.iter().filter(|ms| **ms < 0).count());
    ensure!(lost == 0 && early == 0, "of {count} reminders {lost} are lost and {early} early");
    let (repeated, median) = (calls.len() - late.len(), late.get(late.len() / 2));
    Ok(
        json!({ "repeated": repeated, "failover_s": failovers, "late_median_ms": median, "late_most_ms": late.last() }),
    )
}

/// Bytes are those of all three members together, less what they took without reminders.
pub fn idle(count: u64) -> Result<Value> {
    let mut members = Tower::start()?;
    let (empty, start, year_ms) = (members.memory()?, Instant::now(), YEAR.as_millis() as u64);
    members.ask(0, &format!("set {count} {} {year_ms}", now_ms() + year_ms))?;
    let set_per_s = count as f64 / start.elapsed().as_secs_f64();
    wait_until(now_ms() + SETTLE.as_millis() as u64);
    let settled = members.memory()?;
    members.restart()?;
    wait_until(now_ms() + SETTLE.as_millis() as u64 / 3);
    let [settled, restarted] =
        [settled, members.memory()?].map(|bytes| (bytes - empty) as f64 / count as f64);
    Ok(json!({ "set_per_s": set_per_s, "bytes_each": settled, "bytes_each_after_restart": restarted }))
}
