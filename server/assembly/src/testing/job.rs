//! Runs a job in a test's cluster, as `milletctl job` does.

use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{CallError, Clock, ErrorKind, GrainType, Key, Method, PlatformError, Service};
use millet_directory::{Directory, Owners as _};
use millet_system_grains::{
    data::DataError,
    jobs::{BATCH, Call, Change, JobRef, JobService, ListPart, MAX_RATE, Pace, Progress, State},
};

use super::{Cluster, PATIENCE, pass};

/// The defaults of `milletctl job start`.
const PACE: Pace = Pace { rate: 100, max_failures: 100 };
/// Between two looks at a job.
const LOOK: Duration = Duration::from_millis(200);

/// A job, started or not. It fails once the node that it asks has gone.
pub struct Job {
    grain: JobRef,
    directory: Weak<Directory>,
    clock: Arc<dyn Clock>,
    pace: Pace,
}

/// How far a [`Job`] is.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct JobStatus {
    /// Whether every call has succeeded or failed.
    pub is_done: bool,
    /// The calls that have succeeded.
    pub succeeded: u64,
    /// The key of each grain whose call has failed, with the error.
    pub failures: Vec<(String, String)>,
    /// Why it has paused itself, or does not go on.
    pub problem: Option<String>,
}

impl Cluster {
    /// The job with this id, from the first node that still runs. Its arguments are of that node's build.
    ///
    /// # Panics
    /// If no node runs, or the id is empty or too long for a key.
    #[track_caller]
    pub fn job(&self, id: &str) -> Job {
        let (node, key) = (self.first_running(), Key::text(id).expect("the id is a valid key"));
        let directory = Arc::downgrade(node.directory());
        Job { grain: node.get::<JobService>(key), directory, clock: self.clock.clone(), pace: PACE }
    }
}

impl Job {
    /// Has it start with so many calls a second, 1 to 10,000, instead of 100.
    ///
    /// # Panics
    /// With another number.
    #[must_use]
    #[track_caller]
    pub fn rate(self, rate: u32) -> Self {
        assert!((1..=MAX_RATE).contains(&rate), "the rate is 1 to {MAX_RATE} calls a second");
        Self { pace: Pace { rate, ..self.pace }, ..self }
    }

    /// Calls `M` on all stored grains of its type. The same start again changes nothing.
    ///
    /// # Errors
    /// `M` takes `&self`, or the id has another call or list.
    pub async fn start_on_all<M: Method>(&self, args: M::Args) -> Result<(), DataError> {
        let args = M::encode_args(&args).map_err(PlatformError::new)?;
        self.start(Call { args, ..self.call::<M>()? }, Vec::new()).await
    }

    /// Calls `M` on these grains, each with its own arguments.
    ///
    /// # Errors
    /// As [`start_on_all`](Self::start_on_all), and if the list names a grain twice.
    pub async fn start_on<M: Method>(
        &self,
        list: impl IntoIterator<Item = (impl Into<Key>, M::Args)>,
    ) -> Result<(), DataError> {
        let encode = |(key, args): (_, M::Args)| Ok((Into::<Key>::into(key), M::encode_args(&args)?));
        let list: Result<Vec<_>, ErrorKind> = list.into_iter().map(encode).collect();
        let list = list.map_err(PlatformError::new)?;
        self.start(Call { listed: Some(list.len() as u64), ..self.call::<M>()? }, list).await
    }

    /// Waits until the job is done or paused, or has ended no call for a minute.
    ///
    /// # Errors
    /// There is no such job, or it has not answered for a minute.
    pub async fn wait(&self) -> Result<JobStatus, DataError> {
        let (mut ended_count, mut since) = (0, self.clock.boottime());
        loop {
            let found = self.progress().await;
            let is_late = self.clock.boottime().since(since) >= PATIENCE;
            match found {
                Ok(progress) if progress.succeeded + progress.failed > ended_count => {
                    (ended_count, since) = (progress.succeeded + progress.failed, self.clock.boottime());
                }
                Ok(progress) if is_at_rest(&progress) || is_late => {
                    return self.status(progress).await;
                }
                Err(error) if !matches!(error, DataError::Interrupted(_)) || is_late => {
                    return Err(error);
                }
                Ok(_) | Err(_) => pass(LOOK).await,
            }
        }
    }

    /// Runs the failed calls again, and resumes.
    ///
    /// # Errors
    /// There is no such job.
    pub async fn retry(&self) -> Result<(), DataError> {
        self.progress().await?;
        self.grain.change(Change::Retry, None).await.map_err(refusal)
    }

    fn call<M: Method>(&self) -> Result<Call, DataError> {
        if M::INFO.shared {
            return Err(DataError::Invalid("a job calls methods that take `&mut self`".into()));
        }
        let ty = GrainType::of_service(M::Service::NAME).map_err(PlatformError::new)?;
        let version =
            self.directory.upgrade().and_then(|directory| directory.needed_version(&ty)).unwrap_or(1);
        let (keys, method) = (M::Service::KEYS, M::INFO.name.into());
        Ok(Call { ty, keys, method, args: Bytes::new(), version, listed: None })
    }

    async fn start(&self, call: Call, list: Vec<(Key, Bytes)>) -> Result<(), DataError> {
        let mut seen = BTreeSet::new();
        if let Some((key, _)) = list.iter().find(|(key, _)| key.kind() != call.keys || !seen.insert(key)) {
            return Err(DataError::Invalid(format!(
                "{key} is no key of {}, or is in the list twice",
                call.ty
            )));
        }
        for offset in (0..list.len().max(1)).step_by(BATCH) {
            let part = list.iter().skip(offset).take(BATCH);
            let targets = part.map(|(key, args)| (key.to_string(), Some(args.clone()))).collect();
            let part = ListPart { offset: offset as u64, targets };
            self.grain.start(call.clone(), self.pace, list.len() as u64, part).await.map_err(refusal)?;
        }
        Ok(())
    }

    async fn progress(&self) -> Result<Progress, DataError> {
        let found = self.grain.status().await.map_err(PlatformError::from)?;
        Ok(found.ok_or_else(|| DataError::Invalid("there is no such job; start it first".into()))?.1)
    }

    async fn status(&self, progress: Progress) -> Result<JobStatus, DataError> {
        let Progress { state, succeeded, problem, .. } = progress;
        let mut status =
            JobStatus { is_done: state == State::Done, succeeded, failures: Vec::new(), problem };
        loop {
            let after = status.failures.last().map(|(key, _)| key.clone());
            let page = self.grain.failures(after).await.map_err(PlatformError::from)?;
            if page.is_empty() {
                return Ok(status);
            }
            status.failures.extend(page);
        }
    }
}

fn is_at_rest(progress: &Progress) -> bool {
    progress.state != State::Running && progress.under_way.is_empty()
}

fn refusal(error: CallError<String>) -> DataError {
    match error {
        CallError::App(why) => DataError::Refused(why),
        CallError::Platform(error) => error.into(),
    }
}
