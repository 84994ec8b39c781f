//! Reads a node's counters for one scrape. The components do the counting themselves.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicU64, Ordering},
};

use millet_core::NodeId;
use millet_directory::Directory;
use millet_ports::{
    listen::{Addresses, Port},
    peer::{Refusal, Transport},
    security::{Expiry, Refusals},
};
use millet_raft_meta::Member;
use millet_runtime::{Runtime, TypeFigures};
use millet_system_grains::{
    players::MissedPushes,
    reminders::{Calls, Counted},
};
use millet_world::{
    config::ports::label,
    file_status::{AwaitingRestart, FileStatuses},
    os,
};

use super::{Exposition, Metric};

/// The components that a scrape reads. They may be gone, because the listener briefly outlives its node.
#[derive(Clone)]
pub struct Sources {
    /// The node's id.
    pub node: NodeId,
    /// The node's name.
    pub name: Arc<str>,
    /// The runtime that hosts its grains.
    pub runtime: Weak<Runtime>,
    /// The directory that knows its session.
    pub directory: Weak<Directory>,
    /// The transport that has its links to other nodes.
    pub transport: Weak<Transport>,
    /// Its metadata member, if it is one.
    pub member: Option<Weak<Member>>,
    /// The node's ports.
    pub front: Front,
}

/// The ports of a node.
#[derive(Clone)]
pub struct Front {
    /// The connection counters of each port.
    pub ports: Vec<Port>,
    /// The bound addresses.
    pub addresses: Addresses,
    /// The counts of refused TLS handshakes.
    pub refusals: Vec<Arc<Refusals>>,
    /// The expiry of the node's certificate, if it has one.
    pub expiry: Option<Expiry>,
}

impl Sources {
    /// Renders the current metrics. `ready` is the state of `/readyz`.
    pub fn scrape(&self, ready: bool) -> String {
        self.scrape_onto(Exposition::default(), ready)
    }

    /// Like [`Sources::scrape`], and includes the samples already in `out`.
    pub(crate) fn scrape_onto(&self, mut out: Exposition, ready: bool) -> String {
        let node = self.node.to_string();
        out.labelled(Metric::NodeInfo, &[&node, &self.name, env!("CARGO_PKG_VERSION")], 1);
        out.number(Metric::NodeReady, ready.into());
        if let Some(runtime) = self.runtime.upgrade() {
            program(&mut out, &runtime);
            grains(&mut out, &runtime);
            super::commits::show(&mut out, &runtime);
        }
        if let Some(directory) = self.directory.upgrade() {
            session(&mut out, &directory);
        }
        if let Some(transport) = self.transport.upgrade() {
            links(&mut out, &transport);
            self.directory
                .upgrade()
                .inspect(|directory| super::network::peers(&mut out, &transport, directory));
        }
        if let Some(member) = self.member.as_ref().and_then(Weak::upgrade) {
            raft(&mut out, &member);
            super::network::member(&mut out, &member);
        }
        self.front.show(&mut out);
        process(&mut out);
        out.text()
    }
}

fn program(out: &mut Exposition, runtime: &Runtime) {
    out.labelled(Metric::BuildInfo, &[runtime.build_name()], 1);
    if let Some(zone) = runtime.labels().get(millet_core::zone::LABEL).filter(|zone| !zone.is_empty()) {
        out.labelled(Metric::NodeZone, &[zone], 1);
    }
    for file in runtime.resource::<FileStatuses>().iter().flat_map(|files| files.all()) {
        out.labelled(Metric::DataFileInfo, &[&file.path, &file.sha256], 1);
        out.labelled(Metric::DataFileRefused, &[&file.path], file.problem.is_some().into());
    }
    for key in runtime.resource::<AwaitingRestart>().iter().flat_map(|keys| keys.all()) {
        out.labelled(Metric::SettingAwaitsRestart, &[key], 1);
    }
}

impl Front {
    fn show(&self, out: &mut Exposition) {
        if let Some(expiry) = &self.expiry {
            let Addresses { peer, api, admin } = self.addresses;
            let ports = [("peer", peer), ("api", api), ("admin", admin)];
            for (port, _) in ports.into_iter().filter(|(_, bound)| bound.is_some()) {
                certificate(out, port, expiry);
            }
        }
        for port in &self.ports {
            out.labelled(Metric::ConnectionsOpen, &[label(port.name())], port.open());
        }
        let rejected = self.ports.iter().flat_map(|port| port.rejected().map(move |why| (port.name(), why)));
        let refused = self.refusals.iter().flat_map(|all| all.counts().map(move |why| (all.listener(), why)));
        for (port, (why, count)) in rejected.chain(refused) {
            out.labelled(Metric::ConnectionsRefused, &[label(port), why], count);
        }
    }
}

pub(super) fn certificate(out: &mut Exposition, port: &str, expiry: &Expiry) {
    out.labelled(Metric::CertificateValidity, &[port], expiry.left().as_secs());
    out.labelled(Metric::CertificateEnding, &[port], expiry.ending().is_some().into());
}

fn grains(out: &mut Exposition, runtime: &Runtime) {
    for figures in runtime.figures() {
        grain_type(out, &figures);
        super::tasks::show(out, runtime, &figures);
    }
    out.calls("caller", &runtime.call_outcomes());
    let stats = runtime.stats();
    out.number(Metric::Saves, stats.saves);
    out.number(Metric::SavesFailed, stats.saves_failed);
    out.number(Metric::DirtyDropped, stats.dirty_dropped);
    out.number(Metric::TellsLost, stats.tells_lost);
    out.number(Metric::TellsRefused, stats.tells_overloaded);
    let retries = runtime.retry_stats();
    out.number(Metric::Retries, retries.sent);
    out.number(Metric::RetriesDelayed, retries.delayed);
    out.number(Metric::BreakerRefusals, retries.refused);
    out.number(Metric::MailboxBytes, stats.mailbox_bytes);
    out.number(Metric::SpawnsRefused, stats.spawns_refused);
    out.number(Metric::WorkDropped, stats.work_dropped);
    out.number(Metric::Waits, stats.waits);
    out.number(Metric::TurnsStopped, stats.turns_stopped);
    out.number(Metric::CallsAbandoned, stats.calls_abandoned);
    out.number(Metric::DeadlinesCut, stats.deadlines_cut);
    out.number(Metric::ActivationsDeclined, stats.declined);
    out.number(Metric::ActivationsShed, stats.shed);
    out.number(Metric::MigratedIn, stats.migrated_in);
    out.number(Metric::ImagesLost, stats.images_lost);
    out.number(Metric::RebalancePlanned, stats.rebalance_planned);
    let calls = runtime.resource::<Calls>().unwrap_or_default();
    for (outcome, what) in
        [("done", Counted::Done), ("refused", Counted::Refused), ("failed", Counted::Failed)]
    {
        out.labelled(Metric::ReminderCalls, &[outcome], calls.count(what));
    }
    out.number(Metric::RemindersLate, calls.count(Counted::Late));
    out.number(Metric::RemindersParked, calls.count(Counted::Parked));
    if let Some(missed) = runtime.resource::<MissedPushes>() {
        out.labelled(Metric::ConfirmedMissed, &["expired"], missed.expired.load(Ordering::Relaxed));
        out.labelled(Metric::ConfirmedMissed, &["dropped"], missed.dropped.load(Ordering::Relaxed));
    }
}

fn grain_type(out: &mut Exposition, figures: &TypeFigures) {
    let ty = figures.ty.as_str();
    for method in &figures.methods {
        out.labelled(Metric::GrainCalls, &[ty, method.name], method.calls);
        // An empty histogram would add many useless lines.
        if method.latency.count() > 0 {
            out.distribution(Metric::GrainLatency, &[ty, method.name], &method.latency);
        }
    }
    out.distribution(Metric::GrainWait, &[ty], &figures.waited);
    out.distribution(Metric::GrainRun, &[ty], &figures.ran);
    for (metric, value) in [
        (Metric::GrainBackground, figures.background_turns),
        (Metric::GrainExpired, figures.expired),
        (Metric::GrainOverloaded, figures.overloaded),
        (Metric::GrainPanics, figures.panics),
        (Metric::GrainFenced, figures.fenced_outputs),
        (Metric::Activations, figures.activations),
        (Metric::ActivationsStarted, figures.activated),
        (Metric::ActivationsFailed, figures.activations_failed),
        (Metric::Quarantined, figures.quarantined),
    ] {
        out.labelled(metric, &[ty], value);
    }
}

fn session(out: &mut Exposition, directory: &Directory) {
    let figures = directory.session_figures();
    out.number(Metric::Sessions, figures.sessions);
    out.number(Metric::SessionsEnded, figures.ended);
    out.number(Metric::SessionRenewals, figures.renewals);
    if let Some(age) = figures.last_renewal {
        out.seconds(Metric::SessionRenewalAge, age.as_secs_f64());
    }
    out.seconds(Metric::SessionValidity, figures.valid_for.as_secs_f64());
    out.number(Metric::SessionFreezes, figures.freezes);
    out.seconds(Metric::SessionFrozen, figures.frozen.as_secs_f64());
}

fn links(out: &mut Exposition, transport: &Transport) {
    let counters = transport.counters();
    let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    out.number(Metric::LinksOpened, read(&counters.links_opened));
    out.number(Metric::LinksClosed, read(&counters.links_closed));
    out.number(Metric::CallsSent, read(&counters.calls_sent));
    out.number(Metric::CallsTaken, read(&counters.calls_taken));
    out.number(Metric::TransportOverloaded, read(&counters.overloaded));
    out.number(Metric::LateReplies, read(&counters.late_replies));
    for why in Refusal::ALL {
        out.labelled(Metric::HellosRefused, &[why.name()], counters.refused(why));
    }
    for (lane, sent, taken) in counters.traffic() {
        out.labelled(Metric::FramesSent, &[lane], read(&sent.frames));
        out.labelled(Metric::BytesSent, &[lane], read(&sent.bytes));
        out.labelled(Metric::FramesTaken, &[lane], read(&taken.frames));
        out.labelled(Metric::BytesTaken, &[lane], read(&taken.bytes));
    }
    out.number(Metric::FramesOfEnded, read(&counters.frames_from_ended));
}

fn raft(out: &mut Exposition, member: &Member) {
    let Some(status) = member.status() else { return };
    for group in &status.groups {
        let name = [group_name(group.group)];
        out.labelled(Metric::RaftTerm, &name, group.term);
        out.labelled(Metric::RaftLeader, &name, (group.leader == status.member).into());
        out.labelled(Metric::RaftHasLeader, &name, (group.leader != 0).into());
        out.labelled(Metric::RaftLast, &name, group.last_log);
        out.labelled(Metric::RaftCommitted, &name, group.committed);
        out.labelled(Metric::RaftApplied, &name, group.applied);
        out.labelled(Metric::RaftLag, &name, group.last_log.saturating_sub(group.applied));
    }
    for size in member.sizes() {
        let name = [group_name(size.group)];
        out.labelled(Metric::RaftLogBytes, &name, size.log_bytes);
        out.labelled(Metric::RaftSnapshotBytes, &name, size.snapshot_bytes);
        out.labelled(Metric::RaftSnapshots, &name, size.snapshots);
    }
    if let Some(syncs) = member.log_syncs() {
        out.distribution(Metric::RaftSync, &[], &syncs);
    }
    let usage = member.state_usage();
    out.number(Metric::StoreBytes, usage.stored_bytes);
    out.number(Metric::StoreQuota, usage.quota_bytes);
    out.number(Metric::StoreRefusals, usage.refusal_count);
    if let Some((rows, _)) = member.leases() {
        out.number(Metric::LeaseRows, rows);
    }
}

/// The names match contributing/node.md.
fn group_name(group: u32) -> &'static str {
    match group {
        0 => "meta",
        1 => "state",
        _ => "another",
    }
}

fn process(out: &mut Exposition) {
    // Each reading differs a little, and alerts take any change for a restart.
    static STARTED: std::sync::OnceLock<f64> = std::sync::OnceLock::new();
    let Some(figures) = os::process() else { return };
    out.number(Metric::ProcessMemory, figures.resident_bytes);
    out.number(Metric::ProcessFiles, figures.open_files);
    if let Some(limit) = figures.file_limit {
        out.number(Metric::ProcessFileLimit, limit);
    }
    out.number(Metric::ProcessThreads, figures.threads);
    out.seconds(Metric::ProcessCpu, figures.cpu.as_secs_f64());
    out.seconds(Metric::ProcessStart, *STARTED.get_or_init(|| figures.started.as_secs_f64()));
}
