//! Sends and answers probes (N3). `probes` has the rules. All of it runs on the I/O threads, so slow grains fail no link.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use millet_core::{
    BootTime,
    links::{MemberView, PROBE_PADDING, ROUNDS_IN_TTL},
};
use millet_proto::wire::{
    PingRequest, PingResponse,
    probe_client::ProbeClient,
    probe_server::{Probe, ProbeServer},
};
use millet_world::{Dial, World};
use parking_lot::Mutex;
use tonic::{Code, Request, Response, Status};

use super::probes::{LinkFigures, Probes};

/// What the probes of one node depend on.
#[derive(Clone, Debug)]
pub struct ProbeSettings {
    /// The cluster's id.
    pub cluster: String,
    /// The session's time to live.
    pub ttl: Duration,
    /// Whether the node is a metadata member. Only members exchange their views.
    pub is_member: bool,
    /// See [`MemberView::is_preferred`].
    pub is_preferred: bool,
}

/// Probes the peers of one node. A node that never calls [`Prober::start`] only answers.
pub struct Prober {
    world: World,
    settings: OnceLock<ProbeSettings>,
    probes: Mutex<Probes>,
    last_round: Mutex<Option<BootTime>>,
}

impl Prober {
    pub(super) fn new(world: World) -> Arc<Self> {
        Arc::new(Self {
            world,
            settings: OnceLock::new(),
            probes: Mutex::default(),
            last_round: Mutex::default(),
        })
    }

    /// Only the first call has effect.
    pub fn start(&self, settings: ProbeSettings) {
        self.settings.get_or_init(|| settings);
    }

    /// The time between two calls of [`Prober::round`]. `None` before [`Prober::start`].
    pub fn period(&self) -> Option<Duration> {
        self.settings.get().map(|settings| settings.ttl / ROUNDS_IN_TTL)
    }

    /// Sends the probes that are due. `others` are the other nodes, those first that this node should watch. Returns whether
    /// the round is so late that this node must have stood still.
    pub fn round(self: &Arc<Self>, members: &[String], others: &[String]) -> bool {
        let (Some(period), now) = (self.period(), self.world.clock.boottime()) else { return false };
        let has_stalled =
            self.last_round.lock().replace(now).is_some_and(|last| now.since(last) > 2 * period);
        let mut probes = self.probes.lock();
        if has_stalled {
            probes.forget_silences();
        }
        let due = probes.begin_round(members, others);
        for member in members {
            self.world.net.book().traffic(member).is_failing.store(probes.is_failing(member), Relaxed);
        }
        drop(probes);
        for addr in due {
            let (me, is_member) = (self.clone(), members.contains(&addr));
            let probe = async move {
                let probe = tokio::time::timeout(period * ROUNDS_IN_TTL, me.probe(&addr, is_member)).await;
                me.probes
                    .lock()
                    .ended(&addr, probe.ok().flatten().map(|()| (now, me.world.clock.boottime())));
            };
            self.world.io.spawn("probe", Box::pin(probe));
        }
        has_stalled
    }

    /// The peers that have answered no probe for a TTL.
    pub fn failing(&self) -> Vec<String> {
        self.probes.lock().failing()
    }

    pub(super) fn is_failing(&self, addr: &str) -> bool {
        self.probes.lock().is_failing(addr)
    }

    /// This member's view, and the recent views of the other members by their addresses.
    pub fn views(&self) -> (MemberView, BTreeMap<String, MemberView>) {
        let probes = self.probes.lock();
        (probes.view(self.settings.get().is_some_and(|settings| settings.is_preferred)), probes.other_views())
    }

    /// The figures of each peer that is probed.
    pub fn figures(&self) -> Vec<LinkFigures> {
        self.probes.lock().figures()
    }

    /// The gRPC service of the peer port.
    pub fn service(self: &Arc<Self>) -> ProbeServer<Self> {
        ProbeServer::from_arc(self.clone())
    }

    /// Asks for a probe of a peer whose connection has gone silent. Returns when the last answered one began and ended.
    pub(super) fn suspect(&self, addr: &str) -> Option<(BootTime, BootTime)> {
        let mut probes = self.probes.lock();
        probes.suspect(addr);
        probes.last_answered(addr)
    }

    /// A short ping comes first. It brings a member's view also over a link that loses large packets.
    async fn probe(&self, addr: &str, is_member: bool) -> Option<()> {
        let (settings, clock) = (self.settings.get()?, &self.world.clock);
        let mut client = ProbeClient::new(Dial::new(self.world.net.clone()).connect(addr).await.ok()?);
        let ping =
            |padding, wants_view| PingRequest { cluster: settings.cluster.clone(), padding, wants_view };
        let sent = clock.boottime();
        let answer = answered(client.ping(ping(Bytes::new(), is_member && settings.is_member)).await)?;
        self.probes.lock().measured(addr, clock.boottime().since(sent), answer.view.map(Into::into));
        answered(client.ping(ping(Bytes::from_static(&PROBE_PADDING), false)).await).map(drop)
    }
}

/// An older build has no such service, but its refusal proves the link.
fn answered(answer: Result<Response<PingResponse>, Status>) -> Option<PingResponse> {
    match answer {
        Ok(answer) => Some(answer.into_inner()),
        Err(status) => (status.code() == Code::Unimplemented).then(PingResponse::default),
    }
}

#[tonic::async_trait]
impl Probe for Prober {
    async fn ping(&self, request: Request<PingRequest>) -> Result<Response<PingResponse>, Status> {
        let (request, settings) = (request.into_inner(), self.settings.get());
        if settings.is_some_and(|settings| settings.cluster != request.cluster) {
            return Err(Status::failed_precondition("this node belongs to another cluster"));
        }
        let view = settings.filter(|settings| request.wants_view && settings.is_member);
        let view = view.map(|settings| self.probes.lock().view(settings.is_preferred).into());
        let padding = Bytes::from_static(&PROBE_PADDING[..request.padding.len().min(PROBE_PADDING.len())]);
        Ok(Response::new(PingResponse { padding, view }))
    }
}
