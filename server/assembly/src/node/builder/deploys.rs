//! The builder's methods for a build's manifest and its checks. docs/changing.md is the manual.

use std::sync::Arc;

use millet_codec::manifest::Manifest;
use millet_core::{
    BoxFuture, Caller, ErrorKind, MemoryStore, Outcome, PlatformError,
    caller::Call,
    world::{Spawner, Threads},
};
use millet_runtime::{RuntimeBuilder, RuntimeDeps};
use millet_world::{OsClock, OsEntropy, OsThreads, RealDisk};

use super::NodeBuilder;
#[cfg(feature = "cluster")]
use crate::deploys::{
    command,
    live::{self, CheckError, CheckOptions},
};
use crate::{
    adapters::json::JsonCaller,
    deploys::build::{Build, Terms},
    node::{StartError, clients, named_stores::DEFAULT},
};

impl NodeBuilder {
    /// If `is_strict`, the node refuses to start for any breaking change that it finds, instead of logging it.
    #[must_use]
    pub fn strict_deploys(mut self, is_strict: bool) -> Self {
        self.plan.hosting.terms.is_strict = is_strict;
        self
    }

    /// Lets every check pass the breaking findings with exactly this subject, such as `game.Clan state gold`.
    #[must_use]
    pub fn accept_change(mut self, subject: &str) -> Self {
        self.plan.hosting.terms.accepted.insert(subject.into());
        self
    }

    /// What this build stores and serves. It starts no node. It runs all modules, reads the data files, and calls each
    /// type's `create` with a made-up key.
    ///
    /// # Errors
    /// A data file or an interface is wrong.
    pub fn manifest(self) -> Result<Manifest, StartError> {
        Ok(self.into_build()?.manifest().clone())
    }

    /// Compares this build with those that a cluster runs, and decodes its stored states, rows, messages and reminders
    /// with this build's types. It runs no turn and writes nothing.
    ///
    /// # Errors
    /// The check was not completed, or the cluster runs another game.
    ///
    /// Cancel safety: only reads.
    #[cfg(feature = "cluster")]
    pub fn check_cluster(
        self,
        options: &CheckOptions,
    ) -> BoxFuture<'_, Result<millet_codec::manifest::Report, CheckError>> {
        Box::pin(async move {
            let build = self.into_build().map_err(|error| CheckError::Invalid(error.to_string()))?;
            live::check(&build, options).await
        })
    }

    /// [`check_cluster`](Self::check_cluster) as a command of your program: it reads the flags in `args`, and prints the
    /// findings. The exit code is 0 if the build is safe, 1 if something breaks, and 2 if it was not checked.
    ///
    /// Cancel safety: only reads.
    #[cfg(feature = "cluster")]
    pub fn check_command(self, args: Vec<String>) -> BoxFuture<'static, std::process::ExitCode> {
        let has_turn_limit = !self.plan.hosting.turn_limit.is_zero();
        Box::pin(command::run(self.into_build().map_err(|error| error.to_string()), has_turn_limit, args))
    }

    fn into_build(mut self) -> Result<Build, StartError> {
        while !self.modules.is_empty() {
            let (_, module) = self.modules.remove(0);
            self = module(self);
        }
        let (mut hosting, node) = (self.plan.hosting, millet_world::config::Config::default().node);
        hosting.files.drain(..).try_for_each(|file| file.open(&RealDisk).map(drop))?;
        let (clock, entropy) = (Arc::new(OsClock), Arc::new(OsEntropy::default()));
        let interfaces = Arc::new(hosting.interfaces()?);
        let json =
            millet_ports::api::JsonCaller::new(interfaces, Arc::new(NoNode), clock.clone(), entropy.clone());
        let builder = RuntimeBuilder::new(RuntimeDeps { clock, entropy, spawner: Arc::new(NoNode) })
            .store(DEFAULT, Arc::new(MemoryStore::new()))
            .resource(JsonCaller(json));
        let (terms, threads): (_, Arc<dyn Threads>) =
            (Terms { may_create: true, ..hosting.terms() }, Arc::new(OsThreads));
        Ok(Build::new(
            terms,
            &hosting.install(builder, &node, &threads, Arc::new(NoNode), &clients::budget(&node)),
        ))
    }
}

/// Stands for the node of a runtime that is never built.
struct NoNode;

impl Spawner for NoNode {
    fn spawn(&self, _: &'static str, _: BoxFuture<'static, ()>) {}
    fn spawn_blocking(&self, _: &'static str, _: Box<dyn FnOnce() + Send>) {}
}

impl Caller for NoNode {
    fn call(&self, _: Call) -> BoxFuture<'_, Outcome> {
        let what = "the check of a build calls no grain".into();
        Box::pin(std::future::ready(Err(PlatformError::new(ErrorKind::Unavailable { what }).into())))
    }
}
