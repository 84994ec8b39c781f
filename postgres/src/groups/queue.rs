//! The queue of the group commit. A lane takes all operations that have arrived while its last statement ran.
//!
//! If a lock or one operation's bad value stops a statement, each operation of the group is retried alone. Retries have
//! lanes of their own, so later groups do not queue behind them.

use std::{sync::Arc, time::Duration};

use millet_core::{BootTime, limits, store::StoreError, wait::yield_once};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::crowd::Linger;
use crate::{
    error::{Failure, Verdict},
    pool::Pool,
};

/// The capacity of one queue. Further operations are `Unavailable`.
const QUEUE_BYTES: usize = 128 * 1024 * 1024;
/// The fixed size that each operation adds to its values. So a group has at most `BATCH_OPS` operations.
const OPERATION_BYTES: usize = GROUP_BYTES / limits::BATCH_OPS;
/// A group takes no further operation after so many bytes.
const GROUP_BYTES: usize = 1024 * 1024;
/// An operation that is still queued after this time is `Unavailable`.
const QUEUE_TIME: Duration = Duration::from_secs(5);

/// The outcome of a statement: a result for each operation, or the failure of them all.
pub(crate) type Answers<T> = Result<Vec<Result<T, StoreError>>, Failure>;

/// A kind of request that can share a statement with others of its kind.
pub(crate) trait Operation: Send + Sync + Sized + 'static {
    type Output: Send;
    /// Whether it may change the database. If not, the outcome of a failed statement is never unknown.
    const WRITES: bool = true;

    /// Its variable size, which counts toward the limits of queue and group.
    fn bytes(&self) -> usize {
        0
    }

    /// Its sort key within a group. Rows are locked in this order.
    fn lock_order(&self) -> impl Ord;

    /// Sends a sorted group. It may answer only the first operations, and leave the others undone.
    fn send(pool: &Pool, group: &[&Self]) -> impl Future<Output = Answers<Self::Output>> + Send;
}

/// The queue of one kind of operation. Its lanes end when it is dropped.
pub(crate) struct Queue<O: Operation> {
    pool: Arc<Pool>,
    capacity: Arc<Semaphore>,
    linger: Arc<Linger>,
    grouped: mpsc::Sender<Job<O>>,
    /// Keeps the retry lanes alive. The lanes themselves hold only weak senders.
    _retries: mpsc::Sender<Job<O>>,
}

/// A queued operation, with its share of the queue's capacity.
struct Job<O: Operation> {
    operation: O,
    deadline: BootTime,
    reply: oneshot::Sender<Result<O::Output, StoreError>>,
    capacity: OwnedSemaphorePermit,
}

/// A task that runs one statement at a time.
struct Lane<O: Operation> {
    pool: Arc<Pool>,
    jobs: Arc<Mutex<mpsc::Receiver<Job<O>>>>,
    /// `None` in a retry lane, which sends each operation alone.
    linger: Option<Arc<Linger>>,
    retries: mpsc::WeakSender<Job<O>>,
}

impl<O: Operation> Queue<O> {
    pub(crate) fn start(pool: &Arc<Pool>) -> Self {
        let [(grouped, groups), (retries, retry_jobs)] =
            [(); 2].map(|()| mpsc::channel(QUEUE_BYTES / OPERATION_BYTES));
        // Few lanes make large groups, and leave connections for the other kinds.
        let lane_count = pool.endpoint.settings.pool_size.div_ceil(4);
        let linger = Arc::new(Linger::new(lane_count));
        for (jobs, linger) in [(groups, Some(&linger)), (retry_jobs, None)] {
            let jobs = Arc::new(Mutex::new(jobs));
            for _ in 0..lane_count {
                let (jobs, linger) = (jobs.clone(), linger.cloned());
                let lane = Lane { pool: pool.clone(), jobs, linger, retries: retries.downgrade() };
                pool.endpoint.deps.spawner.spawn("postgres-lane", Box::pin(lane.run()));
            }
        }
        Self {
            pool: pool.clone(),
            capacity: Arc::new(Semaphore::new(QUEUE_BYTES)),
            linger,
            grouped,
            _retries: retries,
        }
    }

    /// Queues an operation, and waits for its outcome. If the future is dropped, the operation may still be sent.
    pub(crate) async fn submit(&self, operation: O) -> Result<O::Output, StoreError> {
        let bytes = (OPERATION_BYTES + operation.bytes()) as u32;
        let capacity = self.capacity.clone().try_acquire_many_owned(bytes).map_err(|_| overloaded())?;
        let (reply, answer) = oneshot::channel();
        let job = Job { operation, deadline: self.pool.now().after(QUEUE_TIME), reply, capacity };
        self.grouped.try_send(job).map_err(|_| overloaded())?;
        let _caller = self.linger.add_caller();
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
            group.sort_by(|a, b| a.operation.lock_order().cmp(&b.operation.lock_order()));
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

    /// Waits for an operation, and takes those behind it. Drops the expired and the abandoned. `None`: the queue is
    /// gone.
    async fn next_group(&self) -> Option<Vec<Job<O>>> {
        let mut jobs = self.jobs.lock().await;
        let mut next = Some(jobs.recv().await?);
        // Callers that were answered together are about to submit again. Let them run first.
        yield_once().await;
        if let Some(linger) = &self.linger {
            linger.wait_for_group(|| 1 + jobs.len()).await;
        }
        let (mut group, mut bytes, now) = (Vec::new(), 0, self.pool.now());
        while let Some(job) = next {
            if now >= job.deadline || job.reply.is_closed() {
                job.answer(Err(overloaded()));
            } else {
                bytes += job.capacity.num_permits();
                group.push(job);
            }
            next = if self.linger.is_some() && bytes < GROUP_BYTES { jobs.try_recv().ok() } else { None };
        }
        debug_assert!(group.len() <= limits::BATCH_OPS, "the limit in bytes bounds a group's operations");
        debug_assert!(self.linger.is_some() || group.len() <= 1, "a retry is sent alone");
        Some(group)
    }

    /// Sends the operations of a failed statement to the retry lanes, or answers them with its error.
    fn fail(&self, group: Vec<Job<O>>, failure: &Failure) {
        let is_retryable = match failure.verdict() {
            Verdict::Contended => true,
            Verdict::Invalid => group.len() > 1,
            Verdict::Outdated | Verdict::NotDone | Verdict::Unknown => false,
        };
        let error = if O::WRITES { failure.clone().into() } else { failure.clone().of_read() };
        let (retries, now) = (self.retries.upgrade().filter(|_| is_retryable), self.pool.now());
        for job in group {
            // Only contention ends at the deadline: an operation must not get the error of another's bad value.
            let is_expired = now >= job.deadline && failure.verdict() == Verdict::Contended;
            match retries.as_ref().filter(|_| !is_expired).and_then(|retries| retries.try_reserve().ok()) {
                Some(slot) => {
                    self.pool.history.lock().stats.repeats += 1;
                    slot.send(job);
                }
                None => job.answer(Err(error.clone())),
            }
        }
    }
}

fn overloaded() -> StoreError {
    StoreError::Unavailable("PostgreSQL does not keep up; check its load, its locks and its replicas".into())
}
