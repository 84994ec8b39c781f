//! `sleeping COUNT GRAINS AFTER_S`: starts stored tasks on one node with the built-in store. All sleep until `AFTER_S`
//! seconds after the start, and must hold no activation meanwhile. Then each must wake once. Prints one line of JSON.
//!
//! The books are in this program's memory, where the tasks and grains report. No grain is called after the starts.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use millet::{prelude::*, tasks::*};
use millet_core::limits::MAX_DEADLINE;
use millet_testkit::process::free_ports;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{host, memory, node::with_node};

/// Between the ends of two tasks' sleeps.
const SPACING: Duration = Duration::from_micros(100);
/// The tasks are asleep when no grain was activated for so long. An alarm still rings 5 s after a task's last run.
const SETTLED: Duration = Duration::from_secs(8);
/// A grain is deactivated after this time without a message.
const IDLE: Duration = Duration::from_secs(6);
/// The starts wait while there are more activations, so that they do not outrun the tasks.
const ACTIVE: u64 = 60_000;
/// If nothing happens for so long after all are due, the rest is lost.
const PATIENCE: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(100);
/// Between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(30);
/// The most tasks that one grain may have.
const TASKS_A_GRAIN: u64 = 1_000;

/// How often a task has reached each of its three places.
type Visits = [u8; 3];
const LAIN_DOWN: usize = 0;
const WOKEN: usize = 1;
const ENDED: usize = 2;

struct Witness {
    first_due: SystemTime,
    books: Mutex<(Totals, Vec<Visits>)>,
}

#[derive(Clone, Copy, Default, Debug)]
struct Totals {
    /// The tasks that have reached each place, and their further visits there.
    reached: [u64; 3],
    repeated: [u64; 3],
    early: u64,
    most_late: Duration,
    activated: u64,
    active: u64,
}

impl Witness {
    fn due(&self, number: u64) -> SystemTime {
        self.first_due + SPACING.mul_f64(number as f64)
    }

    fn totals(&self) -> Totals {
        self.books.lock().0
    }

    fn visit(&self, number: u64, place: usize) {
        let (totals, tasks) = &mut *self.books.lock();
        let visits = &mut tasks[number as usize][place];
        let total = if *visits == 0 { &mut totals.reached } else { &mut totals.repeated };
        total[place] += 1;
        *visits = visits.saturating_add(1);
        match self.due(number).elapsed() {
            _ if place != WOKEN => {}
            Ok(late) => totals.most_late = totals.most_late.max(late),
            // Millet stores whole milliseconds.
            Err(early) => totals.early += u64::from(early.duration() >= Duration::from_millis(1)),
        }
    }
}

struct Sleeper {
    tasks: Tasks,
    witness: Arc<Witness>,
}

impl Grain for Sleeper {
    type Service = SleeperService;

    fn options() -> GrainOptions {
        GrainOptions::sharded(16).idle_after(IDLE)
    }

    fn create(c: &mut Create<'_, Self>) -> Self {
        let witness = Arc::clone(&*c.resource::<Arc<Witness>>());
        {
            let (totals, _) = &mut *witness.books.lock();
            totals.activated += 1;
            totals.active += 1;
        }
        Self { tasks: Tasks::declare(c), witness }
    }

    millet::states!(tasks);
}

impl HasTasks for Sleeper {
    fn tasks(&mut self) -> &mut Tasks {
        &mut self.tasks
    }
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        self.witness.books.lock().0.active -= 1;
    }
}

#[millet::grain(name = "bench.Sleeper", key = int)]
impl Sleeper {
    #[task(then = slept)]
    async fn doze(task: &mut Task, number: u64) -> TaskResult<u64> {
        let visit = move |step: Step, place| -> Result<SystemTime, StepError> {
            let witness = step.resource::<Arc<Witness>>()?;
            witness.visit(number, place);
            Ok(witness.due(number))
        };
        let due = task.step("lie down", async move |step| visit(step, LAIN_DOWN)).await?;
        task.sleep_until("sleep", due).await;
        task.step("wake", async move |step| visit(step, WOKEN)).await?;
        Ok(number)
    }

    /// Starts a task for each number.
    async fn start(&mut self, ctx: &Ctx<Self>, numbers: Vec<u64>) -> Result<(), PlatformError> {
        for number in numbers {
            self.tasks.start(ctx, &number.to_string(), Self::doze(number))?;
        }
        Ok(())
    }
}

impl Sleeper {
    async fn slept(&mut self, _: &Ctx<Self>, ended: Ended<u64>) {
        if let TaskOutcome::Done(number) = ended.outcome {
            self.witness.visit(number, ENDED);
        }
    }
}

/// Fails if a sleeping task has an activation, or if one wakes early, twice or never.
pub fn run(words: &[&str]) -> Result<Value> {
    let numbers = words.iter().map(|word| word.parse().ok()).collect::<Option<Vec<u64>>>();
    let numbers = numbers.and_then(|numbers| <[u64; 3]>::try_from(numbers).ok());
    let [count, grains, after_s] = numbers.context("give COUNT GRAINS AFTER_S as numbers")?;
    ensure!((1..=100_000_000).contains(&count), "the number of tasks is from 1 to 100000000");
    let fewest = count.div_ceil(TASKS_A_GRAIN);
    ensure!((fewest..=count).contains(&grains), "{count} tasks need from {fewest} to {count} grains");
    ensure!(after_s <= 86_400, "the tasks may sleep for up to 86400 s");
    let first_due = SystemTime::now() + Duration::from_secs(after_s);
    let books = Mutex::new((Totals::default(), vec![Visits::default(); count as usize]));
    let witness = Arc::new(Witness { first_due, books });
    let folder = tempfile::tempdir()?;
    let config = host::settings(&folder.path().join("data"), &free_ports(1)?[0], &[]);
    let builder = Node::builder().config(config).resource(witness.clone()).grain::<Sleeper>();
    with_node(builder, move |node| async move {
        let mut watch = Watch { witness: &witness, count, told: Instant::now(), most_mib: 0 };
        let begun = Instant::now();
        tokio::try_join!(start(&node, &witness, count, grains), watch.until_settled())?;
        let (asleep, asleep_after, asleep_mib) = (witness.totals(), begun.elapsed(), resident_mib()?);
        let before_due = watch.until_due().await?;
        let end = watch.until_ended().await?;
        let activations_asleep = asleep.active + before_due.activated - asleep.activated;
        let report = json!({
            "sleeping": asleep.reached[LAIN_DOWN], "grains": grains, "activations_asleep": activations_asleep,
            "woke": end.reached[WOKEN], "woke_twice": end.repeated[WOKEN], "woke_early": end.early,
            "ended": end.reached[ENDED], "ended_twice": end.repeated[ENDED],
            "stored_steps_rerun": end.repeated[LAIN_DOWN], "asleep_after_s": asleep_after.as_secs(),
            "most_late_s": end.most_late.as_secs_f64(), "asleep_mib": asleep_mib,
            "most_mib": watch.most_mib.max(asleep_mib),
        });
        let is_once = end.reached == [count; 3] && end.repeated == [0; 3] && end.early == 0;
        ensure!(is_once && activations_asleep == 0, "not every task has slept and woken once: {report}");
        Ok(report)
    })
}

async fn start(node: &Node, witness: &Witness, count: u64, grains: u64) -> Result<()> {
    let start = |key: u64| async move {
        while witness.totals().active > ACTIVE {
            tokio::time::sleep(POLL).await; // tidy: sleep: paces the starts
        }
        let numbers = (key..count).step_by(grains as usize).collect();
        // On a busy machine the starts wait for longer than the default deadline.
        let sleeper = (*node.get::<SleeperService>(key)).clone().with_deadline(MAX_DEADLINE);
        SleeperRef::from(sleeper).start(numbers).await
    };
    // About 512 tasks are started at a time.
    let callers = (512 * grains / count).max(1) as usize;
    Ok(stream::iter(0..grains).map(start).buffer_unordered(callers).try_collect().await?)
}

fn resident_mib() -> Result<u64> {
    Ok(memory::resident_bytes()? >> 20)
}

/// Polls the books.
struct Watch<'a> {
    witness: &'a Witness,
    count: u64,
    told: Instant,
    most_mib: u64,
}

impl Watch<'_> {
    async fn next(&mut self) -> Result<Totals> {
        tokio::time::sleep(POLL).await; // tidy: sleep: polls the books
        let totals = self.witness.totals();
        if self.told.elapsed() >= PROGRESS {
            // Reading this walks through all pages, which is too slow for every poll.
            self.most_mib = self.most_mib.max(resident_mib()?);
            self.told = Instant::now();
            let Totals { reached: [lain_down, woken, ended], active, .. } = totals;
            eprintln!("{lain_down} lain down, {woken} woken, {ended} ended, {active} activations");
        }
        Ok(totals)
    }

    async fn until_settled(&mut self) -> Result<()> {
        let mut since = Instant::now();
        let mut activated = 0;
        loop {
            let totals = self.next().await?;
            ensure!(
                SystemTime::now() < self.witness.first_due,
                "the first task is due before all are asleep without an activation; let them sleep longer: {totals:?}"
            );
            if totals.reached[LAIN_DOWN] < self.count || totals.active > 0 || totals.activated > activated {
                (since, activated) = (Instant::now(), totals.activated);
            } else if since.elapsed() >= SETTLED {
                return Ok(());
            }
        }
    }

    /// Returns the last totals from before the first task is due.
    async fn until_due(&mut self) -> Result<Totals> {
        let mut last = self.witness.totals();
        loop {
            let totals = self.next().await?;
            if SystemTime::now() + POLL >= self.witness.first_due {
                return Ok(last);
            }
            last = totals;
        }
    }

    /// Waits until no grain is active any more, so that a second waking would be seen.
    async fn until_ended(&mut self) -> Result<Totals> {
        let (mut reached, mut moved) = (Default::default(), self.witness.due(self.count));
        loop {
            let (totals, now) = (self.next().await?, SystemTime::now());
            if totals.reached != reached {
                (reached, moved) = (totals.reached, moved.max(now));
            }
            if (reached[ENDED] == self.count && totals.active == 0) || now > moved + PATIENCE {
                return Ok(totals);
            }
        }
    }
}
