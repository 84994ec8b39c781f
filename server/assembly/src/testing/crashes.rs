//! Runs a scenario once for every point at which a node can crash around its writes.

use std::{fmt, ops::Deref, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::OptionFuture};
use millet_core::{BoxFuture, world::Entropy};
use parking_lot::Mutex;

use super::{
    Cluster, Describe,
    fault::{CrashAt, StoreFault, Writes},
    pass,
    random::SplitMix,
    seeded_world,
    store::Backing,
    trap::{Trap, TrappedWrite},
};
use crate::{NodeBuilder, StartError};

/// Names the one crash point that is to run.
const VARIABLE: &str = "MILLET_CRASH";
/// Writes count for so long after the work has ended: those of its tells and sends.
const AFTERMATH: Duration = Duration::from_secs(1);

/// A search for the crash that breaks a scenario. docs/testing.md has an example.
///
/// The scenario first runs without a crash, to find its writes. Then it runs for each write and each [`CrashAt`], every
/// time on a new cluster. Node 0 of that cluster only calls, and never crashes.
#[must_use = "nothing runs before `run`"]
pub struct Crashes {
    hosts: usize,
    describe: Describe,
    seed: u64,
    sample: usize,
    only: Option<String>,
    new_store: Option<NewStore>,
}

/// Makes the store of one run.
type NewStore = Box<dyn Fn() -> BoxFuture<'static, Result<Backing, StartError>> + Send + Sync>;

/// One run of a scenario, and its cluster.
pub struct Trial {
    cluster: Cluster,
    point: Option<Point>,
    trap: Mutex<Option<Trap>>,
}

/// The run in which a scenario has panicked. Its text says how to repeat it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct CrashFailure {
    /// The crash point, for [`Crashes::only`]. `None` if the scenario fails without any crash.
    pub point: Option<String>,
    /// The write at which a node has crashed.
    pub write: Option<TrappedWrite>,
    /// The message of the panic.
    pub message: String,
}

/// How many writes pass, and the crash at the next.
type Point = (usize, CrashAt);

impl Crashes {
    /// For clusters in which so many nodes host what `describe` gives them.
    ///
    /// # Panics
    /// With fewer than two: one must outlive the crash.
    #[track_caller]
    pub fn new(hosts: usize, describe: impl Fn(NodeBuilder) -> NodeBuilder + Send + Sync + 'static) -> Self {
        assert!(hosts >= 2, "a search for crashes needs two nodes or more, so that one is left");
        let only = std::env::var(VARIABLE).ok().filter(|point| !point.is_empty());
        Self { hosts, describe: Arc::new(describe), seed: 0, sample: usize::MAX, only, new_store: None }
    }

    /// The seed decides where grains run, their random numbers, and what [`sample`](Self::sample) picks.
    /// The default is 0.
    pub fn seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// Keeps each run's state in a new schema of this database, as [`Cluster::start_on_postgres`] does.
    #[cfg(feature = "postgres")]
    pub fn on_postgres(self, url: &str) -> Self {
        let url = url.to_owned();
        let new_store = move || {
            let url = url.clone();
            async move { super::postgres::new_schema(&url).await }.boxed()
        };
        Self { new_store: Some(Box::new(new_store)), ..self }
    }

    /// Tries only so many of the crash points.
    pub fn sample(self, count: usize) -> Self {
        Self { sample: count, ..self }
    }

    /// Tries only the point that a failure has named, with its seed. The variable `MILLET_CRASH` does the same.
    pub fn only(self, point: &str) -> Self {
        Self { only: Some(point.to_owned()), ..self }
    }

    /// Runs the search, and returns in how many runs a node has crashed.
    ///
    /// # Panics
    /// At the first run in which the scenario panics, and as [`try_run`](Self::try_run).
    pub async fn run(self, scenario: impl AsyncFn(&Trial)) -> usize {
        self.try_run(scenario).await.unwrap_or_else(|failure| panic!("{failure}"))
    }

    /// As [`run`](Self::run), for a test that expects a failure.
    ///
    /// # Errors
    /// The first run in which the scenario panics.
    ///
    /// # Panics
    /// If a node cannot start, or no run has come to a crash.
    pub async fn try_run(mut self, scenario: impl AsyncFn(&Trial)) -> Result<usize, CrashFailure> {
        let named_seed = self.only.as_ref().and_then(|point| point.split(':').next()?.parse().ok());
        self.seed = named_seed.unwrap_or(self.seed);
        let (writes, mut crash_count) = (self.trial(None, &scenario).await?, 0);
        for point in self.points(&writes) {
            crash_count += self.trial(Some(point), &scenario).await?.len();
        }
        assert!(crash_count > 0, "no node has crashed: the scenario must write within `trial.with_crash(…)`");
        Ok(crash_count)
    }

    fn points(&self, writes: &[TrappedWrite]) -> Vec<Point> {
        let mut points = Vec::new();
        for (number, write) in writes.iter().enumerate() {
            let own = [CrashAt::Before, CrashAt::During, CrashAt::Late, CrashAt::After];
            let others = (1..=self.hosts).filter(|node| *node != write.node).map(CrashAt::Other);
            points.extend(own.into_iter().chain(others).map(|at| (number, at)));
        }
        if let Some(only) = &self.only {
            points.retain(|point| self.name(*point) == *only);
            assert!(
                !points.is_empty(),
                "this scenario has no crash point {only:?}; unset {VARIABLE}, or name the test"
            );
        } else if points.len() > self.sample {
            let random = SplitMix(self.seed.into());
            points.sort_by_cached_key(|_| random.next_u64());
            points.truncate(self.sample);
        }
        points
    }

    fn name(&self, (passed, at): Point) -> String {
        let at = match at {
            CrashAt::Other(node) => format!("node{node}"),
            own => format!("{own:?}").to_lowercase(),
        };
        format!("{}:{}:{at}", self.seed, passed + 1)
    }

    /// Returns the write of the crash, or without a point all writes.
    async fn trial(
        &self,
        point: Option<Point>,
        scenario: &impl AsyncFn(&Trial),
    ) -> Result<Vec<TrappedWrite>, CrashFailure> {
        let trial = Trial { cluster: Box::pin(self.start()).await, point, trap: Mutex::default() };
        let ended = AssertUnwindSafe(Box::pin(scenario(&trial))).catch_unwind().await;
        let mut writes = trial.trap.lock().as_ref().map(Trap::hits).unwrap_or_default();
        let Err(panic) = ended else { return Ok(writes) };
        let text =
            panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        Err(CrashFailure {
            point: point.map(|point| self.name(point)),
            write: point.and(writes.pop()),
            message: text.unwrap_or("a panic without a message").to_owned(),
        })
    }

    async fn start(&self) -> Cluster {
        let world = seeded_world(self.seed);
        let started = async {
            let backing = OptionFuture::from(self.new_store.as_ref().map(|new| new())).await.transpose()?;
            let mut cluster = Cluster::start_in(world, backing, 0, self.describe.clone()).await?;
            cluster.seed_random(self.seed);
            cluster.add_caller().await?;
            for _ in 0..self.hosts {
                cluster.add().await?;
            }
            // The first host has all shards until they are spread.
            pass(cluster.faults.failover).await;
            Ok::<_, StartError>(cluster)
        };
        started.await.unwrap_or_else(|error| panic!("a node cannot start: {error}"))
    }
}

impl Trial {
    /// Awaits `work`, with this run's crash at one of its writes, or at one of the second that follows. It returns after
    /// the failover, so that the scenario can check what is left.
    ///
    /// # Panics
    /// At the second call in one run.
    pub async fn with_crash<T>(&self, work: impl Future<Output = T>) -> T {
        let trap = match self.point {
            Some((passed, at)) => self.inject(Writes::any().skip(passed), StoreFault::Crash(at)),
            None => self.inject(Writes::any().times(usize::MAX), StoreFault::Delay(Duration::ZERO)),
        };
        let released = trap.0.released.clone();
        assert!(self.trap.lock().replace(trap).is_none(), "call `with_crash` once, around all the work");
        let done = work.await;
        pass(AFTERMATH).await;
        released.cancel();
        pass(self.faults.failover).await;
        done
    }
}

impl Deref for Trial {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl fmt::Display for CrashFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { point, write, message } = self;
        let Some(point) = point else { return write!(f, "the scenario fails without any crash: {message}") };
        write!(f, "the scenario fails at crash point {point}")?;
        if let Some(TrappedWrite { node, grains }) = write {
            let grains: Vec<_> = grains.iter().map(ToString::to_string).collect();
            write!(f, ", where node {node} writes {}", grains.join(" and "))?;
        }
        write!(f, ": {message}\nrepeat it: run this test with {VARIABLE}={point}")
    }
}

impl std::error::Error for CrashFailure {}
