//! Runs admin writes. Each runs on its own task, so that the caller may disconnect and ask again.

use std::{future::Future, net::SocketAddr, sync::Arc, time::Duration};

use millet_core::{BoxFuture, GrainId};
use millet_ports::security::Bearer;
use millet_proto::admin::{OperationRecord, WriteOptions, WriteResult};
use millet_raft_meta::client::outdated;
use prost::Name;
use tonic::{Extensions, Request, Status};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    Admin,
    operations::{Decision, Outcome},
    request_text::request_text,
};

/// Several times as long as a watch may delay an update that only advances the revision.
const CATCH_UP: Duration = Duration::from_millis(200);
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of a request that the record and the log show.
const LOGGED_BYTES: usize = 512;
const MAX_TIMEOUT: Duration = Duration::from_secs(3600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A requested write: its options, and the data to deduplicate and audit it.
pub(super) struct WriteRequest {
    method: &'static str,
    request: String,
    digest: u64,
    from: String,
    /// The write carries user data, which an error may quote. Only the error's code is recorded and logged.
    is_private: bool,
    pub(super) options: WriteOptions,
    /// Caps the timeout in `options`.
    pub(super) max_timeout: Duration,
}

impl WriteRequest {
    /// Takes the options out of a request, which is remembered without them.
    pub(super) fn new<T: Name>(
        method: &'static str,
        request: Request<T>,
        options: impl FnOnce(&mut T) -> Option<WriteOptions>,
    ) -> (T, Self) {
        let (message, (), asking) = Self::apart(method, request, options, |_| ());
        (message, asking)
    }

    /// Like [`WriteRequest::new`]. `take` removes user data before the request is recorded; the digest still covers it.
    pub(super) fn private<T: Name, D>(
        method: &'static str,
        request: Request<T>,
        options: impl FnOnce(&mut T) -> Option<WriteOptions>,
        take: impl FnOnce(&mut T) -> D,
    ) -> (T, D, Self) {
        let (message, data, asking) = Self::apart(method, request, options, take);
        (message, data, Self { is_private: true, ..asking })
    }

    fn apart<T: Name, D>(
        method: &'static str,
        request: Request<T>,
        options: impl FnOnce(&mut T) -> Option<WriteOptions>,
        take: impl FnOnce(&mut T) -> D,
    ) -> (T, D, Self) {
        let from = asker(request.extensions());
        let mut message = request.into_inner();
        let options = options(&mut message).unwrap_or_default();
        let digest = xxh3_64(&message.encode_to_vec());
        let data = take(&mut message);
        let mut request = request_text(&T::full_name(), &message.encode_to_vec());
        if request.len() > LOGGED_BYTES {
            // The end stays, so that a long key does not hide the fields behind it.
            let kept = (LOGGED_BYTES - "…".len()) / 2;
            let middle = request.floor_char_boundary(kept)..request.ceil_char_boundary(request.len() - kept);
            request.replace_range(middle, "…");
        }
        (
            message,
            data,
            Self { method, request, digest, from, is_private: false, options, max_timeout: MAX_TIMEOUT },
        )
    }

    pub(super) fn limit(&self) -> Duration {
        match self.options.timeout_ms {
            0 => DEFAULT_TIMEOUT,
            ms => Duration::from_millis(ms).min(self.max_timeout),
        }
    }
}

/// The address that a request came from, then the name of its token, if it has one.
fn asker(request: &Extensions) -> String {
    let from = request.get::<SocketAddr>().map_or_else(|| "?".into(), SocketAddr::to_string);
    match request.get::<Bearer>() {
        Some(bearer) if !bearer.name.is_empty() => format!("{from} {}", bearer.name),
        _ => from,
    }
}

impl Admin {
    /// Refuses a write whose `if_revision` is older than `changed`, the revision of its target's last change.
    pub(super) fn unless_changed(asking: &WriteRequest, changed: u64) -> Result<(), Status> {
        Self::unless_newer(asking.options.if_revision, changed)
    }

    /// Like [`Admin::unless_changed`], with `if_revision` passed as `wanted`.
    pub(super) fn unless_newer(wanted: u64, changed: u64) -> Result<(), Status> {
        if wanted == 0 || changed <= wanted {
            return Ok(());
        }
        Err(Status::aborted(format!(
            "it changed at revision {changed}, after {wanted}: look again, and decide anew"
        )))
    }

    /// The check of `if_revision` at a grain's owner. The write must follow it without a wait in between.
    pub(super) fn unless_granted_after(&self, grain: &GrainId, wanted: u64) -> Result<(), Status> {
        if wanted != 0 && self.runtime()?.is_granted_after(grain, wanted) {
            Err(outdated(wanted))
        } else {
            Ok(())
        }
    }

    /// Waits briefly until this node's view has reached a revision that was read from the members. Answers carry the
    /// view's revision. If that were older than their data, a write with it as `if_revision` would be refused.
    pub(super) async fn catch_up(&self, revision: u64) -> Result<(), Status> {
        let directory = self.directory()?;
        let reached = async {
            while directory.view().revision().0 < revision {
                tokio::time::sleep(CATCH_UP / 50).await;
            }
        };
        // A timeout is harmless: such a write is refused, and its caller reads again.
        drop(tokio::time::timeout(CATCH_UP, reached).await);
        Ok(())
    }

    /// The result of a dry run.
    pub(super) fn planned(&self, asking: &WriteRequest, steps: Vec<String>) -> Result<WriteResult, Status> {
        let revision = self.directory()?.view().revision().0;
        Ok(WriteResult { operation_id: asking.options.operation_id.clone(), done: false, steps, revision })
    }

    /// The result of an identical earlier write, even if its target has changed since.
    pub(super) fn known(&self, asking: &WriteRequest) -> Option<WriteResult> {
        let id = &asking.options.operation_id;
        self.operations.lock().done(id, asking.method, asking.digest)
    }

    /// The write's operation id. Generates one if the caller gave none.
    pub(super) fn name(&self, asking: &mut WriteRequest) -> String {
        if asking.options.operation_id.is_empty() {
            asking.options.operation_id = format!("{:016x}", self.world.entropy.next_u64());
        }
        asking.options.operation_id.clone()
    }

    /// For writes whose `act` handles dry runs itself. In a dry run, `act` must change nothing.
    pub(super) async fn write_or_plan<F>(
        self: &Arc<Self>,
        asking: WriteRequest,
        act: F,
    ) -> Result<WriteResult, Status>
    where
        F: Future<Output = Result<Vec<String>, Status>> + Send + 'static,
    {
        match asking.options.dry_run {
            true => self.planned(&asking, act.await?),
            false => self.write(asking, act).await,
        }
    }

    /// Runs a write once per operation id. `act` returns the completed steps, and continues if the caller disconnects.
    pub(super) async fn write<F>(
        self: &Arc<Self>,
        asking: WriteRequest,
        act: F,
    ) -> Result<WriteResult, Status>
    where
        F: Future<Output = Result<Vec<String>, Status>> + Send + 'static,
    {
        self.write_boxed(asking, Box::pin(act)).await
    }

    /// Runs one of the many requests of an export, an import or a move. Those of one operation id share a record,
    /// which shows the last one's outcome. Unlike a write, it runs each time, and ends if the caller disconnects.
    pub(super) async fn step<T>(
        &self,
        mut asking: WriteRequest,
        act: BoxFuture<'_, Result<T, Status>>,
    ) -> Result<T, Status> {
        let id = self.name(&mut asking);
        self.register(&asking, 0)?;
        let record = |shown| self.operations.lock().ended(&id, Ok(WriteResult::default()), &shown);
        record(Ok("under way, or interrupted"));
        let outcome = act.await;
        let shown = outcome.as_ref().map(|_| "ok").map_err(|status| (status.code(), String::new()));
        tracing::info!(target: "audit", operation = %id, outcome = ?shown, "ended");
        record(shown);
        outcome
    }

    /// Records and logs a request that has its operation id.
    fn register(&self, asking: &WriteRequest, digest: u64) -> Result<Decision, Status> {
        let (id, WriteRequest { method, from, request, .. }) = (&asking.options.operation_id, asking);
        let record = OperationRecord {
            operation_id: id.clone(),
            method: (*method).into(),
            time_ms: self.world.clock.wall_ms(),
            from: from.clone(),
            request: request.clone(),
            outcome: String::new(),
        };
        let asked = self.operations.lock().ask(record, digest)?;
        // Log only after `ask` has validated the id, which is untrusted input.
        tracing::info!(target: "audit", operation = %id, method, from, request, "asked for");
        Ok(asked)
    }

    /// Not generic, so that it is compiled once and not for each method.
    async fn write_boxed(
        self: &Arc<Self>,
        mut asking: WriteRequest,
        act: BoxFuture<'static, Result<Vec<String>, Status>>,
    ) -> Result<WriteResult, Status> {
        let limit = asking.limit();
        let revision = self.directory()?.view().revision().0;
        let id = self.name(&mut asking);
        match self.register(&asking, asking.digest)? {
            Decision::Ended(result) => return Ok(result),
            Decision::Wait => {}
            Decision::Do => {
                let (admin, id, is_private) = (self.clone(), id.clone(), asking.is_private);
                self.world.io.spawn(
                    "admin write",
                    Box::pin(async move {
                        let outcome: Outcome = match act.await {
                            Ok(steps) => {
                                Ok(WriteResult { operation_id: id.clone(), done: true, steps, revision })
                            }
                            Err(status) => Err((status.code(), status.message().to_owned())),
                        };
                        let shown = match &outcome {
                            Ok(_) => Ok("ok"),
                            Err((code, _)) if is_private => Err((*code, String::new())),
                            Err(refused) => Err(refused.clone()),
                        };
                        tracing::info!(target: "audit", operation = %id, outcome = ?shown, "ended");
                        admin.operations.lock().ended(&id, outcome, &shown);
                    }),
                );
            }
        }
        let ended = async {
            loop {
                if let Some(outcome) = self.operations.lock().outcome(&id) {
                    return into_result(outcome);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let waiting = WriteResult {
            operation_id: id.clone(),
            done: false,
            steps: vec!["under way still: the same operation id waits on".into()],
            revision,
        };
        tokio::time::timeout(limit, ended).await.unwrap_or(Ok(waiting))
    }
}

fn into_result(outcome: Outcome) -> Result<WriteResult, Status> {
    outcome.map_err(|(code, text)| Status::new(code, text))
}
