//! Runs a case in a new cluster under a paused clock, until all its work is done, and reads the store.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use futures::future::join_all;
use millet::{
    core::store::{MessageId, RowRange, StateStore},
    data::DataError,
    testing::{Cluster, StoreFault, eventually, pass},
};
use tokio::{task::JoinHandle, time::Instant};

use crate::{
    counts::Counts,
    entry::Entry,
    faults::{Faults, writes_of},
    grains::{self, Callee, HAS_HISTORY, NOTES, Programs, Running},
    history::{Contents, History, Value},
    interpreter::{call_name, stored_by},
    jobs, past,
    plan::Note,
    program::{Build, Case, Deploy, GRAINS, Request, Step, Via},
    subscriber::{BY_KEY, SubscriberService},
};

/// Each request to the store takes this long, so that turns overlap with commits.
const STORE_DELAY: Duration = Duration::from_millis(2);
/// The same in a contest, where several turns must fit into one commit's time.
const CONTEST_DELAY: Duration = Duration::from_millis(20);
/// Between two looks at the cluster. Longer than any pause of a script, and than the write-behind interval.
const TICK: Duration = Duration::from_millis(400);
/// The first host has all shards until they are spread.
const SPREAD: Duration = Duration::from_secs(2);
/// Messages that are due later than this are Millet's own housekeeping.
const HORIZON: Duration = Duration::from_secs(120);
/// Many quarantines in a row.
const PATIENCE: Duration = Duration::from_secs(600);

pub struct Outcome {
    /// For each program.
    pub histories: Vec<History>,
    /// For each program, the writes that met no fault.
    pub write_counts: Vec<usize>,
    pub counts: Counts,
}

/// With a URL, the state is in that PostgreSQL database.
pub fn run(case: &Case, postgres: Option<&str>) -> Outcome {
    HAS_HISTORY.set(case.has_history);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    runtime.block_on(Box::pin(run_in_cluster(case, postgres)))
}

async fn run_in_cluster(case: &Case, postgres: Option<&str>) -> Outcome {
    let running = |(number, program)| Arc::new(Running { number, program, history: Default::default() });
    let programs: Programs = case.programs.iter().cloned().enumerate().map(running).collect();
    let mut cluster = Box::pin(start_callers(case, postgres)).await;
    let mut faults = Faults::start_hosts(&mut cluster, case, programs.clone()).await;
    let subscriber = cluster.get::<SubscriberService>(0);
    subscriber.subscribe().await.unwrap();
    pass(SPREAD).await;
    cluster.slow_store(if case.is_contest { CONTEST_DELAY } else { STORE_DELAY });
    faults.arm(&cluster, case).await;

    let (began, mut callers, mut writes) = (Instant::now(), Vec::new(), Vec::new());
    for running in &programs {
        writes.push(cluster.inject(writes_of(running).times(usize::MAX), StoreFault::Delay(Duration::ZERO)));
        for request in running.program.requests.iter().filter(|request| request.via == Via::Call) {
            let build = if case.deploy == Deploy::OneBuild { Build::Old } else { request.build };
            let callee = running.callee(cluster.node(build as usize), build, request.script.grain);
            callers.push(tokio::spawn(call(running.clone(), callee, Request { build, ..request.clone() })));
        }
    }
    callers.extend(jobs::start(&cluster, &programs));
    settle(&mut cluster, &mut faults, &programs, &callers).await;
    if case.has_history && programs.iter().all(|running| running.history.lock().unfinished.is_none()) {
        // A restore must meet no trap, and no late write may arrive after the store was read.
        faults.release();
        settle(&mut cluster, &mut faults, &programs, &callers).await;
    }

    let store = cluster.store();
    let mut histories = join_all(programs.iter().map(|running| read_back(&*store, running))).await;
    for (program, act) in eventually(async || subscriber.received().await.ok()).await {
        histories[program].received.push(act);
    }
    let by_key = cluster.get::<SubscriberService>(BY_KEY);
    for (program, act) in eventually(async || by_key.received().await.ok()).await {
        histories[program].received_by_key.push(act);
    }
    let mut counts = faults.counts();
    counts.add("run: simulated seconds", began.elapsed().as_secs() as usize);
    let write_counts = writes.iter().map(|trap| trap.hits().len()).collect();
    drop((faults, writes));
    if case.has_history && histories.iter().all(|history| history.unfinished.is_none()) {
        let looks = programs.iter().zip(&mut histories);
        join_all(looks.map(|(running, history)| look_back(&cluster, running, history, case.seed))).await;
    }
    Outcome { histories, write_counts, counts }
}

/// Reads a program's history, and restores its grains.
async fn look_back(cluster: &Cluster, running: &Running, history: &mut History, seed: u64) {
    let look = async {
        past::read(cluster, running, history).await?;
        if let Some(at) = past::restore(cluster, running, history, seed).await? {
            history.restored = Some((at, contents(&*cluster.store(), running, history).await));
            history.restored_task_rows = Some(task_rows(&*cluster.store(), running).await);
        }
        Ok::<_, DataError>(())
    };
    history.refusal = look.await.err().map(|error| error.to_string());
}

/// Node 0 calls as the old build, and node 1 as the new one.
async fn start_callers(case: &Case, postgres: Option<&str>) -> Cluster {
    let mut cluster = match postgres {
        Some(url) => Cluster::start_on_postgres(url, 0, |node| node).await.unwrap(),
        None => Cluster::start_seeded(case.seed, 0, |node| node).await.unwrap(),
    };
    for build in [Build::Old].into_iter().chain((case.deploy != Deploy::OneBuild).then_some(Build::New)) {
        cluster.add_with(|node| grains::caller(node, build)).await.unwrap();
    }
    cluster
}

async fn call(
    running: Arc<Running>,
    callee: Box<dyn Callee>,
    Request { at_ms, times, build, script, .. }: Request,
) {
    pass(Duration::from_millis(at_ms)).await;
    for _ in 0..times {
        let act = running.history.lock().begin_act(None, build, Step::Invoke(Via::Call, script.clone()));
        let answer = callee.serving(act).run(script.method, call_name(&script), act).await;
        running.history.lock().acts[act].result = Some(answer.map(Value::AnswerOf));
    }
}

/// Waits until two looks in a row find no work left, with no step between them.
async fn settle(cluster: &mut Cluster, faults: &mut Faults, programs: &Programs, callers: &[JoinHandle<()>]) {
    let act_count = || programs.iter().map(|running| running.history.lock().acts.len()).sum::<usize>();
    let (began, mut idle_at) = (Instant::now(), None);
    while began.elapsed() < PATIENCE {
        faults.advance(cluster, TICK).await;
        let before = act_count();
        let is_idle = faults.are_over()
            && callers.iter().all(JoinHandle::is_finished)
            && work_left(cluster, programs).await.is_none();
        if is_idle && idle_at == Some(act_count()) {
            return;
        }
        idle_at = is_idle.then_some(before);
    }
    let (program, work) = work_left(cluster, programs).await.unwrap_or((0, "a request".into()));
    programs[program].history.lock().unfinished = Some(work);
}

/// A message or reminder that has yet to run, with its program. Those of Millet's own grains count for the first.
async fn work_left(cluster: &Cluster, programs: &Programs) -> Option<(usize, String)> {
    let horizon_ms = (cluster.now() + HORIZON).duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    if let Some(receiver) = cluster.store().due(horizon_ms, None, 1).await.unwrap().items.first() {
        let owner =
            programs.iter().position(|running| (0..GRAINS).any(|grain| running.grain_id(grain) == *receiver));
        return Some((owner.unwrap_or(0), format!("a message to {receiver}")));
    }
    for running in programs {
        let reminded: BTreeSet<_> = {
            let history = running.history.lock();
            let set = history
                .grain_acts()
                .filter(|(.., act)| matches!(act.step, Step::Invoke(Via::Reminder { .. }, _)));
            set.map(|(_, turn, _)| history.grain(turn)).collect()
        };
        for grain in reminded {
            if running.callee(cluster.node(0), Build::Old, grain).has_reminders().await {
                return Some((running.number, format!("a reminder of g{grain}")));
            }
        }
    }
    None
}

/// Reads the store itself, so that a change that is only in a grain's memory does not pass as stored.
async fn read_back(store: &dyn StateStore, running: &Running) -> History {
    let mut history = running.history.lock().clone();
    history.stored = contents(store, running, &history).await;
    history.task_rows = task_rows(store, running).await;
    for grain in 0..GRAINS {
        let notes = store.look(&running.grain_id(grain), NOTES).await.unwrap().value;
        let notes: Vec<Note> = notes.map(|json| serde_json::from_slice(&json).unwrap()).unwrap_or_default();
        history.notes.extend(notes.into_iter().map(|note| (grain, note)));
        let first_parked = MessageId { due_ms: MessageId::NEVER_MS, number: 0 };
        for message in store.inbox(&running.grain_id(grain), first_parked, 1024).await.unwrap().items {
            let text: String = message
                .body
                .iter()
                .map(|byte| char::from(*byte))
                .filter(|c| (' '..='~').contains(c))
                .collect();
            match stored_by(&text) {
                Some(act) => history.parked.push((act, text)),
                None => {
                    history.unfinished = Some(format!("a parked message that no script has sent ({text})"))
                }
            }
        }
    }
    history
}

async fn task_rows(store: &dyn StateStore, running: &Running) -> Vec<String> {
    let mut all = Vec::new();
    for grain in 0..GRAINS {
        let rows = store.rows(RowRange::all(&running.grain_id(grain), "millet.tasks")).await.unwrap().rows;
        all.extend(rows.items.iter().map(|(_, json)| String::from_utf8_lossy(json).into_owned()));
    }
    all
}

/// What the store has of the fields that the program has changed.
async fn contents(store: &dyn StateStore, running: &Running, history: &History) -> Contents {
    let mut contents = Contents::new();
    let changed: BTreeSet<_> = history
        .grain_acts()
        .filter_map(|(_, turn, act)| Some((history.grain(turn), act.step.changed_field()?)))
        .collect();
    for (grain, field) in changed {
        let id = running.grain_id(grain);
        let entries: Vec<Entry> = if field.is_table() {
            let rows = store.rows(RowRange::all(&id, field.slot())).await.unwrap().rows;
            assert!(!rows.has_more, "a program's table fits into one page");
            rows.items.iter().map(|(_, json)| serde_json::from_slice(json).unwrap()).collect()
        } else {
            let json = store.look(&id, field.slot()).await.unwrap().value;
            json.map(|json| serde_json::from_slice(&json).unwrap()).unwrap_or_default()
        };
        contents.insert((grain, field), entries.iter().map(Entry::act).collect());
    }
    contents
}
