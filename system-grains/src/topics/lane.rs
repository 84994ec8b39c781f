//! Joins a node's concurrent publishes to one partition into one call, and so into one turn and one row.
//!
//! One call is under way while the next gathers. The publishers drive the calls, so a call that all have left is dropped.

use std::sync::Arc;

use futures::future::{FutureExt as _, Shared, WeakShared};
use millet_core::{BoxFuture, PlatformError, limits};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::topics::{
    log::{BATCH_BYTES, Record, bytes_of},
    overloaded,
};

/// The calls that gather, wait or are under way. The next publish is `Overloaded`.
const CALLS: usize = 64;

/// Gives the offset of its first message.
type Call = BoxFuture<'static, Result<u64, PlatformError>>;

/// Calls the partition.
pub(crate) type Append = Box<dyn FnOnce(Vec<Record>) -> Call + Send>;

/// The way from one node to one partition.
pub(crate) struct Lane {
    last: Mutex<Option<Gathering>>,
    places: Arc<Semaphore>,
    under_way: Arc<Semaphore>,
}

struct Gathering {
    call: WeakShared<Call>,
    /// `None` once the call has left.
    records: Arc<Mutex<Option<Vec<Record>>>>,
    bytes: usize,
}

impl Lane {
    pub(crate) fn new() -> Self {
        Self {
            last: Mutex::default(),
            places: Arc::new(Semaphore::new(CALLS)),
            under_way: Arc::new(Semaphore::new(1)),
        }
    }

    /// Returns the offset of the first message. `prepare` runs only if the messages begin a call.
    pub(crate) async fn append(
        &self,
        prepare: impl FnOnce() -> Result<Append, PlatformError>,
        mut records: Vec<Record>,
    ) -> Result<u64, PlatformError> {
        let (call, index) = {
            let mut last = self.last.lock();
            match last.as_mut().and_then(|last| last.join(&mut records)) {
                Some(joined) => joined,
                None => (self.open(&mut last, prepare()?, records)?, 0),
            }
        };
        Ok(call.await? + index)
    }

    fn open(
        &self,
        last: &mut Option<Gathering>,
        append: Append,
        records: Vec<Record>,
    ) -> Result<Shared<Call>, PlatformError> {
        let behind = || overloaded("earlier publishes of this node still wait for the partition".into());
        let place = self.places.clone().try_acquire_owned().map_err(|_| behind())?;
        let (bytes, records) = (bytes_of(&records), Arc::new(Mutex::new(Some(records))));
        let (gathered, under_way) = (records.clone(), self.under_way.clone());
        let call = async move {
            let permit = tokio::time::timeout(limits::DEFAULT_DEADLINE, under_way.acquire()).await;
            // Lets in the publishers that the last call has just answered.
            tokio::task::yield_now().await;
            let records = gathered.lock().take().unwrap_or_default();
            let _held = (place, permit.map_err(|_| behind())?);
            append(records).await
        };
        let call = call.boxed().shared();
        *last = call.downgrade().map(|call| Gathering { call, records, bytes });
        Ok(call)
    }
}

impl Gathering {
    /// Takes the messages if it can. Returns its call, and the number of messages ahead of them.
    fn join(&mut self, records: &mut Vec<Record>) -> Option<(Shared<Call>, u64)> {
        let (call, bytes) = (self.call.upgrade()?, self.bytes + bytes_of(records));
        let mut gathered = self.records.lock();
        let gathered = gathered.as_mut().filter(|_| bytes <= BATCH_BYTES)?;
        let index = gathered.len() as u64;
        gathered.append(records);
        self.bytes = bytes;
        Some((call, index))
    }
}
