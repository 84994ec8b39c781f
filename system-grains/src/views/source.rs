//! The task behind one watched view of one activation.
//!
//! It computes the view by an ordinary call. That call waits for transactions, and its answer for commits. The activation
//! has started before the call and passes the exit check after it, so no other activation can have answered.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use millet_codec::patch::Value;
use millet_commit::watch::Watched;
use millet_core::{
    BootTime, CallError, Chain, Envelope, ErrorKind, GrainId, MethodId, Outcome, RequestId, SessionId,
    marks::Audience, sabotage, wait::Backoff,
};
use millet_edge::{
    budget::{Pressure, Share},
    limits::CALL_DEADLINE,
    protocol::{Request as _, context},
    view::{
        Changed, REFRESH, VIEW_BYTES, ViewName,
        by_user::FullRead,
        draft::{Draft, Drafts, PLACEHOLDER},
        failure,
    },
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::sleep,
};

use crate::views::{
    Declared, Deps, READS,
    frames::Frame,
    shown::{Computed, Shown},
};

/// Between two computations, and more for each byte of the result. The turns in that time make one patch.
const PAUSE: Duration = Duration::from_millis(10);
const PAUSE_PER_BYTE: Duration = Duration::from_nanos(200);
/// The same for each byte that parts take in memory, with the lists of who sees them.
const PAUSE_PER_DRAFT_BYTE: Duration = Duration::from_nanos(50);
/// A source that no gateway has read for this long ends.
const UNREAD: Duration = REFRESH.saturating_add(Duration::from_secs(10));
/// What a source counts as beside its value and patches: an estimate.
const OWN_BYTES: usize = 2048;
/// Tries to tell a gateway of a change. If all fail, it reads by itself within [`REFRESH`].
const TRIES: u32 = 6;
const BACKOFF: Backoff = Backoff::from_millis(100, 2_000);

/// A gateway's read.
pub(crate) struct Job {
    pub(crate) asked: FullRead,
    pub(crate) reply: oneshot::Sender<Result<Bytes, ErrorKind>>,
}

pub(crate) struct Source {
    deps: Arc<Deps>,
    drafts: Arc<Drafts>,
    view: Arc<Declared>,
    name: ViewName,
    watched: Watched,
    jobs: mpsc::Receiver<Box<Job>>,
    /// The reads that are being answered.
    taken: Vec<Job>,
    shown: Shown,
    share: Share,
    /// The gateways that have the newest value, and wait for a [`Changed`].
    waiting: BTreeSet<SessionId>,
    /// When the view may be computed again. `None` before the first time.
    next: Option<BootTime>,
}

impl Source {
    pub(crate) fn new(
        deps: Arc<Deps>,
        drafts: Arc<Drafts>,
        view: Arc<Declared>,
        watched: Watched,
        jobs: mpsc::Receiver<Box<Job>>,
    ) -> Self {
        let name = ViewName { grain: watched.grain(), method: MethodId::of(view.method).0 };
        let shown = Shown::new(deps.entropy.next_u64());
        Self {
            share: deps.budget.share(),
            deps,
            drafts,
            view,
            name,
            watched,
            jobs,
            taken: Vec::new(),
            shown,
            waiting: BTreeSet::new(),
            next: None,
        }
    }

    /// Runs until the activation ends, the view cannot be called, or nobody reads it.
    pub(crate) async fn serve(&mut self) -> Result<Infallible, ErrorKind> {
        let mut turns = self.watched.turns().await?;
        let mut last_read = self.now();
        loop {
            let left = last_read.after(UNREAD).since(self.now());
            tokio::select! {
                biased;
                Some(job) = self.jobs.recv() => {
                    self.taken.push(*job);
                    Box::pin(self.answer(&mut turns)).await?;
                    last_read = self.now();
                }
                () = sleep(left) => return Err(ErrorKind::Unavailable { what: "the view was not read".into() }),
                turn = turns.changed(), if !self.waiting.is_empty() && !left.is_zero() => {
                    turn.map_err(|_| ErrorKind::Fenced)?;
                    Box::pin(self.compute(&mut turns)).await?;
                }
            }
        }
    }

    /// Has all its gateways read again.
    pub(crate) fn end(mut self, why: &ErrorKind) {
        self.take_jobs();
        self.taken.drain(..).for_each(|job| drop(job.reply.send(Err(why.clone()))));
        sabotage!(C7End, return);
        self.tell_gateways();
    }

    fn now(&self) -> BootTime {
        self.deps.clock.boottime()
    }

    fn take_jobs(&mut self) {
        self.taken.extend(std::iter::from_fn(|| self.jobs.try_recv().ok()).take(READS).map(|job| *job));
    }

    async fn answer(&mut self, turns: &mut watch::Receiver<()>) -> Result<(), ErrorKind> {
        self.take_jobs();
        // The call for a gateway's periodic read keeps the grain from being collected.
        let is_old = self.next.is_none_or(|next| self.now().since(next) >= REFRESH / 2);
        let is_stale = turns.has_changed().map_err(|_| ErrorKind::Fenced)? || is_old;
        if is_stale && !self.taken.iter().all(|job| self.shown.has_patches_for(&job.asked.read)) {
            self.taken.iter().for_each(|job| _ = self.waiting.remove(&job.asked.read.gateway));
            self.compute(turns).await?;
        }
        let host = self.watched.check().await?;
        for Job { asked, reply } in std::mem::take(&mut self.taken) {
            self.waiting.insert(asked.read.gateway);
            let _gave_up = reply.send(Ok(self.shown.answer(host, &asked).encode()));
        }
        Ok(())
    }

    async fn compute(&mut self, turns: &mut watch::Receiver<()>) -> Result<(), ErrorKind> {
        if let Some(pause) = self.next.map(|next| next.since(self.now())).filter(|pause| !pause.is_zero()) {
            sleep(pause).await;
        }
        // The call runs behind every turn that was noted until now.
        turns.mark_unchanged();
        let (grain, args) = (self.name.grain.clone(), self.view.codec.arguments("{}")?);
        let user = (self.view.audience == Audience::Owner).then(|| grain.key.to_string());
        let request = RequestId(self.deps.entropy.next_u128());
        let awaited = self.drafts.begin(request, grain.clone());
        let outcome = call(&self.deps, request, (grain, MethodId(self.name.method)), args, user).await;
        let bytes = outcome.as_ref().map_or(0, |result| u32::try_from(result.len()).unwrap_or(u32::MAX));
        let draft = awaited.finish();
        let pause = draft.as_ref().map_or(PAUSE_PER_BYTE * bytes, |draft| {
            PAUSE_PER_DRAFT_BYTE * u32::try_from(draft.bytes()).unwrap_or(u32::MAX)
        });
        let value = self.value(outcome, draft)?;
        self.next = Some(self.now().after(PAUSE + pause));
        let failure = value.as_ref().err().cloned();
        if self.shown.set(value, || self.deps.entropy.next_u64()) {
            if self.share.hold(OWN_BYTES + self.shown.bytes()) == Pressure::Over {
                let what = "this node's memory for views is full; raise node.client_buffer_bytes";
                tracing::warn!(grain = %self.name.grain, "{what}");
                return Err(ErrorKind::Overloaded { retry_after: Duration::from_secs(1), what: what.into() });
            }
            if let Some(failure) = failure {
                let why = String::from_utf8_lossy(&failure);
                tracing::warn!(grain = %self.name.grain, view = self.view.method, %why, "a view has no value");
            }
            self.tell_gateways();
        }
        Ok(())
    }

    /// The inner error lasts until another turn has run. After the outer one, gateways try again.
    fn value(
        &self,
        outcome: Outcome,
        draft: Option<Box<Draft>>,
    ) -> Result<Result<Computed, Bytes>, ErrorKind> {
        let too_large =
            || failure("view_too_large", "the view is over the limit of 1 MiB; show less, or split it");
        let failed = |why: &str| failure("view_failed", &why[..why.floor_char_boundary(1024)]);
        let codec = &self.view.codec;
        Ok(match outcome.map(|result| codec.result(&result)) {
            Ok(Ok(json)) if json.len() > VIEW_BYTES => Err(too_large()),
            Ok(Ok(json)) => match draft {
                None => Value::from_json(&json).map(Computed::Shared).map_err(|why| failed(&why.to_string())),
                Some(draft) if json.trim_matches('"') == PLACEHOLDER => {
                    Frame::new(*draft).map(|frame| Computed::Parts(Box::new(frame)))
                }
                Some(_) => Err(failed(
                    "Parts are inside another value; return the Parts alone, or in a Result by that name",
                )),
            },
            Ok(Err(why)) => Err(failed(&why.to_string())),
            Err(CallError::App(error)) => {
                let error = codec.error(&error);
                Err(failed(error.as_str().or(error["message"].as_str()).unwrap_or("the grain has refused")))
            }
            Err(CallError::Platform(error)) if codec.has_lost_a_large_result(&error) => Err(too_large()),
            Err(CallError::Platform(error)) => return Err(error.kind().clone()),
        })
    }

    fn tell_gateways(&mut self) {
        let args = Changed(self.name.clone()).encode();
        for gateway in std::mem::take(&mut self.waiting) {
            let (deps, args) = (self.deps.clone(), args.clone());
            let tell = async move {
                for tried in 0..TRIES {
                    let to = (GrainId::of_gateway(gateway), Changed::METHOD);
                    if call(&deps, RequestId(deps.entropy.next_u128()), to, args.clone(), None).await.is_ok()
                    {
                        return;
                    }
                    sleep(BACKOFF.after(tried)).await;
                }
                tracing::debug!(%gateway, "a gateway has not heard that a view has changed");
            };
            self.deps.spawner.spawn("view changed", Box::pin(tell));
        }
    }
}

async fn call(
    deps: &Deps,
    request: RequestId,
    (target, method): (GrainId, MethodId),
    args: Bytes,
    user: Option<String>,
) -> Outcome {
    let envelope = Envelope {
        target,
        method,
        args,
        request,
        deadline: deps.clock.boottime().after(CALL_DEADLINE),
        chain: Chain(None),
        sender: None,
        grant: None,
        one_way: false,
        context: Arc::new(Vec::from_iter(user.map(|user| (context::USER.to_owned(), user)))),
    };
    deps.owners.call(envelope).await
}
