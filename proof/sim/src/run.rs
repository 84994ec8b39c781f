//! The loop over simulated time: faults, then convergence, then the load ends, then everything is read
//! back, then the oracle judges.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, anyhow, bail, ensure};
use mad_turmoil::{rand::set_rng, time::SimClocksGuard};
use millet_core::control::{self, Accepted};
use millet_oracle::{Header, Invariant, Limits, Verdict, check_history, history::Observed};
use millet_workload::{Buffer, Leases, Players, Recorder, recorded};
use parking_lot::Mutex;
use serde::Serialize;

use crate::{
    aim::Aim,
    cluster::{Cluster, Done, Stage},
    nemesis::{Kind, Nemesis},
    params::{Params, Part},
    pauses, trace,
    world::{self, SimClock},
};

/// Between two looks at the cluster, at least. A prime, so that faults meet every phase of the product's timers.
const LOOK_MS: u64 = 7;
/// What every stage after the faults may take: the longest waits for reminders whose calls have failed.
const STAGE: Duration = Duration::from_secs(120);

/// What an answer takes to its caller at most, where no fault holds it up: two links, and plenty to spare.
const LATE_US: u64 = 200_000;

/// What a run was.
#[derive(Serialize, Debug)]
pub struct Outcome {
    /// The oracle's judgement.
    pub verdict: Verdict,
    /// What the oracle does not see: panics, processes that ended themselves, a run that did not end.
    pub broken: Vec<String>,
    /// The trace's hash, and its events.
    pub trace: String,
    /// How many events the trace has.
    pub events: u64,
    /// The kinds of faults that many seeds with the same arguments must have seen.
    pub kinds: Vec<&'static str>,
    /// What the seed decided.
    pub params: String,
}

/// What a run is asked to be.
pub struct Asked {
    pub seed: u64,
    /// Whether players connect too.
    pub players: bool,
    /// Whether the bank is most of the load.
    pub bank: bool,
    /// Faults of this kind only.
    pub only: Option<Kind>,
    /// Whether it is aimed.
    pub aim: Option<Aim>,
    /// What is left out.
    pub without: Option<Part>,
    /// Where the history goes, if anywhere.
    pub history: Option<std::path::PathBuf>,
}

/// Runs one seed.
pub fn seed(asked: &Asked) -> Result<Outcome> {
    let drawn = Params::of(asked.seed, asked.only, asked.aim);
    let drawn = if asked.bank || drawn.is_rush() { drawn.with_bank() } else { drawn };
    let drawn = if asked.players { drawn.with_players() } else { drawn };
    let params = Arc::new(Params { without: asked.without, ..drawn });
    // Everything that asks the system for random numbers or the time gets simulated ones from here on.
    set_rng(rand::SeedableRng::seed_from_u64(asked.seed));
    let clocks = SimClocksGuard::init();
    world::watch_points();
    let history = Buffer::default();
    let axis = Arc::new(SimClock::of(usize::MAX));
    let recorder = Recorder::new(axis, history.clone(), &header(&params))?;
    let (shortest, longest) = params.latency_ms;
    let mut sim = turmoil::Builder::new()
        .rng_seed(asked.seed)
        .epoch(std::time::UNIX_EPOCH + Duration::from_secs(1_793_500_000))
        .simulation_duration(Duration::MAX)
        .tick_duration(Duration::from_millis(params.step_ms))
        .min_message_latency(Duration::from_millis(shortest))
        .max_message_latency(Duration::from_millis(longest))
        .tcp_capacity(4096)
        .enable_random_order()
        .build();
    let mut cluster = Cluster::start(&params, &recorder, &mut sim);
    record_writes(recorder.clone(), cluster.shared.leases.clone());
    pauses::record_in(recorder.clone());
    let mut nemesis = Nemesis::new(params.clone(), recorder.clone());
    let mut broken = Vec::new();
    let gone = drive(&params, &mut sim, &mut cluster, &mut nemesis, &mut broken);
    cluster.shared.leases.record();
    recorder.finish().context("the history")?;
    drop(clocks);
    if let Err(e) = gone {
        broken.push(format!("{e:#}"));
    }
    broken.append(&mut nemesis.surprises);
    let (hash, events) = trace::hash();
    let bytes = history.bytes();
    if let Some(path) = &asked.history {
        std::fs::write(path, &bytes).with_context(|| path.display().to_string())?;
    }
    let verdict = check_history(&bytes[..]).context("the history")?;
    // Hosts that are torn down in some order would only cost time.
    std::mem::forget((sim, cluster));
    if !params.kinds.is_empty() && verdict.faults.is_empty() {
        broken.push(format!("{}: none began", Invariant::Coverage.title()));
    }
    let kinds = if asked.only.is_none() && asked.aim.is_none() { &Kind::ALL[..] } else { &params.kinds };
    let kinds = kinds.iter().map(|kind| kind.name()).collect();
    let (trace, params) = (format!("{hash:016x}"), format!("{params:?}"));
    Ok(Outcome { verdict, broken, trace, events, kinds, params })
}

/// Writes down what the state store accepts, when the first member applies it.
fn record_writes(recorder: Arc<Recorder>, leases: Arc<Leases>) {
    let newest = Mutex::new((0, 0));
    control::on_accepted(Box::new(move |Accepted { at, grain, slot, token, version, is_clear }| {
        if at > *newest.lock() {
            *newest.lock() = at;
            let (session, epoch, version) = (token.session.0, recorded(token.epoch), version.map(|v| v.0));
            if version.is_some() {
                leases.written(grain, session, epoch);
            }
            recorder.observe(Observed::Write {
                grain: grain.to_string(),
                slot: slot.into(),
                session,
                epoch,
                version,
                is_clear,
            });
        }
    }));
}

fn header(params: &Params) -> Header {
    use Invariant::{
        AcceptedWrites, Convergence, GrainLeases, LateAnswers, Linearizable, NoLostWrite, ShardLeases,
    };
    let mut requires = vec![NoLostWrite, Convergence, Linearizable, AcceptedWrites, GrainLeases, LateAnswers];
    // Aimed runs may call no sharded grain.
    requires.extend(params.aim.is_none().then_some(ShardLeases));
    requires.extend(Invariant::OF_TASKS.into_iter().filter(|_| params.has_tasks()));
    let names = |kinds: &[Kind]| kinds.iter().map(|kind| kind.name().to_owned()).collect();
    let mut limits = Limits {
        requires,
        late_us: Some(LATE_US),
        holding_kinds: names(&[Kind::Partition, Kind::OneWay, Kind::Hold, Kind::PointStall]),
        pausing_kinds: names(&[Kind::Stall]),
        bank: params.bank.then(|| params.bank_limits()),
        ..Limits::default()
    };
    if params.players {
        limits.players =
            Players::limits(names(&[Kind::Reset, Kind::Drain, Kind::Move, Kind::ClockRate, Kind::WallJump]));
    }
    let off = std::env::var("MILLET_RULE_OFF").unwrap_or_default();
    let rules_off = off.split(',').filter(|r| !r.is_empty()).map(str::to_owned).collect();
    Header { limits, rules_off, ..Header::new("sim", params.seed, params.ttl_ms * 1_000) }
}

/// Goes through all stages.
fn drive(
    params: &Params,
    sim: &mut turmoil::Sim<'_>,
    cluster: &mut Cluster,
    nemesis: &mut Nemesis,
    broken: &mut Vec<String>,
) -> Result<()> {
    let further_loads = [params.players, params.bank, params.has_tasks()].map(usize::from);
    let clients = params.load().roles().len() + further_loads.iter().sum::<usize>();
    let mut stage = Stage::Faults;
    let mut since = Duration::ZERO;
    while stage != Stage::Over {
        let now = sim.elapsed();
        world::set_now(now);
        match stage {
            Stage::Faults => nemesis.look(now, cluster, sim),
            _ => nemesis.bury(now, cluster, sim),
        }
        for host in &cluster.nodes {
            broken.extend(
                host.machine.take_panics().into_iter().map(|p| format!("{}: {p}", host.machine.name)),
            );
        }
        cluster.observe(broken);
        let done = *cluster.shared.done.lock();
        let over = match stage {
            Stage::Settle => cluster.settled(nemesis.recorder()),
            // What is cut short would not end in good order.
            Stage::Faults if params.orderly && nemesis.is_busy() && now < params.faults + STAGE => false,
            // Nor is a stall cut short: see `SimClock::set_stalled`.
            Stage::Faults if cluster.nodes.iter().any(|host| host.machine.is_paused()) => false,
            stage => is_over(stage, now, params, done, clients),
        };
        if over {
            stage = next(stage);
            since = now;
            if stage == Stage::Converge {
                nemesis.heal(cluster, sim);
            }
            if stage == Stage::ReadBack {
                // Reminders are as late as a wall clock is slow.
                let now_ms = nemesis.recorder().wall_ms();
                cluster.nodes.iter().for_each(|host| host.machine.clock.catch_up_wall(now_ms));
            }
            cluster.enter(stage);
        }
        if stage != Stage::Faults && now > since + STAGE {
            bail!("{stage:?} did not end within {STAGE:?} of simulated time: {done:?}");
        }
        for _ in 0..LOOK_MS.div_ceil(params.step_ms) {
            world::set_now(sim.elapsed());
            sim.step().map_err(|e| anyhow!("at {now:?}: {e}"))?;
        }
    }
    let unread = cluster.shared.done.lock().read;
    ensure!(unread == Some(0), "grains that could not be read back: {unread:?}");
    Ok(())
}

fn is_over(stage: Stage, now: Duration, params: &Params, done: Done, clients: usize) -> bool {
    match stage {
        Stage::Faults => now >= params.faults,
        Stage::Converge => done.converged.is_some(),
        Stage::Stop => done.stopped >= clients,
        Stage::ReadBack => done.read.is_some(),
        Stage::Settle | Stage::Over => false,
    }
}

fn next(stage: Stage) -> Stage {
    match stage {
        Stage::Faults => Stage::Converge,
        Stage::Converge => Stage::Stop,
        Stage::Stop => Stage::ReadBack,
        Stage::ReadBack => Stage::Settle,
        Stage::Settle | Stage::Over => Stage::Over,
    }
}
