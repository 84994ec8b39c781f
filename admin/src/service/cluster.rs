//! `ClusterService`: the status and health of the whole cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, stream, stream::BoxStream};
use millet_core::model::{SessionInfo, SessionState};
use millet_ports::security::Days;
use millet_proto::{
    admin::{
        self, GroupState, Health, MemberState, NodeState, TypeCount, cluster_service_server::ClusterService,
    },
    wire::{
        GroupLook, InspectNodeRequest, MembersRequest, MetaStatusRequest, MetaStatusResponse,
        members_client::MembersClient, meta_client::MetaClient,
    },
};
use millet_world::UnknownName;
use tonic::{Request, Response, Status};

use super::{Admin, Answer, links::Links};

/// A member that has not answered by then counts as missing.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
/// Members asked at a time.
const AT_ONCE: usize = 16;
/// A node that lags by more revisions gets a warning. This is two to ten seconds of Ticks.
const MAX_VIEW_LAG: u64 = 20;
/// A member that lags by more log entries gets a warning.
const MAX_MEMBER_LAG: u64 = 1000;

/// Serves `ClusterService` of the admin API.
pub(super) struct Service(pub(super) Arc<Admin>);

#[tonic::async_trait]
impl ClusterService for Service {
    async fn get_status(&self, _: Request<admin::GetStatusRequest>) -> Answer<admin::GetStatusResponse> {
        let admin = &self.0;
        let cluster = admin.cluster()?.to_owned();
        let (nodes, mut members, stranded, links) =
            futures::join!(admin.node_states(), admin.ask_members(), admin.stranded_types(), admin.links());
        let (mut nodes, types, revision) = nodes?;
        nodes
            .iter_mut()
            .for_each(|node| node.is_set_aside |= !node.answers && links.is_set_aside(node.session));
        let rows = members.all.values().flatten().flat_map(|status| &status.members);
        members.heard.extend(rows.filter(|member| links.is_cut_off(&member.addr)).map(|member| member.id));
        let (groups, members, apart) = table(&members);
        let leases = admin.member.as_ref().and_then(|m| m.leases()).map(|(rows, _)| rows);
        let (health, warnings) = judge(&groups, &members, &apart, &nodes, admin.member.is_some(), &links);
        let (mut unowned, down) = super::unowned::find(&admin.directory()?.view());
        let health = if down.is_empty() { health } else { Health::Down };
        let mut warnings = [down, warnings].concat();
        for ty in stranded {
            warnings
                .push(format!("no node hosts {ty}, so its messages wait; see `milletctl inbox list {ty}`"));
            // An entry without shards stands for the type's messages.
            unowned.push(admin::UnownedShards { r#type: ty.to_string(), ..Default::default() });
        }
        Ok(Response::new(admin::GetStatusResponse {
            cluster,
            version: env!("CARGO_PKG_VERSION").into(),
            health: health.into(),
            revision,
            groups,
            members,
            nodes,
            types,
            warnings,
            leases,
            unowned,
            failing_links: links.failing(),
        }))
    }

    async fn get_state_hashes(
        &self,
        _: Request<admin::GetStateHashesRequest>,
    ) -> Answer<admin::GetStateHashesResponse> {
        super::hashes::hashes(&self.0).await.map(Response::new)
    }

    type WatchEventsStream = BoxStream<'static, Result<admin::WatchEventsResponse, Status>>;

    async fn watch_events(
        &self,
        request: Request<admin::WatchEventsRequest>,
    ) -> Answer<Self::WatchEventsStream> {
        super::events::watch(&self.0, request.get_ref()).map(Response::new)
    }

    async fn list_operations(
        &self,
        _: Request<admin::ListOperationsRequest>,
    ) -> Answer<admin::ListOperationsResponse> {
        let operations = self.0.operations.lock().records();
        Ok(Response::new(admin::ListOperationsResponse { operations }))
    }
}

impl Admin {
    /// The state of every node, the active grains by type, and this node's revision.
    pub(super) async fn node_states(&self) -> Result<(Vec<NodeState>, Vec<TypeCount>, u64), Status> {
        let cluster = self.cluster()?.to_owned();
        let ask = InspectNodeRequest { cluster, figures: false };
        let ask = &ask;
        let answers = self.ask_all(|mut c| async move { c.node(ask.clone()).await }).await?;
        let revision = self.directory()?.view().revision().0;
        let said = |a: &Result<millet_proto::wire::InspectNodeResponse, Status>| {
            a.as_ref().map_or(0, |a| a.revision)
        };
        let newest = answers.iter().map(|(_, a)| said(a)).max().unwrap_or(0).max(revision);
        let mut types: BTreeMap<String, TypeCount> = BTreeMap::new();
        let mut nodes = Vec::with_capacity(answers.len());
        for (node, answer) in answers {
            let at = said(&answer);
            let answer = answer.ok();
            for ty in answer.iter().flat_map(|a| &a.types) {
                let all =
                    types.entry(ty.r#type.clone()).or_insert_with(|| TypeCount { active: 0, ..ty.clone() });
                all.active += ty.active;
            }
            nodes.push(self.state_of(&node, answer.and_then(|a| a.node), newest, at));
        }
        Ok((nodes, types.into_values().collect(), revision))
    }

    /// Merges the view's data on a node with the node's own report.
    pub(super) fn state_of(
        &self,
        node: &SessionInfo,
        said: Option<NodeState>,
        newest: u64,
        at: u64,
    ) -> NodeState {
        let answers = said.is_some();
        let said = said.unwrap_or_default();
        let state = match node.state {
            SessionState::Opened => "opened",
            SessionState::Alive => "alive",
            SessionState::Draining => "draining",
            SessionState::Dead => "dead",
        };
        NodeState {
            id: node.node.id.0,
            name: node.node.name.clone(),
            session: node.id.0,
            state: state.into(),
            peer_addr: node.node.peer_addr.clone(),
            api_addr: node.node.api_addr.clone(),
            answers,
            lag: if answers { newest.saturating_sub(at) } else { 0 },
            types: node.node.types.iter().map(|d| d.ty.to_string()).collect(),
            ..said
        }
    }

    /// The metadata members, merged from all their reports.
    pub(super) async fn members(&self) -> Vec<MemberState> {
        table(&self.ask_members().await).1
    }

    /// Collects each metadata member's status, and which members the group leaders reach.
    async fn ask_members(&self) -> MemberReports {
        let mut all: BTreeMap<String, Result<MetaStatusResponse, NoAnswer>> = BTreeMap::new();
        let mut ask = self.dial.members(&self.members);
        // The second round asks members that the settings do not list.
        for _ in 0..2 {
            let answers: Vec<_> = stream::iter(std::mem::take(&mut ask))
                .map(|addr| async move {
                    let mut client = MetaClient::new(self.dial.channel(&addr));
                    let cluster = self.cluster().unwrap_or_default().to_owned();
                    let status =
                        tokio::time::timeout(MEMBER_TIMEOUT, client.status(MetaStatusRequest { cluster }))
                            .await;
                    let said = match status {
                        Ok(Ok(status)) => Ok(status.into_inner()),
                        Ok(Err(status)) if UnknownName::is_cause_of(&status) => Err(NoAnswer::Unknown),
                        Ok(Err(_)) | Err(_) => Err(NoAnswer::Silent),
                    };
                    (addr, said)
                })
                .buffer_unordered(AT_ONCE)
                .collect()
                .await;
            all.extend(answers);
            let known = all.values().flatten().flat_map(|s: &MetaStatusResponse| &s.members);
            ask = known.map(|m| m.addr.clone()).filter(|addr| !all.contains_key(addr)).collect();
            ask.sort();
            ask.dedup();
        }
        let answers = all.iter().find(|(_, said)| said.is_ok()).map(|(addr, _)| addr.clone());
        let heard = match answers {
            Some(addr) if all.values().any(Result::is_err) => self.heard(&addr).await,
            Some(_) | None => BTreeSet::new(),
        };
        MemberReports { all, heard }
    }

    /// The members that every group's leader reaches, according to the member at `addr`.
    async fn heard(&self, addr: &str) -> BTreeSet<u64> {
        let ask = MembersRequest { cluster: self.cluster().unwrap_or_default().to_owned() };
        let mut client = MembersClient::new(self.dial.channel(addr));
        let Ok(Ok(status)) = tokio::time::timeout(MEMBER_TIMEOUT, client.status(ask)).await else {
            return BTreeSet::new();
        };
        let groups = status.into_inner().groups;
        let hears = |group: &GroupLook| group.nodes.iter().filter(|n| n.answers).map(|n| n.id).collect();
        groups.iter().map(hears).reduce(|all: BTreeSet<u64>, more| &all & &more).unwrap_or_default()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum NoAnswer {
    /// The member's name does not resolve.
    Unknown,
    /// The request failed or timed out.
    Silent,
}

struct MemberReports {
    /// Each member's answer, or why there is none, by its address.
    all: BTreeMap<String, Result<MetaStatusResponse, NoAnswer>>,
    /// Members that the group leaders reach. Queried only if a member has not answered.
    heard: BTreeSet<u64>,
}

/// Members that the leaders reach, but this node does not.
type Unreachable = BTreeMap<u64, NoAnswer>;

/// Merges the reports into group and member states. A member that only the leaders reach counts as answering.
fn table(asked: &MemberReports) -> (Vec<GroupState>, Vec<MemberState>, Unreachable) {
    let said = &asked.all;
    let mut groups: BTreeMap<u32, GroupState> = BTreeMap::new();
    for status in said.values().flatten() {
        for g in &status.groups {
            let name = match g.group {
                0 => "meta".to_owned(),
                1 => "state".to_owned(),
                other => format!("group {other}"),
            };
            let all = groups.entry(g.group).or_insert_with(|| GroupState { name, ..GroupState::default() });
            // The report with the highest term names the current leader.
            if g.term > all.term || (g.term == all.term && all.leader == 0) {
                (all.term, all.leader) = (g.term, g.leader);
            }
            all.committed = all.committed.max(g.committed);
            all.applied = all.applied.max(g.applied);
        }
    }
    let mut members: BTreeMap<u64, MemberState> = BTreeMap::new();
    for m in said.values().flatten().flat_map(|s| &s.members) {
        let row = MemberState { id: m.id, addr: m.addr.clone(), voter: m.voter, ..MemberState::default() };
        members.entry(m.id).or_insert(row);
    }
    for status in said.values().flatten() {
        if let Some(member) = members.get_mut(&status.member) {
            member.answers = true;
            let lag = |g: &millet_proto::wire::GroupStatus| {
                groups.get(&g.group).map_or(0, |all| all.committed.saturating_sub(g.applied))
            };
            member.lag = status.groups.iter().map(lag).collect();
        }
    }
    let mut apart = Unreachable::new();
    for member in members.values_mut().filter(|m| !m.answers && asked.heard.contains(&m.id)) {
        member.answers = true;
        let silence = said.get(&member.addr).and_then(|said| said.as_ref().err());
        apart.insert(member.id, silence.copied().unwrap_or(NoAnswer::Silent));
    }
    (groups.into_values().collect(), members.into_values().collect(), apart)
}

/// The cluster's health and its warnings, the most severe first.
fn judge(
    groups: &[GroupState],
    members: &[MemberState],
    apart: &Unreachable,
    nodes: &[NodeState],
    has_members: bool,
    links: &Links,
) -> (Health, Vec<String>) {
    let (mut down, mut worse) = (Vec::new(), links.warnings());
    let voters = members.iter().filter(|m| m.voter).count();
    let alive = members.iter().filter(|m| m.voter && m.answers).count();
    let majority = voters / 2 + 1;
    if has_members && members.is_empty() {
        down.push(
            "no metadata member answers: grains answer until their leases end (milletctl meta status)".into(),
        );
    }
    if voters > 0 && alive < majority {
        down.push(format!("{alive} of {voters} members answer, {majority} are needed: no lease is granted (milletctl meta status)"));
    }
    for g in groups.iter().filter(|g| g.leader == 0) {
        down.push(format!("group {} has no leader (milletctl meta status)", g.name));
    }
    for m in members.iter().filter(|m| !m.answers) {
        let spare = alive.saturating_sub(majority);
        worse.push(format!(
            "member {} at {} does not answer; {spare} more may be lost: start it again, or if its disk is gone, replace it (milletctl meta replace {} HOST:PORT)",
            m.id, m.addr, m.id
        ));
    }
    for m in members.iter().filter(|m| apart.contains_key(&m.id)) {
        let why = match apart[&m.id] {
            NoAnswer::Unknown => "its name is not known to this node: look at the name service",
            NoAnswer::Silent => "it does not answer this node: look at the network between the two",
        };
        worse.push(format!("member {} at {} is well, but {why} (milletctl meta status)", m.id, m.addr));
    }
    for m in members.iter().filter(|m| m.lag.iter().any(|lag| *lag > MAX_MEMBER_LAG)) {
        worse.push(format!(
            "member {} is {} entries behind (milletctl meta status)",
            m.id,
            m.lag.iter().max().unwrap_or(&0)
        ));
    }
    for n in nodes {
        let name = &n.name;
        if !n.answers && links.is_cut_off(&n.peer_addr) {
            worse.push(format!("{name} is running, but does not answer this node (docs/operate/network.md)"));
        } else if !n.answers {
            worse.push(format!("{name} does not answer at {} (milletctl node show {name})", n.peer_addr));
        } else if n.valid_for_ms == 0 {
            worse.push(format!("{name} is frozen: its session is not renewed (milletctl node show {name})"));
        } else if !n.waits_for.is_empty() {
            worse.push(format!("{name} is not ready: {} (milletctl node show {name})", n.waits_for));
        } else if n.lag > MAX_VIEW_LAG {
            worse
                .push(format!("{name}: its view is {} revisions behind (milletctl node show {name})", n.lag));
        }
        if let Some(ms) = n.certificate_ends_in_ms {
            let left = Days(Duration::from_millis(ms));
            worse.push(format!("{name}: its certificate expires in {left} (docs/operate/certificates.md)"));
        }
        for (path, problem) in n.files.iter().filter_map(|file| Some((&file.path, file.problem.as_ref()?))) {
            worse
                .push(format!("{name} has refused {path}, and cannot restart until it is mended: {problem}"));
        }
        if n.state == "draining" && !n.is_set_aside {
            worse.push(format!("{name} is draining (milletctl node undrain {name})"));
        }
        if n.quarantined > 0 {
            worse.push(format!(
                "{name} has {} grains in quarantine (milletctl grain list --node {name} --quarantined)",
                n.quarantined
            ));
        }
    }
    let health = match (down.is_empty(), worse.is_empty()) {
        (false, _) => Health::Down,
        (true, false) => Health::Degraded,
        (true, true) => Health::Ok,
    };
    (health, down.into_iter().chain(worse).collect())
}

#[cfg(test)]
mod tests;
