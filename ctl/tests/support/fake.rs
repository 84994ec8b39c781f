//! An admin listener of this process with canned answers to every method. What a test asks of it is told back
//! in the steps of a write, so that flags are seen to arrive; some names are refused, one way each.

use std::{io::Write as _, pin::Pin, time::Duration};

use millet_proto::{
    admin::{
        client_service_server::ClientServiceServer,
        cluster_service_server::{ClusterService, ClusterServiceServer},
        data_service_server::DataServiceServer,
        grain_service_server::{GrainService, GrainServiceServer},
        history_service_server::HistoryServiceServer,
        inbox_service_server::InboxServiceServer,
        index_service_server::IndexServiceServer,
        job_service_server::JobServiceServer,
        node_service_server::{NodeService, NodeServiceServer},
        placement_service_server::{PlacementService, PlacementServiceServer},
        reminder_service_server::ReminderServiceServer,
        store_service_server::StoreServiceServer,
        task_service_server::TaskServiceServer,
        *,
    },
    backup::Writer,
    wire::{
        self,
        members_server::{Members, MembersServer},
    },
};
use tokio_stream::{Stream, StreamExt as _, wrappers::TcpListenerStream};
use tonic::{Request, Response, Status, async_trait, transport::Server};

use super::{canned, fake_data::FakeStore};

pub(super) type Answer<T> = Result<Response<T>, Status>;
type Told<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Starts it; it ends with the test's runtime.
pub async fn start() -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("bound").to_string();
    let serve = Server::builder()
        .add_service(ClusterServiceServer::new(Fake))
        .add_service(NodeServiceServer::new(Fake))
        .add_service(GrainServiceServer::new(Fake))
        .add_service(PlacementServiceServer::new(Fake))
        .add_service(ClientServiceServer::new(Fake))
        .add_service(JobServiceServer::new(Fake))
        .add_service(HistoryServiceServer::new(Fake))
        .add_service(InboxServiceServer::new(Fake))
        .add_service(ReminderServiceServer::new(Fake))
        .add_service(TaskServiceServer::new(Fake))
        .add_service(IndexServiceServer::new(Fake))
        .add_service(DataServiceServer::new(Fake))
        .add_service(StoreServiceServer::new(FakeStore::default()))
        .add_service(MembersServer::new(Fake))
        .serve_with_incoming(TcpListenerStream::new(listener));
    tokio::spawn(serve);
    addr
}

pub(super) struct Fake;

pub(super) fn ok<T>(message: T) -> Answer<T> {
    Ok(Response::new(message))
}

/// What a write did, or how it was refused: by the revision that it names, or by its subject.
pub(super) fn write(subject: &str, options: Option<WriteOptions>) -> Result<Option<WriteResult>, Status> {
    let o = options.ok_or_else(|| Status::invalid_argument("no options"))?;
    if o.if_revision == 1 {
        return Err(Status::aborted("changed at revision 88210, not since 1"));
    }
    match subject.rsplit('/').next().unwrap_or_default() {
        "gone" => return Err(Status::not_found("no gone here; there are n1, n2, n3")),
        "last" => return Err(Status::failed_precondition("the last node that hosts gm: 1 - 1 = 0 are left")),
        "mine" => return Err(Status::permission_denied("needs the permission destroy")),
        "lost" => return Err(Status::unavailable("the connection was lost")),
        _ => {}
    }
    let steps = vec![
        format!("{subject}: with timeout {} ms and if-revision {}", o.timeout_ms, o.if_revision),
        format!("confirmed by {:?}", o.confirm),
    ];
    let done = !o.dry_run && o.timeout_ms != 1;
    Ok(Some(WriteResult { operation_id: o.operation_id, done, steps, revision: 88_214 }))
}

fn shown(name: Option<GrainName>) -> String {
    name.map(|n| format!("{}/{}", n.r#type, n.key)).unwrap_or_default()
}

#[async_trait]
impl ClusterService for Fake {
    async fn get_status(&self, _: Request<GetStatusRequest>) -> Answer<GetStatusResponse> {
        ok(canned::status())
    }
    async fn get_state_hashes(&self, _: Request<GetStateHashesRequest>) -> Answer<GetStateHashesResponse> {
        ok(canned::hashes())
    }
    type WatchEventsStream = Told<WatchEventsResponse>;
    /// To a follower from the beginning of two kinds, the first stream breaks after its second last event; others
    /// stay open.
    async fn watch_events(&self, ask: Request<WatchEventsRequest>) -> Answer<Self::WatchEventsStream> {
        let ask = ask.into_inner();
        let is_wanted = |e: &Event| ask.kinds.is_empty() || ask.kinds.contains(&e.kind);
        let mut events = canned::events();
        let after = (ask.after, if ask.after_index == 0 { u32::MAX } else { ask.after_index });
        events.retain(|e| is_wanted(e) && (ask.after == 0 || (e.revision, e.index) > after));
        if ask.after == 0 {
            events.drain(..events.len().saturating_sub(ask.backlog as usize));
        }
        let breaks = !ask.once && ask.after == 0 && ask.kinds.len() == 2;
        if breaks {
            events.truncate(events.len() - 1);
        }
        let told = events.into_iter().map(|event| {
            let gap = event.revision == 88_190;
            Ok(WatchEventsResponse { event: Some(event), gap })
        });
        let told = tokio_stream::iter(told.collect::<Vec<_>>());
        ok(match (ask.once, breaks) {
            (true, _) => Box::pin(told),
            (false, true) => Box::pin(told.chain(tokio_stream::once(Err(Status::unavailable("restarting"))))),
            (false, false) => Box::pin(told.chain(tokio_stream::pending())),
        })
    }
    async fn list_operations(&self, _: Request<ListOperationsRequest>) -> Answer<ListOperationsResponse> {
        ok(canned::operations())
    }
}

#[async_trait]
impl NodeService for Fake {
    async fn list_nodes(&self, _: Request<ListNodesRequest>) -> Answer<ListNodesResponse> {
        ok(ListNodesResponse { nodes: canned::nodes(), notes: Vec::new() })
    }
    async fn get_node(&self, ask: Request<GetNodeRequest>) -> Answer<GetNodeResponse> {
        match ask.into_inner().node.as_str() {
            "n1" | "1" => ok(canned::node_shown(1)),
            "n3" => ok(canned::node_shown(3)),
            "old" => Err(Status::unimplemented("")),
            "odd" => Err(Status::internal("no:\n it broke")),
            other => Err(Status::not_found(format!("no node {other}; there are n1, n2, n3"))),
        }
    }
    type DrainNodeStream = Told<DrainNodeResponse>;
    async fn drain_node(&self, ask: Request<DrainNodeRequest>) -> Answer<Self::DrainNodeStream> {
        let DrainNodeRequest { node, options } = ask.into_inner();
        let is_plan = options.as_ref().is_some_and(|o| o.dry_run);
        let result = write(&node, options)?;
        let told = |activations, shards, result| Ok(DrainNodeResponse { activations, shards, result });
        let all = match is_plan {
            true => vec![told(40_002, 5, result)],
            false => vec![told(40_002, 5, None), told(12, 1, None), told(12, 1, None), told(0, 0, result)],
        };
        ok(Box::pin(tokio_stream::iter(all)))
    }
    async fn undrain_node(&self, ask: Request<UndrainNodeRequest>) -> Answer<UndrainNodeResponse> {
        let UndrainNodeRequest { node, options } = ask.into_inner();
        ok(UndrainNodeResponse { result: write(&node, options)? })
    }
    async fn label_node(&self, ask: Request<LabelNodeRequest>) -> Answer<LabelNodeResponse> {
        let LabelNodeRequest { node, changes, options } = ask.into_inner();
        let shown = |change: &LabelChange| match &change.value {
            Some(value) => format!("{}={value}", change.key),
            None => format!("no {}", change.key),
        };
        let all: Vec<_> = changes.iter().map(shown).collect();
        ok(LabelNodeResponse { result: write(&format!("{node} with {}", all.join(", ")), options)? })
    }
    async fn evict_node(&self, ask: Request<EvictNodeRequest>) -> Answer<EvictNodeResponse> {
        let EvictNodeRequest { node, options } = ask.into_inner();
        ok(EvictNodeResponse { result: write(&node, options)? })
    }
}

#[async_trait]
impl GrainService for Fake {
    async fn list_kinds(&self, _: Request<ListKindsRequest>) -> Answer<ListKindsResponse> {
        ok(canned::kinds())
    }
    /// By type, and by pages of as many as asked for; the token is the row to begin with.
    async fn list_grains(&self, ask: Request<ListGrainsRequest>) -> Answer<ListGrainsResponse> {
        let ask = ask.into_inner();
        let (filter, page) = (ask.filter.unwrap_or_default(), ask.page.unwrap_or_default());
        let mut grains = canned::grains();
        let is = |g: &GrainState| {
            (filter.r#type.is_empty() || g.name.as_ref().is_some_and(|n| n.r#type == filter.r#type))
                && (filter.node.is_empty() || g.node_name == filter.node)
                && g.mailbox >= filter.mailbox
                && g.idle_ms >= filter.idle_ms
                && g.running_ms >= filter.running_ms
                && !filter.quarantined
        };
        grains.retain(is);
        let from: usize = page.token.parse().unwrap_or(0);
        // Never more than two, so that `--all` has pages to gather.
        let size = if page.size == 100 { 100 } else { page.size.min(2) as usize };
        let next = from + size;
        let next_token = if next < grains.len() { next.to_string() } else { String::new() };
        let grains = grains.into_iter().skip(from).take(size).collect();
        ok(ListGrainsResponse { grains, next_token, missing: vec!["n3".into()] })
    }
    async fn count_grains(&self, ask: Request<CountGrainsRequest>) -> Answer<CountGrainsResponse> {
        let filter = ask.into_inner().filter.unwrap_or_default();
        let count = |ty: &str, node: u64, count| GrainCount {
            r#type: ty.into(),
            node,
            node_name: format!("n{node}"),
            count,
        };
        let mut counts = vec![count("rank", 2, 16), count("realm.Player", 1, 60_000)];
        counts.retain(|c| filter.r#type.is_empty() || c.r#type == filter.r#type);
        ok(CountGrainsResponse { counts, missing: Vec::new() })
    }
    async fn get_grain(&self, ask: Request<GetGrainRequest>) -> Answer<GetGrainResponse> {
        let ask = ask.into_inner();
        let name = ask.name.unwrap_or_default();
        match (name.r#type.as_str(), name.key.as_str()) {
            ("rank", "3") => ok(canned::grain_shown(ask.state)),
            ("rank" | "realm.Player", _) => ok(GetGrainResponse::default()),
            (ty, _) => Err(Status::not_found(format!("no type {ty}; there are rank, realm.Player"))),
        }
    }
    async fn deactivate_grain(
        &self,
        ask: Request<DeactivateGrainRequest>,
    ) -> Answer<DeactivateGrainResponse> {
        let DeactivateGrainRequest { name, options, .. } = ask.into_inner();
        ok(DeactivateGrainResponse { result: write(&shown(name), options)? })
    }
    async fn migrate_grain(&self, ask: Request<MigrateGrainRequest>) -> Answer<MigrateGrainResponse> {
        let MigrateGrainRequest { name, to, options } = ask.into_inner();
        ok(MigrateGrainResponse { result: write(&format!("{} to {to}", shown(name)), options)? })
    }
    async fn release_grain(&self, ask: Request<ReleaseGrainRequest>) -> Answer<ReleaseGrainResponse> {
        let ReleaseGrainRequest { name, options } = ask.into_inner();
        ok(ReleaseGrainResponse { result: write(&shown(name), options)? })
    }
    async fn get_state(&self, ask: Request<GetStateRequest>) -> Answer<GetStateResponse> {
        let GetStateRequest { name, state } = ask.into_inner();
        match (shown(name).as_str(), state.as_str()) {
            ("realm.Player/42", "") => ok(GetStateResponse { states: canned::states(false) }),
            ("realm.Player/42", "profile") => ok(GetStateResponse { states: canned::states(true) }),
            ("realm.Player/42", "purse") => {
                ok(GetStateResponse { states: canned::states(false).split_off(1) })
            }
            (_, other) => {
                Err(Status::not_found(format!("there is no state {other:?}; there are: profile, purse")))
            }
        }
    }
    async fn set_state(&self, ask: Request<SetStateRequest>) -> Answer<SetStateResponse> {
        let SetStateRequest { name, state, value, if_version, unread, options, any_version } =
            ask.into_inner();
        let value = String::from_utf8_lossy(&value);
        let told = format!(
            "{} {state}: {value} if version {if_version:?}, any {any_version}, unread {unread}",
            shown(name)
        );
        if if_version == Some(1) {
            return Err(Status::aborted("version 7 is stored, not 1: look again, and decide anew"));
        }
        ok(SetStateResponse { result: write(&told, options)? })
    }
    async fn clear_state(&self, ask: Request<ClearStateRequest>) -> Answer<ClearStateResponse> {
        let ClearStateRequest { name, state, if_version, options, any_version } = ask.into_inner();
        let told = format!("{} {state}: cleared if version {if_version:?}, any {any_version}", shown(name));
        ok(ClearStateResponse { result: write(&told, options)? })
    }
}

#[async_trait]
impl PlacementService for Fake {
    async fn get_owner(&self, ask: Request<GetOwnerRequest>) -> Answer<GetOwnerResponse> {
        let is_rank = ask.into_inner().name.is_some_and(|n| n.r#type == "rank");
        let owner = is_rank.then(canned::owner);
        let ownership = if is_rank { "sharded" } else { "leased" }.into();
        ok(GetOwnerResponse { owner, ownership, revision: 88_214 })
    }
    async fn list_leases(&self, _: Request<ListLeasesRequest>) -> Answer<ListLeasesResponse> {
        ok(canned::leases())
    }
    async fn get_lease_history(
        &self,
        ask: Request<GetLeaseHistoryRequest>,
    ) -> Answer<GetLeaseHistoryResponse> {
        match ask.into_inner().name.is_some_and(|n| n.key == "42") {
            true => ok(canned::history()),
            false => ok(GetLeaseHistoryResponse { known_from: 80_000, member: 1, events: Vec::new() }),
        }
    }
    async fn check_leases(&self, _: Request<CheckLeasesRequest>) -> Answer<CheckLeasesResponse> {
        ok(canned::checked())
    }
    async fn list_shards(&self, ask: Request<ListShardsRequest>) -> Answer<ListShardsResponse> {
        match ask.into_inner().r#type.as_str() {
            "" | "rank" => {
                ok(ListShardsResponse { shards: canned::shards(), revision: 88_214, ..Default::default() })
            }
            "org" => {
                let notes = vec!["pins are not shown: no metadata member answers".to_owned()];
                ok(ListShardsResponse { revision: 88_214, notes, ..Default::default() })
            }
            other => Err(Status::not_found(format!("no sharded type {other}; there is rank"))),
        }
    }
    async fn plan_ring(&self, ask: Request<PlanRingRequest>) -> Answer<PlanRingResponse> {
        ok(canned::plan(&ask.into_inner()))
    }
    async fn move_shard(&self, ask: Request<MoveShardRequest>) -> Answer<MoveShardResponse> {
        let MoveShardRequest { r#type, shard, to, options } = ask.into_inner();
        ok(MoveShardResponse { result: write(&format!("{type}/{shard} to {to}"), options)? })
    }
    async fn pin_shard(&self, ask: Request<PinShardRequest>) -> Answer<PinShardResponse> {
        let PinShardRequest { r#type, shard, to, options } = ask.into_inner();
        ok(PinShardResponse { result: write(&format!("{type}/{shard} pinned to {to}"), options)? })
    }
    async fn unpin_shard(&self, ask: Request<UnpinShardRequest>) -> Answer<UnpinShardResponse> {
        let UnpinShardRequest { r#type, shard, options } = ask.into_inner();
        ok(UnpinShardResponse { result: write(&format!("{type}/{shard} unpinned"), options)? })
    }
    async fn reshard(&self, ask: Request<ReshardRequest>) -> Answer<ReshardResponse> {
        let ReshardRequest { r#type, shards, options } = ask.into_inner();
        ok(ReshardResponse { result: write(&format!("{type} in {shards} shards"), options)? })
    }
    async fn rebalance_shards(
        &self,
        ask: Request<RebalanceShardsRequest>,
    ) -> Answer<RebalanceShardsResponse> {
        let RebalanceShardsRequest { max_moves, options } = ask.into_inner();
        ok(RebalanceShardsResponse { result: write(&format!("at most {max_moves} shards"), options)? })
    }
}

fn changed(member: u64, operation_id: String, text: String) -> Answer<wire::MemberChanged> {
    ok(wire::MemberChanged { member, done: member != 8, text, operation_id })
}

#[async_trait]
impl Members for Fake {
    async fn status(&self, _: Request<wire::MembersRequest>) -> Answer<wire::MembersStatus> {
        ok(canned::members())
    }
    async fn add(&self, ask: Request<wire::AddMemberRequest>) -> Answer<wire::MemberChanged> {
        let ask = ask.into_inner();
        changed(4, ask.operation_id, format!("{} is in every group, within {} ms", ask.addr, ask.limit_ms))
    }
    async fn replace(&self, ask: Request<wire::ReplaceMemberRequest>) -> Answer<wire::MemberChanged> {
        let ask = ask.into_inner();
        let text = format!("{} takes the place of {}", ask.addr, ask.member);
        changed(ask.member + 5, ask.operation_id, text)
    }
    async fn remove(&self, ask: Request<wire::RemoveMemberRequest>) -> Answer<wire::MemberChanged> {
        let ask = ask.into_inner();
        match ask.confirm.as_str() {
            "realm" => changed(ask.member, ask.operation_id, "it has left every group".into()),
            _ => Err(Status::failed_precondition(
                "of 3 voters 2 must answer: it bears the loss of 0 afterwards",
            )),
        }
    }
    async fn cancel(&self, ask: Request<wire::CancelChangeRequest>) -> Answer<wire::MemberChanged> {
        let ask = ask.into_inner();
        changed(4, ask.operation_id, format!("change {} is given up", ask.change))
    }
    async fn transfer(
        &self,
        ask: Request<wire::TransferLeadershipRequest>,
    ) -> Answer<wire::TransferredLeadership> {
        let ask = ask.into_inner();
        let leader = |group| wire::GroupLeader {
            group,
            leader: if ask.spread { 1 + u64::from(group) } else { ask.to },
        };
        let leaders = vec![leader(0), leader(1)];
        ok(wire::TransferredLeadership { leaders, operation_id: ask.operation_id })
    }
    async fn plan(&self, ask: Request<wire::PlanRequest>) -> Answer<wire::MembersPlan> {
        use wire::plan_request::Write;
        let step = match ask.into_inner().write {
            Some(Write::Add(ask)) => format!("{} copies everything; only then it votes", ask.addr),
            Some(Write::Replace(ask)) => format!("{} comes for member {}", ask.addr, ask.member),
            Some(Write::Remove(ask)) if ask.member == 1 => {
                return Err(Status::failed_precondition("member 1 is the only voter of group meta"));
            }
            Some(Write::Remove(ask)) => format!("member {} leaves every group", ask.member),
            Some(Write::Cancel(ask)) => format!("change {} is given up", ask.change),
            Some(Write::Transfer(ask)) => format!("group meta goes to member {}", ask.to),
            None => return Err(Status::invalid_argument("no write")),
        };
        let bears = "group meta has 3 voters, 3 answer, 2 must: it bears the loss of 1";
        ok(wire::MembersPlan { steps: vec![step, bears.into()], revision: 88_214 })
    }
    async fn read_log(&self, _: Request<wire::ReadLogRequest>) -> Answer<wire::LogPiece> {
        Err(Status::permission_denied("this token may only view"))
    }
    type BackupStream = Told<wire::BackupPiece>;
    async fn backup(&self, _: Request<wire::BackupRequest>) -> Answer<Self::BackupStream> {
        let file = backup().map_err(|e| Status::internal(e.to_string()))?;
        let piece = |bytes: &[u8]| Ok(wire::BackupPiece { data: bytes.to_vec().into(), total_bytes: 0 });
        ok(Box::pin(tokio_stream::iter(file.chunks(50).map(piece).collect::<Vec<_>>())))
    }
}

fn backup() -> std::io::Result<Vec<u8>> {
    let header = wire::BackupHeader {
        cluster: "realm-1f3a".into(),
        member: 1,
        taken_ms: canned::NOW_MS,
        members: Vec::new(),
        version: canned::VERSION.into(),
    };
    let mut file = Writer::new(Vec::new(), &header)?;
    for (group, name) in [(0, "meta"), (1, "state")] {
        file.section(&wire::BackupSection { group, name: name.into(), index: 88_214 })?;
        file.write_all(&[7; 100])?;
        file.end_section()?;
    }
    file.finish()
}

/// Longest wait for something that a process prints.
pub const SOON: Duration = Duration::from_secs(30);
