//! Calls the JOINED or LEFT methods of a user's grains.
//!
//! Each method is retried separately, at most [`limits::HOOK_TRIES`] times: one that never answers must not block the user's
//! logins for ever. All attempts for one session have the same request id (T14).

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use millet_core::{CallError, ErrorKind, GrainId, Key, MethodId, Ran, wait::Backoff};
use millet_edge::{
    limits,
    login::{Done, Hook, Job},
    protocol::context,
};
use millet_runtime::{
    Detached,
    commit::{Retry, rules::ids},
};
use tokio::time::sleep;

use crate::players::RETRY;

/// No arguments in MessagePack: an empty map.
const NO_FIELDS: &[u8] = &[0x80];
/// The pauses between the calls of one method.
const BACKOFF: Backoff = Backoff::new(RETRY, limits::CALL_DEADLINE);

/// One JOINED or LEFT of a session, and the methods that have yet to be called.
pub(crate) struct HookCalls {
    job: Job,
    session: u64,
    /// How many methods the session had, of both kinds.
    known: usize,
    /// Each with its number of failed attempts.
    pending: Vec<(Hook, u8)>,
}

/// How the calls of one method have ended.
enum End {
    Over,
    /// The last one may still start (E21).
    Unknown(Hook, u8),
}

impl HookCalls {
    /// `None` for other jobs.
    pub(crate) fn of(job: &Job, hooks: &[Hook]) -> Option<Self> {
        let (Job::Joined(session) | Job::Left(session)) = *job else { return None };
        let (known, is_left) = (hooks.len(), matches!(job, Job::Left(_)));
        let hooks = hooks.iter().filter(|hook| hook.is_left == is_left);
        Some(Self {
            job: job.clone(),
            session,
            known,
            pending: hooks.map(|hook| (hook.clone(), 0)).collect(),
        })
    }

    /// Whether this is what is left of `job`, and the session has gained no method since.
    pub(crate) fn is_of(&self, job: &Job, hooks: &[Hook]) -> bool {
        self.job == *job && self.known == hooks.len()
    }

    /// Calls all pending methods. After `Silence`, the job starts again with the rest that this returns.
    pub(crate) async fn tell(
        self,
        out: Detached,
        user: String,
        incarnation: u32,
        extra: Vec<(String, String)>,
    ) -> (Done, Option<Self>) {
        let Self { job, session, known, pending } = self;
        let calls = pending
            .into_iter()
            .map(|(hook, failed)| call(&out, &user, (incarnation, session), &extra, hook, failed));
        let unknown = |end| if let End::Unknown(hook, failed) = end { Some((hook, failed)) } else { None };
        let pending: Vec<_> = join_all(calls).await.into_iter().filter_map(unknown).collect();
        if pending.is_empty() {
            (Done::Yes, None)
        } else {
            (Done::Silence, Some(Self { job, session, known, pending }))
        }
    }
}

async fn call(
    out: &Detached,
    user: &str,
    (incarnation, session): (u32, u64),
    extra: &[(String, String)],
    hook: Hook,
    mut failed: u8,
) -> End {
    // The gateway has checked the id.
    let Ok(key) = Key::parse(hook.keys, user) else { return End::Over };
    let (grain, method) = (GrainId::new(hook.ty.clone(), key), &hook.method);
    let args = Bytes::from_static(if hook.is_protobuf { &[] } else { NO_FIELDS });
    let context = [(context::USER, user.to_owned()), (context::SESSION, session.to_string())];
    let retry = Retry::default().by_position(out.has_old_nodes()).entry();
    let context =
        Arc::new([&context.map(|(name, value)| (name.to_owned(), value)), extra, &[retry]].concat());
    let class = extra.iter().find(|(name, _)| name == context::DEVICE).map(|(_, class)| class.as_str());
    let request = ids::of_session(&grain, MethodId::of(method), (incarnation, session), class);
    while failed < limits::HOOK_TRIES {
        let to = (grain.clone(), MethodId::of(method));
        let Err(error) = out.call_as(request, to, args.clone(), context.clone(), limits::CALL_DEADLINE).await
        else {
            return End::Over;
        };
        tracing::warn!(%grain, %method, session, %error, "a call of JOINED or LEFT has failed");
        match &error {
            // This node is frozen, which is not the method's fault.
            CallError::Platform(error) if *error.kind() == ErrorKind::Fenced => {}
            CallError::Platform(error) if is_transient(error.kind()) => failed += 1,
            CallError::Platform(_) | CallError::App(_) => return End::Over,
        }
        sleep(BACKOFF.after(failed.saturating_sub(1).into())).await;
        if error.ran() == Ran::Unknown {
            return End::Unknown(hook, failed);
        }
    }
    tracing::error!(%grain, %method, session, "a call of JOINED or LEFT is given up; see why the grain does not answer");
    End::Over
}

/// Whether a later call may succeed. A method that has run, or that the grain's build does not have, is not called again.
fn is_transient(kind: &ErrorKind) -> bool {
    kind.is_retryable() || kind.ran() == Ran::Unknown || matches!(kind, ErrorKind::DeadlineExceeded { .. })
}
