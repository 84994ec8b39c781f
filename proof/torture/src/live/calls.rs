//! Calls by name on the port `api`, over TLS. A try without an answer has an unknown outcome, and is retried.
//!
//! Such a try can still run after later calls. So every round has users of its own, and makes only calls that are
//! `#[once]`, or harmless when they come late.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    sync::Arc,
    time::Duration,
};

use millet::client::{Client, Options};
use millet_core::{CallError, ErrorKind, RequestId};
use millet_workload::Stop;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{
    facts::Fact,
    gateways::Gateways,
    outcome::{Answer, Failure, Outcome, granted, has_code, require},
    stand_ins::StandIns,
};
use crate::cluster::Cluster;

/// Between two rounds of a part. An unoptimised build on two shared cores has to keep up.
pub(super) const REST: Duration = Duration::from_secs(4);
/// Of one try.
pub(super) const DEADLINE: Duration = Duration::from_secs(10);
/// Between two tries.
const PAUSE: Duration = Duration::from_millis(500);
/// For all tries of a call. It is shorter than the ten minutes for which the chat keeps answers.
pub(super) const PATIENCE: Duration = Duration::from_secs(4 * 60);
/// In the refusal of each rate limit of the kit. Most of their windows outlast [`PATIENCE`].
const RATE_LIMIT: &str = " again in ";

/// How one try has ended.
pub(super) enum Try {
    Answered(Answer),
    Unknown(String),
    /// With an error that no fault explains, such as a panic.
    Broken(String),
}

/// What all parts share. They run in one task.
pub(super) struct Load {
    pub(super) ways: Arc<[Client]>,
    pub(super) gateways: Gateways,
    pub(super) stand_ins: StandIns,
    pub(super) facts: RefCell<Vec<Fact>>,
    /// By part: the rounds that ended before the last fault did.
    pub(super) work: RefCell<BTreeMap<&'static str, u64>>,
    pub(super) unanswered_count: Cell<u64>,
    number: Cell<u64>,
    stop: Stop,
}

impl Load {
    pub(super) fn new(
        cluster: &Cluster,
        authority: Vec<u8>,
        stand_ins: StandIns,
        stop: Stop,
    ) -> anyhow::Result<Self> {
        let gateways = Gateways::new(cluster.links.gateways(), &authority)?;
        let mut options = Options::default();
        (options.authority, options.connect_timeout) = (Some(authority), DEADLINE / 2);
        Ok(Self {
            ways: cluster.apis.iter().map(|api| Client::with([api], &options)).collect::<Result<_, _>>()?,
            gateways,
            stand_ins,
            facts: RefCell::default(),
            work: RefCell::default(),
            unanswered_count: Cell::new(0),
            number: Cell::new(1),
            stop,
        })
    }

    pub(super) fn has_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Counts finished work, if faults are still coming.
    pub(super) fn count(&self, part: &'static str) {
        *self.work.borrow_mut().entry(part).or_default() += u64::from(!self.has_stopped());
    }

    /// Another one at each call.
    pub(super) fn number(&self) -> u64 {
        self.number.replace(self.number.get() + 1)
    }

    /// The workers in turn, so two calls that start together enter at different nodes.
    pub(super) fn way(&self) -> &Client {
        &self.ways[self.number() as usize % self.ways.len()]
    }

    /// Calls `TYPE/KEY.METHOD` until it is answered.
    pub(super) async fn answer(&self, route: &str, args: &Value) -> Outcome<Answer> {
        let id = self.ways[0].new_request();
        self.insist(route, || self.try_call(id, route, args)).await
    }

    /// As `answer`, for a call that must succeed.
    pub(super) async fn call(&self, route: &str, args: Value) -> Outcome<Value> {
        granted(route, self.answer(route, &args).await?)
    }

    /// As `call`, for a request that must take effect once. Every third is sent again after its answer.
    pub(super) async fn once(&self, route: &str, args: Value) -> Outcome {
        let id = self.ways[0].new_request();
        for _ in 0..=u8::from(self.number().is_multiple_of(3)) {
            granted(route, self.insist(route, || self.try_call(id, route, &args)).await?)?;
        }
        Ok(())
    }

    /// A call that must be refused with this code of the kit.
    pub(super) async fn refused(&self, route: &str, args: Value, code: &str) -> Outcome {
        let answer = self.answer(route, &args).await?;
        require(has_code(&answer, code), || format!("{route} with {args} got {answer:?}, not {code}"))
    }

    async fn try_call(&self, id: RequestId, route: &str, args: &Value) -> Try {
        let (grain, method) = route.rsplit_once('.').expect("a route has a method");
        let (ty, key) = grain.split_once('/').expect("a route has a key");
        match self.way().call_json_as(id, ty, key, method, &args.to_string(), DEADLINE).await {
            Ok(text) => match serde_json::from_str(&text) {
                Ok(value) => Try::Answered(Ok(value)),
                Err(error) => Try::Broken(format!("{text} is no JSON: {error}")),
            },
            Err(CallError::App(refusal)) => Try::Answered(Err(refusal)),
            Err(CallError::Platform(error)) => match error.kind() {
                ErrorKind::BadArgument { .. }
                | ErrorKind::NoSuchMethod { .. }
                | ErrorKind::Panicked { .. } => Try::Broken(error.to_string()),
                _ => Try::Unknown(error.to_string()),
            },
        }
    }

    pub(super) async fn insist<F: Future<Output = Try>>(
        &self,
        what: &str,
        attempt: impl Fn() -> F,
    ) -> Outcome<Answer> {
        let start = Instant::now();
        loop {
            match Box::pin(attempt()).await {
                Try::Answered(Err(refusal)) if refusal.contains(RATE_LIMIT) => {
                    return Err(Failure::RateLimited(format!("{what}: {refusal}")));
                }
                Try::Answered(answer) => return Ok(answer),
                Try::Broken(why) => return Err(Failure::Violation(format!("{what}: {why}"))),
                Try::Unknown(why) => self.pause(start, &format!("{what}: {why}")).await?,
            }
            self.unanswered_count.set(self.unanswered_count.get() + 1);
        }
    }

    /// Waits before a further try, unless the first one was too long ago.
    pub(super) async fn pause(&self, start: Instant, why: &str) -> Outcome {
        tracing::debug!(why, "tries again");
        if start.elapsed() > PATIENCE {
            return Err(Failure::Invalid(format!("no outcome within {PATIENCE:?}: {why}")));
        }
        sleep(PAUSE).await;
        Ok(())
    }
}
