//! The pool `millet.Push`: checks callers' requests, and takes them to the job of their key.
//!
//! The port has checked the role before, by this interface's name (`ports/src/security/grant.rs`).

#![allow(clippy::too_many_arguments, reason = "the arguments of `send` are the fields of the caller's JSON")]

use millet_core::{ErrorKind, Key, PlatformError};
use millet_runtime::{Create, Ctx, Grain, GrainOptions, Routed};
use serde_json::Value;

use crate::push::{
    Audience, Progress, State,
    job::{JobRef, JobService},
    request::{Request, job_key},
};

/// The requests that a node has under way. Further ones wait in the workers' mailboxes.
const WORKERS: u16 = 256;

/// A worker.
pub struct Push;

impl Grain for Push {
    type Service = PushService;

    fn options() -> GrainOptions {
        GrainOptions::pool(WORKERS)
    }

    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet_macros::grain(name = "millet.Push", key = int, crate = crate)]
impl Push {
    /// Stores a push, and answers after the first try of its first batch. A repeat with the same `key` sends nothing more.
    #[outside]
    #[idempotent]
    async fn send(
        &mut self,
        ctx: &Ctx<Self>,
        key: String,
        to: Audience,
        event: String,
        body: Option<Value>,
        confirmed: Option<bool>,
        expires_after_s: Option<u64>,
        per_second: Option<u32>,
    ) -> Result<Progress, PlatformError> {
        let job = ctx.get::<JobService>(job_key(&key)?);
        let request = Request::check(to, event, body, confirmed, expires_after_s, per_second)?;
        let accepted = job.start(request).await?;
        // The step must not end at this caller's deadline. If the call fails, the job's own send does the same.
        let job = JobRef::from((*job).clone().detached());
        Ok(job.step(0).await.ok().flatten().unwrap_or(accepted))
    }

    /// How far a push is.
    #[outside]
    #[idempotent]
    async fn status(&mut self, ctx: &Ctx<Self>, key: String) -> Result<Progress, PlatformError> {
        Ok(ctx.get::<JobService>(job_key(&key)?).progress().await?)
    }

    /// Begins no further batch until `resume`.
    #[outside]
    async fn pause(&mut self, ctx: &Ctx<Self>, key: String) -> Result<Progress, PlatformError> {
        Ok(ctx.get::<JobService>(job_key(&key)?).change(State::Paused).await?)
    }

    /// Goes on after a pause.
    #[outside]
    async fn resume(&mut self, ctx: &Ctx<Self>, key: String) -> Result<Progress, PlatformError> {
        Ok(ctx.get::<JobService>(job_key(&key)?).change(State::Running).await?)
    }

    /// Begins no further batch. What was sent stays sent.
    #[outside]
    #[idempotent]
    async fn cancel(&mut self, ctx: &Ctx<Self>, key: String) -> Result<Progress, PlatformError> {
        Ok(ctx.get::<JobService>(job_key(&key)?).change(State::Cancelled).await?)
    }
}

/// Callers need not name the pool's key.
macro_rules! without_key {
    ($($method:ident),*) => {$(
        impl Routed for push::$method {
            fn key(_: &Self::Args) -> Result<Key, ErrorKind> {
                Ok(0_u64.into())
            }
        }
    )*};
}
without_key!(Send, Status, Pause, Resume, Cancel);
