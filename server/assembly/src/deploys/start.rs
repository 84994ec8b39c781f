//! The check at a node's start (D2).
//!
//! Every node refuses routing or partitions that differ from the cluster's. Other findings are logged once it is ready.
//! A strict node looks for those before it opens its session, so that it gets no grain if it refuses.

use std::{
    fmt::Display,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use millet_codec::manifest::{Finding, Report, Severity, check_same_game, is_system};
use millet_core::{BoxFuture, Clock, GrainType, NodeId, Revision, store::StateStore};
use millet_directory::{Directory, Left};
use millet_ports::peer::Transport;
use millet_runtime::Runtime;
use millet_system_grains::data::{Stores, evidence};

use super::{
    build::{Build, Running, routing},
    dry_run::DryRun,
};

/// A store that is down for longer does not keep the node from starting. Its data is then logged as not checked.
const STORE_WITHIN: Duration = Duration::from_secs(10);
/// For the few grains that a node has got before it refuses.
const DRAIN_WITHIN: Duration = Duration::from_secs(10);
/// For each later step of its leave.
const STEP_WITHIN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);

/// Whether the node may become ready; empty while the check runs.
#[derive(Clone, Default)]
pub(crate) struct Verdict {
    outcome: Arc<OnceLock<Result<(), String>>>,
    left: Arc<OnceLock<Left>>,
}

impl Verdict {
    pub(crate) fn refusal(&self) -> Option<String> {
        self.outcome.get()?.clone().err()
    }

    /// How the node has given up its session, if it has refused with one.
    pub(crate) fn left(&self) -> Option<Left> {
        self.left.get().copied()
    }

    /// Why the node is not ready, given its `other` reason.
    pub(crate) fn waits_for(&self, other: Option<String>) -> Option<String> {
        match self.outcome.get() {
            None => other.or_else(|| Some("it compares its build with the cluster".into())),
            Some(Ok(())) => other,
            Some(Err(_)) => Some("its build does not fit the cluster; see its log".into()),
        }
    }
}

pub(crate) struct StartCheck {
    pub(crate) build: Arc<Build>,
    pub(crate) node: NodeId,
    pub(crate) hosted: Vec<GrainType>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) directory: Arc<Directory>,
    pub(crate) transport: Arc<Transport>,
    pub(crate) runtime: Weak<Runtime>,
    pub(crate) store: Arc<dyn StateStore>,
    pub(crate) stores: Stores,
    pub(crate) running: Box<dyn Fn() -> BoxFuture<'static, Running> + Send + Sync>,
    /// False in tests and simulations, whose stores count and fail requests.
    pub(crate) warns: bool,
    pub(crate) verdict: Verdict,
}

impl StartCheck {
    pub(crate) fn is_strict(&self) -> bool {
        self.build.terms.is_strict
    }

    /// The first step of a strict node. False if it refuses.
    pub(crate) async fn before_session(&self) -> bool {
        self.until(|| (self.directory.view().revision() > Revision(0)).then_some(())).await;
        let (own, running) = (self.build.manifest(), (self.running)().await);
        let types = Vec::from_iter(self.directory.view().type_names().into_iter().map(String::from));
        if !self.build.terms.is_partial
            && let Err(error) = check_same_game(types.iter(), own)
        {
            return self.decide(Err(error.to_string()));
        }
        let report = self.compare(&running).await;
        // A build that runs already may be restarted, also in the middle of a rollout.
        if !report.is_safe() && !running.0.contains(&self.build.manifest_json()) {
            return self.decide(Err(report.to_string()));
        }
        log(&report);
        true
    }

    pub(crate) async fn with_session(&self) {
        let mut report = self.until(|| self.routing()).await;
        if report.is_safe() {
            match patiently(|| self.build.topics.check_partitions(&*self.store)).await {
                Ok(found) => report.merge(found),
                Err(why) => {
                    tracing::warn!(why, "the topics' partitions were not compared with the stored ones")
                }
            }
        }
        if !report.is_safe() {
            let left = self.leave().await;
            self.verdict.left.get_or_init(|| left);
            self.decide(Err(report.to_string()));
        } else if self.decide(Ok(()))
            && self.warns
            && !self.is_strict()
            && !self.build.program.types.is_empty()
        {
            log(&self.compare(&(self.running)().await).await);
        }
    }

    /// Its program may keep the node, which must not stay in the cluster with its other types.
    async fn leave(&self) -> Left {
        self.directory.depart();
        let drained = self.directory.drain(self.clock.boottime().after(DRAIN_WITHIN)).await;
        if let Some(runtime) = self.runtime.upgrade() {
            let _in_time = tokio::time::timeout(STEP_WITHIN, runtime.tells_sent()).await;
        }
        let _in_time = tokio::time::timeout(STEP_WITHIN, self.transport.farewell()).await;
        self.directory.close(drained, self.clock.boottime().after(STEP_WITHIN)).await
    }

    /// Compares the session's declarations, not the code's: the cluster adapts those that it accepts.
    fn routing(&self) -> Option<Report> {
        let (view, mut report) = (self.directory.view(), Report::default());
        for own in &view.session(self.directory.living_session()?)?.node.types {
            if let Some(row) = view.type_row(&own.ty).filter(|_| !is_system(own.ty.as_str())) {
                let (stored, declared) = (routing(row.keys, row.ownership), routing(own.keys, own.ownership));
                report.compare_routing(own.ty.as_str(), &stored, &declared);
            }
        }
        Some(report)
    }

    /// With the builds that run, and with a sample of the stored values.
    async fn compare(&self, running: &Running) -> Report {
        let mut run = DryRun::new(&self.build, self.build.compare_running(running));
        run.hides_keys = !self.is_strict();
        for ty in self.sampled_types() {
            match patiently(|| evidence::sample(&self.stores, &ty)).await {
                Ok(values) => run.values(&values),
                Err(why) => {
                    tracing::warn!(why, "this build was not compared with the stored data");
                    break;
                }
            }
        }
        run.finish()
    }

    /// The types that this node hosts, and those that its build lacks and no other node hosts.
    fn sampled_types(&self) -> Vec<GrainType> {
        let view = self.directory.view();
        let is_left = |ty: &GrainType| {
            !self.build.terms.is_partial && view.eligible(ty).all(|host| host.node.id == self.node)
        };
        let types = view.type_names().into_iter().filter(|name| !is_system(name)).flat_map(GrainType::new);
        let is_sampled = |ty: &GrainType| match self.build.program.types.contains_key(ty.as_str()) {
            true => self.build.terms.may_create && self.hosted.contains(ty),
            false => is_left(ty),
        };
        types.filter(is_sampled).collect()
    }

    fn decide(&self, verdict: Result<(), String>) -> bool {
        if let Err(why) = &verdict {
            tracing::error!(why, "this build does not fit the cluster; the node does not start");
        }
        self.verdict.outcome.get_or_init(|| verdict).is_ok()
    }

    async fn until<T>(&self, found: impl Fn() -> Option<T>) -> T {
        let mut changes = self.directory.changes();
        loop {
            if let Some(found) = found() {
                return found;
            }
            // A new revision alone is no change.
            let _either = tokio::time::timeout(PAUSE, changes.changed()).await;
        }
    }
}

/// Retries a read for [`STORE_WITHIN`].
async fn patiently<T, E: Display, F: Future<Output = Result<T, E>>>(
    read: impl Fn() -> F,
) -> Result<T, String> {
    let mut why = "the store does not answer".to_owned();
    let tries = async {
        loop {
            match read().await {
                Ok(found) => return found,
                Err(error) => why = error.to_string(),
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    let found = tokio::time::timeout(STORE_WITHIN, tries).await;
    found.map_err(|_| why)
}

fn log(report: &Report) {
    for Finding { subject, stage, effect, fix, .. } in report.failures() {
        tracing::warn!(subject, ?stage, effect, fix, "this build has a breaking change");
    }
    let unjudged = report.findings().filter(|finding| finding.severity == Severity::Unjudged).count();
    tracing::info!(
        breaking = report.failures().count(),
        unjudged,
        "this build was compared with the cluster"
    );
}
