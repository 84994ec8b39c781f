//! What is done under a grain's token, with its stores and its reminders.

use std::time::Duration;

use futures::channel::oneshot;
use millet_core::{
    ErrorKind, PlatformError,
    store::{MessageId, Stored},
};
use millet_runtime::{
    Detached, NotWritten,
    commit::OperatorWrite,
    data::{self, Holder, HostedGrain, Job},
};

use super::{
    check,
    refusals::StoredRefusal,
    replace::{self, Replaced},
};
use crate::{
    data::{
        erase::{self, ErasedGrain},
        error::DataError,
        expiry::{self, Expiry},
        import::{
            piece::{ImportOptions, Outcome, Piece},
            plan::Plan,
        },
        replace::Image,
        stores::{DEFAULT, Held, Stores},
        work::{
            self,
            grain::Entry,
            verdict::{WorkCounts, WorkOptions},
        },
    },
    reminders::Untyped,
};

/// How long a job waits for the grain's running turn and its last save.
const BEGIN_WITHIN: Duration = Duration::from_secs(30);
/// A grain that erases itself is normally gone before its reminder is due.
const BACKSTOP_MS: u64 = 2_000;
/// An imported expiry waits at least so long, so that it does not erase a grain whose import is not finished.
const IMPORT_GRACE_MS: u64 = 3_600_000;

/// A grain that this node holds.
pub(super) struct HeldGrain {
    pub(super) grain: HostedGrain,
    holder: Holder,
    stores: Stores,
}

/// Orders `job` at once; it runs between two activations. The future only waits for its result. The outer error is the
/// runtime's, and the directory follows it if the grain is elsewhere.
pub(super) fn order<T, F, J>(
    grain: &HostedGrain,
    job: J,
) -> impl Future<Output = Result<Result<T, DataError>, ErrorKind>> + use<T, F, J>
where
    T: Send + 'static,
    F: Future<Output = Result<T, DataError>> + Send,
    J: FnOnce(HeldGrain) -> F + Send + 'static,
{
    let ((tell, told), hosted) = (oneshot::channel(), grain.clone());
    let job: Job = Box::new(|holder| {
        Box::pin(async move {
            let result = job(HeldGrain::new((hosted, holder))).await;
            let has_succeeded = result.is_ok();
            let _caller_has_left = tell.send(result);
            has_succeeded
        })
    });
    let ordered = grain.order(job, BEGIN_WITHIN);
    async move {
        if let Ok(result) = told.await {
            return Ok(result);
        }
        let refusal = match ordered {
            Ok(refused) => refused.await.ok(),
            Err(why) => Some(why),
        };
        match refusal {
            Some(NotWritten::Refused(kind)) => Err(kind),
            Some(why) => Ok(Err(DataError::Interrupted(why.to_string()))),
            None => Err(ErrorKind::Unknown { why: "the lease has ended, or a store has panicked".into() }),
        }
    }
}

/// The stored expiry, if it is due. One that is not due yet is an error, so that its reminder calls again.
pub(super) fn due(stored: &Stored, node: &Detached) -> Result<Option<Expiry>, DataError> {
    let expiry = Expiry::of(stored)?;
    match expiry.map_or(0, |expiry| expiry.at_ms.saturating_sub(node.clock().wall_ms())) {
        0 => Ok(expiry),
        left_ms => Err(DataError::Refused(format!("the grain expires only in {left_ms} ms"))),
    }
}

impl HeldGrain {
    pub(super) fn new((grain, holder): (HostedGrain, Holder)) -> Self {
        Self { stores: Stores::new(data::stores(&grain.node)), grain, holder }
    }

    pub(super) async fn import(self, piece: Piece, options: ImportOptions) -> Result<Outcome, DataError> {
        let stores = self.recording_except(OperatorWrite::Import, self.copied_topics(&piece, options).await?);
        let plan = Plan::new(&stores, &self.grain.id, Some(self.holder.token), &piece, options).await?;
        let expiry = plan.entries().find_map(|entry| check::expiry_of(entry).transpose()).transpose()?;
        if let Some(expiry) = expiry {
            self.remind(expiry.at_ms.max(self.now_ms() + IMPORT_GRACE_MS)).await?;
        }
        plan.write(self.held()).await
    }

    /// The topics that are not told of this piece. A value that replaces another is news to every topic.
    async fn copied_topics<'a>(
        &self,
        piece: &'a Piece,
        options: ImportOptions,
    ) -> Result<&'a [String], DataError> {
        if options.overwrite && !piece.copied_topics.is_empty() && self.grain.history.is_some() {
            let plan =
                Plan::new(&self.stores, &self.grain.id, Some(self.holder.token), piece, options).await?;
            if plan.overwritten().next().is_some() {
                return Ok(&[]);
            }
        }
        Ok(&piece.copied_topics)
    }

    pub(super) async fn replace(self, image: Image, options: ImportOptions) -> Result<Replaced, DataError> {
        replace::replace(
            &self.grain,
            &self.recording(OperatorWrite::Import),
            Some(self.held()),
            image,
            options,
        )
        .await
    }

    pub(super) async fn forget_refusal(self, refusal: StoredRefusal) -> Result<bool, DataError> {
        let stores = self.recording(OperatorWrite::State);
        let Some(plan) = refusal.removal(&stores, &self.grain.id, Some(self.holder.token)).await? else {
            return Ok(false);
        };
        plan.write(self.held()).await.map(|()| true)
    }

    pub(super) async fn import_work(
        self,
        entries: Vec<Entry>,
        options: WorkOptions,
    ) -> Result<WorkCounts, DataError> {
        let (out, store, grain) = (&self.holder.out, &**self.stores.named(DEFAULT)?, &self.grain.id);
        work::grain::Piece { out, store, grain, entries: &entries }.store(self.held(), options).await
    }

    pub(super) async fn erase(self) -> Result<ErasedGrain, DataError> {
        self.probe(Expiry::FINAL, Some(erase::ERASED)).await?;
        self.remove_all().await
    }

    /// Comes before every step of an erasure that cannot be taken back.
    pub(super) async fn probe(&self, expiry: Expiry, trace: Option<&str>) -> Result<(), DataError> {
        erase::spare_tasks(&self.stores, (&self.grain.id, Some(self.holder.token)), expiry).await?;
        Ok(erase::probe(&self.stores, self.held(), trace).await?)
    }

    /// The reminders go first, so that none wakes the erased grain. That of the expiry stays until all is done.
    async fn remove_all(self) -> Result<ErasedGrain, DataError> {
        let (declared, reminders) = (check::declared(&self.grain, &self.stores)?, self.reminders());
        let (last, first): (Vec<_>, Vec<_>) =
            reminders.names().await?.into_iter().partition(|name| name == expiry::NAME);
        for name in &first {
            reminders.cancel(name).await?;
        }
        let erased = erase::erase(&self.stores, self.held(), &declared).await?;
        for name in &last {
            reminders.cancel(name).await?;
        }
        tracing::debug!(grain = %self.grain.id, ?erased, "erased");
        Ok(ErasedGrain { reminder_count: (first.len() + last.len()) as u64, ..erased })
    }

    /// Erases the grain if its stored time has come. No activation can renew it meanwhile.
    pub(super) async fn expire(self) -> Result<(), DataError> {
        let store = &**self.stores.named(DEFAULT)?;
        let stored = store.open(&self.grain.id, expiry::NAME, self.holder.token).await?;
        let Some(expiry) = due(&stored, &self.grain.node)? else {
            return Ok(erase::remove_void_tables(store, self.held()).await?);
        };
        // The log shows other expiries by their state.
        self.probe(expiry, (expiry == Expiry::FINAL).then_some(erase::ERASED_ITSELF)).await?;
        // Or a grain that is half erased could renew.
        expiry::write(store, self.held(), stored, Some(Expiry::FINAL)).await?;
        self.report_messages().await?;
        self.remove_all().await.map(drop)
    }

    /// No caller hears what an expiry removes, and the senders count on their messages.
    async fn report_messages(&self) -> Result<(), DataError> {
        let (store, grain) = (&**self.stores.named(DEFAULT)?, &self.grain.id);
        if store.has_tables() {
            let counts =
                millet_runtime::commit::sweeps::count(store, grain, MessageId::default(), self.now_ms())
                    .await?;
            if counts.total() > 0 {
                tracing::warn!(%grain, messages = counts.total(), "a grain is erased with messages that have not run");
            }
        }
        Ok(())
    }

    /// Sets or cancels the expiry. A stored time always has its reminder: that is set before it, and removed after it.
    pub(super) async fn set_expiry(&self, expiry: Option<Expiry>) -> Result<(), PlatformError> {
        let store = &**self.stores.named(DEFAULT)?;
        let stored =
            store.open(&self.grain.id, expiry::NAME, self.holder.token).await.map_err(DataError::from)?;
        let mut is_reminder_left = false;
        // Each of these calls leaves only under a valid lease, so it is also the exit check of the write (R12).
        match expiry {
            _ if Expiry::of(&stored)? == Some(Expiry::FINAL) => self.remind(self.now_ms()).await?,
            Some(Expiry::FINAL) => self.remind(self.now_ms() + BACKSTOP_MS).await?,
            Some(Expiry { at_ms }) => self.remind(at_ms).await?,
            None => is_reminder_left = self.reminders().names().await?.contains(&expiry::NAME.into()),
        }
        // A reminder without a time may have an interrupted erasure to finish. It ends by itself.
        is_reminder_left &= Expiry::of(&stored)?.is_some();
        expiry::write(store, self.held(), stored, expiry).await?;
        if is_reminder_left { self.reminders().cancel(expiry::NAME).await } else { Ok(()) }
    }

    pub(super) fn now_ms(&self) -> u64 {
        self.grain.node.clock().wall_ms()
    }

    async fn remind(&self, due_ms: u64) -> Result<(), PlatformError> {
        self.reminders().set(expiry::NAME, data::METHOD, self.holder.version, due_ms).await
    }

    fn reminders(&self) -> Untyped<'_> {
        Untyped { out: &self.holder.out, grain: &self.grain.id, by: self.holder.token.epoch }
    }

    /// The stores for a command whose writes get their entries, if the type has history or indexes (H1, K3).
    pub(super) fn recording(&self, command: OperatorWrite) -> Stores {
        self.recording_except(command, &[])
    }

    pub(super) fn recording_restore(&self, others: &[String]) -> Stores {
        let history = self.holder.history.as_ref();
        self.stores.with_recording(history.and_then(|active| active.recording_restore(others)))
    }

    fn recording_except(&self, command: OperatorWrite, topics: &[String]) -> Stores {
        let history = self.holder.history.as_ref();
        self.stores.with_recording(history.and_then(|active| active.recording_except(command, topics)))
    }

    pub(super) fn held(&self) -> Held<'_> {
        Held { grain: &self.grain.id, shard: self.holder.shard, token: self.holder.token }
    }
}
