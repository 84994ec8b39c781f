//! Three member processes, a worker in this process and perhaps a PostgreSQL server; and the cost of a save on them,
//! with the work that a store does later.

use std::{sync::Arc, time::Instant};

use anyhow::{Context, Result};
use millet::{NodeBuilder, prelude::*};
use millet_test_postgres::{Server, program};

use super::{load::Load, usage::Usage};
use crate::{
    drive::Target,
    host::Members,
    node::with_node,
    row::{Figures, Size},
    sweep::Missing,
};

/// PostgreSQL's own defaults, where the test server has others.
const SETTINGS: &[&str] = &["fsync=on", "shared_buffers=128MB", "wal_keep_size=0"];

/// Where grains keep their state.
#[derive(Clone, Copy, PartialEq)]
pub enum Store {
    BuiltIn,
    Postgres,
}

/// A running cluster.
pub struct Rig {
    pub node: Arc<Node>,
    pub members: Members,
    pub server: Option<Server>,
    size: Size,
}

/// The result of [`Rig::measure`].
pub struct Cost {
    /// Saves a second.
    pub per_s: f64,
    cpu_us: f64,
    written_kb: f64,
    /// What PostgreSQL has logged for a save.
    logged: Figures,
    /// All saves that were made, measured or not.
    pub saves: u64,
    /// The saves between two snapshots; 0 if none were awaited.
    pub period: u64,
}

impl Cost {
    /// The figures of one save.
    pub fn figures(&self) -> Figures {
        let own = [("per_s", self.per_s), ("cpu_us", self.cpu_us), ("written_kb", self.written_kb)];
        [&own[..], &self.logged].concat()
    }
}

/// How many seconds `work` takes.
pub fn seconds(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    let start = Instant::now();
    work().map(|()| start.elapsed().as_secs_f64())
}

/// Waits for a future, on the thread of [`Rig::run`].
pub fn wait<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(work)
}

impl Rig {
    /// Starts a cluster whose worker hosts `G`, and runs `work` on a thread that may block.
    pub fn run<G: Grain>(
        store: Store,
        size: Size,
        work: impl FnOnce(&mut Self) -> Result<Figures> + Send + 'static,
    ) -> Result<Figures> {
        Self::run_with(store, size, NodeBuilder::grain::<G>, work)
    }

    /// As [`run`](Self::run), with a worker that hosts what `describe` adds.
    pub fn run_with(
        store: Store,
        size: Size,
        describe: fn(NodeBuilder) -> NodeBuilder,
        work: impl FnOnce(&mut Self) -> Result<Figures> + Send + 'static,
    ) -> Result<Figures> {
        let start = || program("pgbench").and_then(|_| Server::start_with(SETTINGS));
        let server =
            (store == Store::Postgres).then(|| start().context(Missing("PostgreSQL"))).transpose()?;
        let members = Members::three_on(&server.as_ref().map(Server::url).unwrap_or_default())?;
        with_node(describe(members.worker("grains")), move |node| async move {
            tokio::task::spawn_blocking(move || work(&mut Self { node, members, server, size })).await?
        })
    }

    /// Measures at least `saves` saves. The built-in store is measured from the end of one snapshot to the end of a
    /// later one, except in the small form. PostgreSQL's CPU time and bytes include a final vacuum and checkpoint.
    pub fn measure(&mut self, target: &impl Target, callers: u64, keys: u64, saves: u64) -> Result<Cost> {
        self.settle();
        let log_before = self.log_bytes()?;
        let has_snapshots = self.server.is_none() && !self.size.smoke;
        let load = Load::start(target, callers, keys);
        let first = if has_snapshots { self.next_snapshot(&load)? } else { load.until(|_| Ok(true))? };
        let (before, start) = (Usage::now()?, Instant::now());
        let (mut last, mut period) = (first, 0);
        while has_snapshots && last < first + saves {
            period = self.next_snapshot(&load)? - last;
            last += period;
        }
        load.until(|done| Ok(done >= first + saves))?;
        let (saves, took) = (load.stop().done, start.elapsed());
        self.settle();
        let (after, count) = (Usage::now()?, (saves - first) as f64);
        let copies = if self.server.is_some() { 1 } else { self.members.pids().len() };
        let log_bytes = self.log_bytes()?.zip(log_before).map(|(after, before)| after - before);
        Ok(Cost {
            per_s: count / took.as_secs_f64(),
            cpu_us: (after.cpu_us - before.cpu_us) / count,
            written_kb: (after.written_bytes - before.written_bytes) / 1e3 / count / copies as f64,
            logged: Vec::from_iter(log_bytes.map(|bytes| ("wal_kb", bytes / 1e3 / saves as f64))),
            saves,
            period,
        })
    }

    /// All that PostgreSQL has written to its log.
    fn log_bytes(&self) -> Result<Option<f64>> {
        let ask = |server: &Server| server.sql("SELECT pg_current_wal_lsn() - '0/0'").trim().parse();
        Ok(self.server.as_ref().map(ask).transpose()?)
    }

    /// Makes PostgreSQL do the work that it has put off.
    pub fn settle(&self) {
        if let Some(server) = &self.server {
            server.admin("VACUUM ANALYZE");
            server.admin("CHECKPOINT");
        }
    }

    /// Waits until the first member has a new snapshot or checkpoint of the state, and returns the saves so far.
    fn next_snapshot(&mut self, load: &Load) -> Result<u64> {
        let before = self.members.status(0)?.snapshots;
        load.until(|_| Ok(self.members.status(0)?.snapshots > before))
    }
}
