//! Members that come and go, as an administrator asks for it.

use std::time::Duration;

use millet_proto::wire::{self, members_client::MembersClient};
use tonic::{Code, Response, Status, transport::Channel};

use super::{Cluster, LIMIT, Node, dial};
use millet_testkit::until_some;

impl Cluster {
    /// Starts a member that belongs to nobody; its position.
    pub async fn fresh(&mut self) -> usize {
        self.fresh_at("127.0.0.1:0").await
    }

    /// The same at an address.
    pub async fn fresh_at(&mut self, addr: &str) -> usize {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::start(dir.path().to_owned(), addr, &self.settings).await;
        self.addrs.push(node.addr.clone());
        self.nodes.push(Some(node));
        self.dirs.push(dir);
        self.nodes.len() - 1
    }

    /// What administrators ask, through one member.
    pub fn admin(&self, n: usize) -> MembersClient<Channel> {
        MembersClient::new(dial().channel(&self.addrs[n]))
    }

    /// The id of a member, by position.
    pub fn id_of(&self, n: usize) -> u64 {
        self.member(n).membership().unwrap().member
    }

    pub async fn add(&self, through: usize, who: usize) -> Result<wire::MemberChanged, Status> {
        let ask = wire::AddMemberRequest {
            cluster: self.id.clone(),
            addr: self.addrs[who].clone(),
            limit_ms: 60_000,
            ..Default::default()
        };
        self.decided(async || self.admin(through).add(ask.clone()).await).await
    }

    pub async fn replace(
        &self,
        through: usize,
        member: u64,
        by: usize,
    ) -> Result<wire::MemberChanged, Status> {
        let (cluster, addr) = (self.id.clone(), self.addrs[by].clone());
        let ask =
            wire::ReplaceMemberRequest { cluster, member, addr, limit_ms: 60_000, ..Default::default() };
        self.decided(async || self.admin(through).replace(ask.clone()).await).await
    }

    pub async fn remove(
        &self,
        through: usize,
        member: u64,
        confirm: &str,
    ) -> Result<wire::MemberChanged, Status> {
        let (cluster, confirm) = (self.id.clone(), confirm.to_owned());
        let ask =
            wire::RemoveMemberRequest { cluster, member, confirm, limit_ms: 60_000, ..Default::default() };
        self.decided(async || self.admin(through).remove(ask.clone()).await).await
    }

    /// The steps that a write would take.
    pub async fn plan(
        &self,
        through: usize,
        write: wire::plan_request::Write,
    ) -> Result<Vec<String>, Status> {
        let ask = wire::PlanRequest { write: Some(write) };
        self.decided(async || self.admin(through).plan(ask.clone()).await).await.map(|plan| plan.steps)
    }

    /// Asks, and again during an election or while a member that runs is taken for silent: on a busy machine
    /// both happen at any time.
    async fn decided<T>(&self, ask: impl AsyncFn() -> Result<Response<T>, Status>) -> Result<T, Status> {
        let runs = |id: &str| {
            let mut running = (0..self.nodes.len()).filter(|n| self.nodes[*n].is_some());
            running.any(|n| self.member(n).membership().is_some_and(|m| m.member.to_string() == id.trim()))
        };
        let is_slow = |refusal: &Status| {
            let silent = refusal.message().split_once("(silent: ").and_then(|(_, rest)| rest.split_once(')'));
            silent.is_some_and(|(ids, _)| ids.split(',').any(runs))
        };
        let is_election = |refusal: &Status| {
            let says = |words| refusal.message().contains(words);
            refusal.code() == Code::Unavailable && (says("no leader") || says("does not lead"))
        };
        let passes = |refusal: &Status| is_slow(refusal) || is_election(refusal);
        let decided = async || Some(ask().await).filter(|answer| !answer.as_ref().is_err_and(passes));
        until_some("a leader hears the members that run", decided, LIMIT).await.map(Response::into_inner)
    }

    /// How the groups stand, once both have leaders that answer.
    pub async fn groups(&self, through: usize) -> wire::MembersStatus {
        let led = async || {
            let ask = wire::MembersRequest { cluster: self.id.clone() };
            let mut admin = self.admin(through);
            let status = tokio::time::timeout(Duration::from_secs(2), admin.status(ask))
                .await
                .ok()?
                .ok()?
                .into_inner();
            status.groups.iter().all(|g| g.leader != 0).then_some(status)
        };
        until_some("both groups have leaders", led, LIMIT).await
    }

    /// The voters of each group, by id.
    pub async fn voters(&self, through: usize) -> Vec<Vec<u64>> {
        let status = self.groups(through).await;
        status.groups.iter().map(|g| g.nodes.iter().filter(|n| n.voter).map(|n| n.id).collect()).collect()
    }
}
