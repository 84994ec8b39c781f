//! Busy grains that move between three member processes. `moves migrate GRAINS` moves each of them at least twice, and
//! `moves restart ROUNDS` restarts all nodes in turn. Each prints one line of JSON, and fails if a call has failed, if a
//! grain's memory differs from what was answered, or if a reminder has missed a time.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt as _, future::join_all, stream};
use millet::{
    GrainType,
    client::Client,
    core::Service as _,
    prelude::*,
    reminders::{Missed, Schedule},
    rt::runtime::{HandedTo, Migrated},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    child::{self, Child, Nodes},
    drive, host,
};

const SECOND: Duration = Duration::from_secs(1);
/// The default of a call between grains.
const DEADLINE: Duration = Duration::from_secs(10);
/// Grains in a run of restarts. One in ten has a reminder that is due every second.
const RESTARTED_GRAINS: u64 = 200;

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Chimes {
    last: u64,
    missed: u64,
}

/// Counts its calls in memory only.
struct Tally {
    calls: u64,
    chimes: Persistent<Chimes>,
}

impl Grain for Tally {
    type Service = TallyService;

    fn options() -> GrainOptions {
        GrainOptions::default().placed(Placement::Random)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { calls: 0, chimes: c.state("chimes") }
    }

    millet::states!(chimes);
    millet::migrates!(calls);
}

#[millet::grain(name = "bench.Tally", key = int)]
impl Tally {
    /// Counts this call, and says how many it has had.
    async fn count(&mut self, _ctx: &Ctx<Self>) -> u64 {
        self.calls += 1;
        self.calls
    }

    /// Sets a reminder for every second.
    async fn wind(&self, ctx: &Ctx<Self>) -> Result<(), String> {
        let schedule = Schedule::after(SECOND).every(SECOND).missed(Missed::All);
        ctx.remind::<tally::Chime>("chime", tally::ChimeArgs {}, schedule).await.map_err(|e| e.to_string())
    }

    /// Notes which time of the reminder this is.
    async fn chime(&mut self, ctx: &Ctx<Self>) {
        let Chimes { last, missed } = *self.chimes;
        if let Some(count) = ctx.reminded().map(|reminded| reminded.count).filter(|count| *count > last) {
            *self.chimes = Chimes { last: count, missed: missed + count - last - 1 };
        }
    }

    /// The last time of the reminder, and how many before it have not come.
    async fn chimes(&self, _ctx: &Ctx<Self>) -> (u64, u64) {
        (self.chimes.last, self.chimes.missed)
    }
}

/// One node. It is told `migrate GRAINS`, to give those of them that it has to the next node, or `leave`.
pub fn node(dir: &str, peer: &str, api: &str, members: &str) -> Result<()> {
    let (told, members) = (child::end_with_parent(), host::list(members));
    let is_founder = members[0] == peer && !Path::new(dir).exists();
    let next =
        members[(members.iter().position(|m| m == peer).context("a member")? + 1) % members.len()].clone();
    let mut config = host::settings(Path::new(dir), peer, &members);
    config.node.api_listen = api.to_owned();
    let builder = Node::builder().config(config).reminders().grain::<Tally>();
    drive::in_pool(async move {
        let node = builder.init(is_founder).start().await?;
        child::say_ready("")?;
        loop {
            let line = tokio::task::block_in_place(|| told.recv())?;
            match line.split_once(' ') {
                Some(("migrate", grains)) => {
                    child::say_ready(&give_away(&node, grains.parse()?, &next).await?.to_string())?
                }
                None if line == "leave" => {
                    return child::say_ready(&node.shutdown().await.closed.to_string());
                }
                _ => bail!("a node of moves cannot {line:?}"),
            }
        }
    })
}

/// Returns how many have moved.
async fn give_away(node: &Node, grains: u64, peer: &str) -> Result<usize> {
    let to =
        node.directory().view().sessions().find(|s| s.node.peer_addr == peer).context("the next node")?.id;
    let ty = GrainType::new(TallyService::NAME).expect("the macro has checked the name");
    let has_moved = async |grain: GrainId| {
        matches!(
            node.runtime().migrate(&grain, to, 6 * DEADLINE).await,
            Migrated::Handed(HandedTo::Holder(_))
        )
    };
    let all = stream::iter(0..grains).map(|key| has_moved(GrainId::new(ty.clone(), key)));
    Ok(all.buffer_unordered(256).collect::<Vec<_>>().await.into_iter().filter(|moved| *moved).count())
}

fn restart_node(nodes: &mut Nodes, n: usize) -> Result<()> {
    ensure!(nodes.children[n].ask("leave")? == "true", "node {n} has not closed its session");
    nodes.children[n].kill();
    nodes.children[n] = nodes.spawn(n)?.ready()?;
    Ok(())
}

/// The callers, one for each grain.
struct Load {
    /// Calls that each has begun.
    begun: Vec<AtomicU64>,
    stops: AtomicBool,
}

impl Load {
    /// Waits until the calls that are under way have ended. A call follows its grain through three moves at most (R13).
    fn until_next_calls(&self) -> Result<()> {
        let (start, before) =
            (Instant::now(), Vec::from_iter(self.begun.iter().map(|n| n.load(Ordering::Acquire))));
        while self.begun.iter().zip(&before).any(|(now, before)| now.load(Ordering::Acquire) == *before) {
            ensure!(start.elapsed() < 2 * DEADLINE, "a caller has stopped");
            // tidy: sleep: between two looks, bounded
            std::thread::sleep(SECOND / 100);
        }
        Ok(())
    }
}

/// What the caller of one grain has seen.
#[derive(Default)]
struct Calls {
    answered: u64,
    slowest: Duration,
}

/// Calls one grain without a pause, until the load stops. Each answer must be the number of calls so far.
async fn keep_busy(client: &Client, key: u64, load: &Load) -> Result<Calls> {
    let mut calls = Calls::default();
    loop {
        let (is_last, start) = (load.stops.load(Ordering::Acquire), Instant::now());
        load.begun[key as usize].fetch_add(1, Ordering::AcqRel);
        let count = client.call::<tally::Count>(key, tally::CountArgs {}, DEADLINE).await;
        let count = count.with_context(|| format!("call {} to grain {key}", calls.answered + 1))?;
        calls = Calls { answered: calls.answered + 1, slowest: calls.slowest.max(start.elapsed()) };
        ensure!(count == calls.answered, "grain {key} has counted {count} of {} calls", calls.answered);
        if is_last {
            return Ok(calls);
        }
    }
}

/// Runs `act` on the nodes while all grains are busy. One in ten has a reminder.
fn under_load(
    grains: u64,
    act: impl FnOnce(&mut Nodes, &Load) -> Result<Value> + Send + 'static,
) -> Result<Value> {
    let mut nodes = Nodes::plan(3, |layout, n, dir| {
        Child::spawn(&["child", "moves", dir, &layout.peers[n], &layout.apis[n], &layout.peers.join(",")])
    })?;
    nodes.start_all()?;
    drive::in_pool(async move {
        let client = Client::connect(&nodes.layout.apis)?;
        let load = Arc::new(Load { begun: (0..grains).map(|_| 0.into()).collect(), stops: false.into() });
        for chimes in
            join_all((0..grains).map(|key| client.call::<tally::Chimes>(key, tally::ChimesArgs {}, DEADLINE)))
                .await
        {
            chimes.context("activating the grains")?;
        }
        for key in (0..grains).step_by(10) {
            client.call::<tally::Wind>(key, tally::WindArgs {}, DEADLINE).await?;
        }
        let (wound, callers) = (Instant::now(), load.clone());
        let acting = tokio::task::spawn_blocking(move || {
            let figures = act(&mut nodes, &callers);
            callers.stops.store(true, Ordering::Release);
            (figures, nodes)
        });
        let calls = join_all((0..grains).map(|key| keep_busy(&client, key, &load))).await;
        let ((figures, _nodes), due) = (acting.await?, wound.elapsed().as_secs());
        let failed = calls.iter().filter(|calls| calls.is_err()).count();
        let calls = calls
            .into_iter()
            .collect::<Result<Vec<_>>>()
            .with_context(|| format!("{failed} callers have failed"))?;
        for key in (0..grains).step_by(10) {
            until_chimed(&client, key, due).await?;
        }
        let slowest = calls.iter().map(|calls| calls.slowest).max().unwrap_or_default();
        let answered: u64 = calls.iter().map(|calls| calls.answered).sum();
        Ok(json!({
            "did": figures?, "grains": grains, "calls": answered, "failed": failed, "slowest_ms": slowest.as_millis(),
            "reminders": grains.div_ceil(10), "times_each": due,
        }))
    })
}

/// Waits until a grain's reminder has had its first `times` calls.
async fn until_chimed(client: &Client, key: u64, times: u64) -> Result<()> {
    let start = Instant::now();
    loop {
        let (last, missed) = client.call::<tally::Chimes>(key, tally::ChimesArgs {}, DEADLINE).await?;
        ensure!(
            missed == 0 && start.elapsed() < 6 * DEADLINE,
            "grain {key}: {last} of {times} times, {missed} missed"
        );
        if last >= times {
            return Ok(());
        }
        // tidy: sleep: between two looks, bounded
        tokio::time::sleep(SECOND / 10).await;
    }
}

/// Each node in turn gives all its grains to the next.
pub fn migrate(grains: u64) -> Result<Value> {
    under_load(grains, move |nodes, load| {
        let (start, mut moves) = (Instant::now(), 0);
        for n in [0, 1, 2, 0] {
            load.until_next_calls()?;
            moves += nodes.children[n].ask(&format!("migrate {grains}"))?.parse::<u64>()?;
        }
        ensure!(moves >= 2 * grains, "only {moves} moves of {grains} grains");
        Ok(json!({ "moves": moves, "seconds": start.elapsed().as_secs_f64() }))
    })
}

/// Each node in turn leaves and starts again, so many times.
pub fn restart(rounds: usize) -> Result<Value> {
    under_load(RESTARTED_GRAINS, move |nodes, _| {
        let start = Instant::now();
        (0..3 * rounds).try_for_each(|n| restart_node(nodes, n % 3))?;
        Ok(json!({ "restarts": 3 * rounds, "seconds": start.elapsed().as_secs_f64() }))
    })
}
