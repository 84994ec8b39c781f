//! Forms groups of whatever has arrived while the last statement ran. Only in a `crowd` does one wait for company.
//! If one operation stops a statement, all of its group go again alone, beside the later groups.

use std::{sync::Arc, time::Duration};

use millet_core::{BootTime, limits, store::StoreError, wait::yield_once};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::crowd::Crowd;
use crate::{
    error::{Failure, Verdict},
    pool::Pool,
};

/// What may wait in one queue. Beyond it, operations are `Unavailable`.
const QUEUE_BYTES: usize = 128 * 1024 * 1024;
/// What an operation counts beside its values. It also bounds the operations of a group.
const OPERATION_BYTES: usize = GROUP_BYTES / limits::BATCH_OPS;
/// A group takes no further operation after so many bytes.
const GROUP_BYTES: usize = 1024 * 1024;
/// An operation that could not be done for so long is `Unavailable`.
const QUEUE_TIME: Duration = Duration::from_secs(5);

pub(crate) type Answers<T> = Result<Vec<Result<T, StoreError>>, Failure>;

pub(crate) trait Operation: Send + Sync + Sized + 'static {
    type Output: Send;
    const WRITES: bool = true;

    fn bytes(&self) -> usize {
        0
    }

    /// Its place in the order in which rows are locked.
    fn place(&self) -> impl Ord;

    /// Sends a sorted group. It may answer only the first operations, and leave the others undone.
    fn send(pool: &Pool, group: &[&Self]) -> impl Future<Output = Answers<Self::Output>> + Send;
}

/// Its tasks end when it is dropped.
pub(crate) struct Queue<O: Operation> {
    pool: Arc<Pool>,
    room: Arc<Semaphore>,
    crowd: Arc<Crowd>,
    grouped: mpsc::Sender<Job<O>>,
    _alone: mpsc::Sender<Job<O>>,
}

struct Job<O: Operation> {
    operation: O,
    until: BootTime,
    reply: oneshot::Sender<Result<O::Output, StoreError>>,
    room: OwnedSemaphorePermit,
}

/// Runs one statement at a time.
struct Lane<O: Operation> {
    pool: Arc<Pool>,
    jobs: Arc<Mutex<mpsc::Receiver<Job<O>>>>,
    /// `None` in a lane that sends each operation alone.
    crowd: Option<Arc<Crowd>>,
    alone: mpsc::WeakSender<Job<O>>,
}

impl<O: Operation> Queue<O> {
    pub(crate) fn start(pool: &Arc<Pool>) -> Self {
        let [(grouped, groups), (alone, singles)] =
            [(); 2].map(|()| mpsc::channel(QUEUE_BYTES / OPERATION_BYTES));
        // Few lanes make large groups, and leave connections for the other kinds.
        let lane_count = pool.endpoint.settings.pool_size.div_ceil(4);
        let crowd = Arc::new(Crowd::new(lane_count));
        for (jobs, crowd) in [(groups, Some(&crowd)), (singles, None)] {
            let jobs = Arc::new(Mutex::new(jobs));
            for _ in 0..lane_count {
                let (jobs, crowd) = (jobs.clone(), crowd.cloned());
                let lane = Lane { pool: pool.clone(), jobs, crowd, alone: alone.downgrade() };
                pool.endpoint.deps.spawner.spawn("postgres-lane", Box::pin(lane.run()));
            }
        }
        Self {
            pool: pool.clone(),
            room: Arc::new(Semaphore::new(QUEUE_BYTES)),
            crowd,
            grouped,
            _alone: alone,
        }
    }

    pub(crate) async fn submit(&self, operation: O) -> Result<O::Output, StoreError> {
        let bytes = (OPERATION_BYTES + operation.bytes()) as u32;
        let room = self.room.clone().try_acquire_many_owned(bytes).map_err(|_| overloaded())?;
        let (reply, answer) = oneshot::channel();
        let job = Job { operation, until: self.pool.now().after(QUEUE_TIME), reply, room };
        self.grouped.try_send(job).map_err(|_| overloaded())?;
        let _present = self.crowd.join();
        answer.await.unwrap_or_else(|_| Err(StoreError::Unknown("the store has stopped".into())))
    }
}

impl<O: Operation> Job<O> {
    fn answer(self, answer: Result<O::Output, StoreError>) {
        let _caller_may_be_gone = self.reply.send(answer);
    }
}

impl<O: Operation> Lane<O> {
    async fn run(self) {
        while let Some(mut group) = self.next_group().await {
            group.sort_by(|a, b| a.operation.place().cmp(&b.operation.place()));
            while !group.is_empty() {
                let operations: Vec<_> = group.iter().map(|job| &job.operation).collect();
                match O::send(&self.pool, &operations).await {
                    Ok(answers) => {
                        self.pool.history.lock().stats.operations += answers.len() as u64;
                        let answered = group.drain(..answers.len().clamp(1, group.len()));
                        answered.zip(answers).for_each(|(job, answer)| job.answer(answer));
                    }
                    Err(failure) => self.fail(std::mem::take(&mut group), &failure),
                }
            }
        }
    }

    async fn next_group(&self) -> Option<Vec<Job<O>>> {
        let mut jobs = self.jobs.lock().await;
        let mut next = Some(jobs.recv().await?);
        // Callers that were woken together come back together.
        yield_once().await;
        if let Some(crowd) = &self.crowd {
            crowd.gather(|| 1 + jobs.len()).await;
        }
        let (mut group, mut bytes, now) = (Vec::new(), 0, self.pool.now());
        while let Some(job) = next {
            if now >= job.until || job.reply.is_closed() {
                job.answer(Err(overloaded()));
            } else {
                bytes += job.room.num_permits();
                group.push(job);
            }
            next = if self.crowd.is_some() && bytes < GROUP_BYTES { jobs.try_recv().ok() } else { None };
        }
        Some(group)
    }

    fn fail(&self, group: Vec<Job<O>>, failure: &Failure) {
        let goes_again = match failure.verdict() {
            Verdict::Contended => true,
            Verdict::Invalid => group.len() > 1,
            Verdict::Outdated | Verdict::NotDone | Verdict::Unknown => false,
        };
        let error = if O::WRITES { failure.clone().into() } else { failure.clone().of_read() };
        let (alone, now) = (self.alone.upgrade().filter(|_| goes_again), self.pool.now());
        for job in group {
            // Another's bad value is never this operation's error.
            let is_over = now >= job.until && failure.verdict() == Verdict::Contended;
            match alone.as_ref().filter(|_| !is_over).and_then(|alone| alone.try_reserve().ok()) {
                Some(place) => {
                    self.pool.history.lock().stats.repeats += 1;
                    place.send(job);
                }
                None => job.answer(Err(error.clone())),
            }
        }
    }
}

fn overloaded() -> StoreError {
    StoreError::Unavailable("PostgreSQL does not keep up; check its load, its locks and its replicas".into())
}
