//! One group's membership in openraft: voters, replication progress, and the steps that change them.
//! `member::membership_change` coordinates the steps across the groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use millet_core::BoxFuture;
use millet_proto::wire::GroupNode;
use openraft::{
    BasicNode, ChangeMembers, Instant as _, Precondition, RaftMetrics, async_runtime::WatchReceiver as _,
    type_config::TypeConfigExt as _,
};
use tokio::sync::watch;

use super::{
    codec::ours,
    contact::Contact,
    handle::{Group, Leadership, ProposeError, now, refused},
    types::Cfg,
};
use crate::identity::LogEnd;

/// The most entries by which a voter may lag and still be handed leadership. It must catch up before it leads.
const CLOSE: u64 = 1_000;
/// The timeout of the heartbeat that precedes a hand-over.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a hand-over may take.
const TRANSFER_WAIT: Duration = Duration::from_secs(1);

/// One group as a member sees it; only the leader knows how far the others are.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct GroupView {
    pub(crate) leader: u64,
    pub(crate) term: u64,
    pub(crate) applied: u64,
    pub(crate) last_log: u64,
    pub(crate) nodes: Vec<GroupNode>,
    pub(crate) joint: bool,
    /// The membership is committed, as far as this member knows.
    pub(crate) settled: bool,
    /// The log index of the membership entry. A step carries it, and is refused if a newer entry exists.
    pub(crate) members_at: u64,
    /// At the leader of `meta`: the condition that the change in progress waits for.
    pub(crate) stage: String,
}

impl GroupView {
    pub(crate) fn node(&self, id: u64) -> Option<&GroupNode> {
        self.nodes.iter().find(|n| n.id == id)
    }

    /// Whether a member answers, and has nearly all of the log.
    pub(crate) fn keeps_up(&self, node: &GroupNode) -> bool {
        node.answers && node.matched + CLOSE >= self.last_log
    }

    /// Chooses the next leader: `to`, or the most up-to-date voter outside `avoid`. Silent and lagging voters are
    /// excluded, because the leader serves no requests while it waits for its successor.
    pub(crate) fn successor(&self, to: Option<u64>, avoid: &[u64]) -> Result<u64, String> {
        let fits = |n: &GroupNode| n.voter && n.id != self.leader && self.keeps_up(n);
        let Some(id) = to else {
            let voters = self.nodes.iter().filter(|n| fits(n) && !avoid.contains(&n.id));
            let best = voters.max_by_key(|n| n.matched).map(|n| n.id);
            return best.ok_or_else(|| "no other voter that may lead answers".into());
        };
        match self.node(id) {
            None => Err(format!("there is no member {id}")),
            Some(n) if fits(n) || n.id == self.leader => Ok(id),
            Some(n) => Err(format!(
                "member {id} cannot lead now (voter: {}, answers: {}, at entry {} of {})",
                n.voter, n.answers, n.matched, self.last_log
            )),
        }
    }
}

/// A group's membership operations, independent of its state machine. Only the leader runs a step, and only while
/// [`GroupView::members_at`] equals `at`. An `at` of 0 skips that check.
pub(crate) trait Roster: Send + Sync + 'static {
    fn leadership(&self) -> watch::Receiver<Leadership>;
    /// The group's members and how far each is, as this member sees them.
    fn view(&self) -> GroupView;
    /// Starts replication to a new member without a vote. Does nothing if the member is known.
    fn add_learner(&self, id: u64, addr: String, at: u64) -> BoxFuture<'_, Result<(), ProposeError>>;
    /// Adds voters and removes a member in one joint change. Idempotent; completes an interrupted change.
    fn change(&self, add: Vec<u64>, remove: Option<u64>, at: u64) -> BoxFuture<'_, Result<(), ProposeError>>;
    /// Commits the unchanged membership again, which invalidates all steps in flight.
    fn fence(&self, at: u64) -> BoxFuture<'_, Result<(), ProposeError>>;
    /// Hands leadership to `to`, or to the best voter that is not in `avoid`.
    fn hand_over(&self, to: Option<u64>, avoid: Vec<u64>) -> BoxFuture<'_, Result<u64, String>>;
    /// The addresses in the group's membership, which may be outdated.
    fn addresses(&self) -> Vec<(u64, String)>;
    /// Commits changed addresses, and returns their members' ids. Does nothing during another membership change.
    fn rename(&self, now: BTreeMap<u64, String>) -> BoxFuture<'_, Result<Vec<u64>, ProposeError>>;
    fn log_end(&self) -> LogEnd;
    /// Whether the group's leader has reached this member, and it has caught up.
    fn contact(&self) -> Contact;
    /// Confirms with a quorum that this member leads, and waits until all that was committed is applied here.
    fn read(&self) -> BoxFuture<'_, Result<(), ProposeError>>;
}

impl Roster for Group {
    fn leadership(&self) -> watch::Receiver<Leadership> {
        Group::leadership(self)
    }

    fn view(&self) -> GroupView {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        let membership = m.membership_config.membership();
        let last_log = m.last_log_index.map_or(0, ours);
        let configs = membership.get_joint_config();
        let votes = |id: u64| configs.last().is_some_and(|set| set.contains(&id));
        let node = |(id, node): (&u64, &BasicNode)| {
            let own = *id == self.member;
            let heard = m.heartbeat.as_ref().and_then(|h| h.get(id).copied().flatten());
            let matched = m.replication.as_ref().and_then(|r| r.get(id).copied().flatten());
            let (sent_bytes, snapshot_bytes) = self.inbound.snapshots.sending(*id);
            GroupNode {
                id: *id,
                addr: now(&self.book, *id, &node.addr),
                voter: votes(*id),
                leaving: !votes(*id) && configs.iter().any(|set| set.contains(id)),
                matched: if own { last_log } else { matched.map_or(0, |id| ours(id.index)) },
                answers: own || heard.is_some_and(|at| at.elapsed() < self.inbound.contacts.silence),
                sent_bytes,
                snapshot_bytes,
            }
        };
        GroupView {
            leader: m.current_leader.unwrap_or(0),
            term: m.current_term,
            applied: m.last_applied.map_or(0, |id| ours(id.index)),
            last_log,
            nodes: m.membership_config.nodes().map(node).collect(),
            joint: configs.len() > 1,
            settled: m.committed_membership_config.log_id() == m.membership_config.log_id(),
            members_at: m.membership_config.log_id().map_or(0, |id| ours(id.index)),
            stage: String::new(),
        }
    }

    fn add_learner(&self, id: u64, addr: String, at: u64) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            if self.view().node(id).is_some() {
                return Ok(());
            }
            let nodes = BTreeMap::from([(id, BasicNode { addr })]);
            self.change_if(at, ChangeMembers::AddNodes(nodes), true).await
        })
    }

    fn change(&self, add: Vec<u64>, remove: Option<u64>, at: u64) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            let view = self.view();
            let votes = |id: u64| view.node(id).is_some_and(|n| n.voter);
            let mut changes = Vec::new();
            let add: BTreeSet<_> = add.into_iter().filter(|id| view.joint || !votes(*id)).collect();
            if !add.is_empty() {
                changes.push(ChangeMembers::AddVoterIds(add));
            }
            if let Some(node) = remove.and_then(|id| view.node(id)) {
                let id = [node.id].into();
                changes.push(match node.voter || node.leaving {
                    true => ChangeMembers::RemoveVoters(id),
                    false => ChangeMembers::RemoveNodes(id),
                });
            } else if let Some(id) = remove.filter(|_| view.joint) {
                changes.push(ChangeMembers::RemoveVoters([id].into()));
            }
            if changes.is_empty() {
                if !view.joint {
                    return Ok(());
                }
                // The joint change was interrupted between its two steps. An empty change completes it.
                changes.push(ChangeMembers::AddVoterIds(BTreeSet::new()));
            }
            self.change_if(at, ChangeMembers::Batch(changes), false).await
        })
    }

    fn fence(&self, at: u64) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(self.change_if(at, ChangeMembers::AddNodes(BTreeMap::new()), true))
    }

    fn hand_over(&self, to: Option<u64>, avoid: Vec<u64>) -> BoxFuture<'_, Result<u64, String>> {
        Box::pin(self.hand_over_to(to, avoid))
    }

    fn addresses(&self) -> Vec<(u64, String)> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        m.membership_config.nodes().map(|(id, node)| (*id, node.addr.clone())).collect()
    }

    fn rename(&self, now: BTreeMap<u64, String>) -> BoxFuture<'_, Result<Vec<u64>, ProposeError>> {
        Box::pin(async move {
            let view = self.view();
            let moved: BTreeMap<_, _> = {
                let metrics = self.raft.metrics();
                let m = metrics.borrow_watched();
                let has_moved = |id: &u64, addr: &String| {
                    m.membership_config.get_node(id).is_some_and(|n| n.addr != *addr)
                };
                now.into_iter().filter(|(id, addr)| has_moved(id, addr)).collect()
            };
            if moved.is_empty() || view.joint || !view.settled {
                return Ok(Vec::new());
            }
            let ids = moved.keys().copied().collect();
            let nodes = moved.into_iter().map(|(id, addr)| (id, BasicNode { addr })).collect();
            let done = self.raft.change_membership(ChangeMembers::SetNodes(nodes), false).await;
            done.map(|_| ids).map_err(failed)
        })
    }

    fn log_end(&self) -> LogEnd {
        Group::log_end(self)
    }

    fn contact(&self) -> Contact {
        Group::contact(self)
    }

    fn read(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async { self.read_index().await.map(drop) })
    }
}

fn failed(
    e: openraft::errors::RaftError<super::types::Cfg, openraft::errors::ClientWriteError<super::types::Cfg>>,
) -> ProposeError {
    match e {
        openraft::errors::RaftError::APIError(e) => refused(e),
        openraft::errors::RaftError::Fatal(e) => ProposeError::Unknown(e.to_string()),
    }
}

impl Group {
    /// Changes the members if the entry at `at` still names them. openraft checks that as it appends.
    async fn change_if(
        &self,
        at: u64,
        change: ChangeMembers<u64, BasicNode>,
        retain: bool,
    ) -> Result<(), ProposeError> {
        let now = *self.raft.metrics().borrow_watched().membership_config.log_id();
        if at != 0 && now.map(|id| ours(id.index)) != Some(at) {
            return Err(ProposeError::Unknown("the group's members were written anew meanwhile".into()));
        }
        let unchanged =
            (at != 0).then_some(Precondition::LastMembershipLogId { last_membership_log_id: now });
        self.raft.change_membership_if(change, retain, unchanged).await.map(|_| ()).map_err(failed)
    }

    /// Sends a heartbeat, and returns a view in which `answers` refers to it. A member heard just before may be gone.
    async fn asked(&self) -> Result<GroupView, String> {
        let (asked, mut metrics) = (Cfg::now(), self.raft.metrics());
        self.raft.trigger().heartbeat().await.map_err(|e| e.to_string())?;
        let has_answered = |m: &RaftMetrics<Cfg>, id: u64| {
            let heard = m.heartbeat.as_ref().and_then(|h| h.get(&id).copied().flatten());
            heard.is_some_and(|sent| *sent >= asked)
        };
        let mut view = self.view();
        let heard: Vec<_> =
            view.nodes.iter().filter(|n| n.answers && n.id != self.member).map(|n| n.id).collect();
        let all = async {
            while !heard.iter().all(|id| has_answered(&metrics.borrow_watched(), *id)) {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        // After the timeout, the missing members count as silent.
        let _ = tokio::time::timeout(ANSWER_TIMEOUT, all).await;
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        view.nodes.iter_mut().for_each(|n| n.answers = n.id == self.member || has_answered(&m, n.id));
        Ok(view)
    }

    /// Hands leadership over, if this member leads. The successor must answer now: once a transfer has begun, openraft
    /// serves no requests until the next election ends, even if the successor never takes over.
    async fn hand_over_to(&self, to: Option<u64>, avoid: Vec<u64>) -> Result<u64, String> {
        let view = self.view();
        if view.leader != self.member {
            return Err(format!("member {} does not lead this group", self.member));
        }
        if view.successor(to, &avoid)? == self.member {
            return Ok(self.member);
        }
        let chosen = self.asked().await?.successor(to, &avoid)?;
        if chosen == self.member {
            return Ok(chosen);
        }
        self.raft.trigger().transfer_leader(chosen).await.map_err(|e| e.to_string())?;
        let mut leadership = self.leadership();
        let own = self.member;
        let handed = leadership.wait_for(|l| !l.own && l.leader.as_ref().is_some_and(|(id, _)| *id != own));
        match tokio::time::timeout(TRANSFER_WAIT, handed).await {
            Ok(Ok(now)) => Ok(now.leader.as_ref().map_or(0, |(id, _)| *id)),
            Ok(Err(_)) => Err("Raft has stopped".into()),
            Err(_) => Err(format!("member {chosen} did not take over in time; an election decides")),
        }
    }

    /// Hands leadership to `to`, or to the best voter, if this member leads and is not alone.
    pub(crate) async fn transfer(&self, to: Option<u64>) {
        if self.may_transfer()
            && let Err(why) = self.hand_over_to(to, Vec::new()).await
        {
            tracing::warn!(why, "leadership was not handed over");
        }
    }

    /// As [`Group::transfer`], in a task. Returns whether there is anything to hand over.
    pub(crate) fn begin_transfer(&self, to: Option<u64>) -> bool {
        let (group, may_transfer) = (self.clone(), self.may_transfer());
        if may_transfer {
            self.core.spawn(async move { group.transfer(to).await });
        }
        may_transfer
    }

    fn may_transfer(&self) -> bool {
        let view = self.view();
        view.leader == self.member && view.nodes.iter().any(|node| node.id != self.member)
    }

    /// A member that abstains stands for no election, and sends no heartbeats if it still leads. It votes as before.
    pub(crate) fn abstain(&self, abstains: bool) {
        let mut is_abstaining = self.abstains.lock();
        *is_abstaining = abstains;
        self.raft.runtime_config().elect(!abstains);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::{path::PathBuf, sync::Arc};

    use millet_core::world::Disk;
    use millet_testkit::{SimDisk, StdThreads, until_async};
    use openraft::{EntryPayload, Membership};

    use super::*;
    use crate::{
        Timing,
        group::GroupMachine,
        identity::Start,
        log::{GroupId, Wal, WalOptions},
        meta_group::MetaGroup,
        raft::{AdmittedStarts, Core, GroupOptions, SnapshotFiles},
    };

    pub(in crate::raft) const LIMIT: Duration = Duration::from_secs(20);

    async fn alone() -> Group {
        alone_on(Arc::new(SimDisk::new()), MetaGroup::new(|_| ())).await
    }

    pub(in crate::raft) async fn alone_on(disk: Arc<dyn Disk>, machine: impl GroupMachine) -> Group {
        let small = WalOptions { first_segment_bytes: 1 << 16, segment_bytes: 1 << 16, ..WalOptions::new(1) };
        let threads = Arc::new(StdThreads);
        let dir = PathBuf::from("/data");
        let wal = Wal::open(Arc::clone(&disk), &*threads, &dir.join("log"), small).expect("fresh");
        let dial = |addr: &str| {
            tonic::transport::Endpoint::from_shared(format!("http://{addr}"))
                .expect("an address")
                .connect_lazy()
        };
        let files = SnapshotFiles::open(disk, dir.join("snapshots"), GroupId(0)).expect("fresh");
        let options = GroupOptions {
            group: GroupId(0),
            member: 1,
            cluster: "c1".into(),
            log: Arc::new(wal),
            snapshots: crate::raft::Snapshots::new(files, None, threads.clone()),
            peers: BTreeMap::new(),
            core: Core::start(&*threads).await.expect("a thread"),
            threads,
            dial: crate::Dial::new(dial),
            admitted: Arc::new(AdmittedStarts::new(Start { number: 1, mark: 1 })),
            left: Arc::default(),
            snapshot_every: 1_000,
            timing: Timing::default(),
            on_disk: false,
        };
        let group = Group::start(options, machine).await.expect("starts");
        group.take_part().await.expect("it runs");
        group.initialize(&[(1, "127.0.0.1:1".to_owned())].into()).await.expect("fresh");
        let established = async || group.leadership().borrow().established;
        until_async("it leads and has applied an entry", established, LIMIT).await;
        group
    }

    /// R34: interrupted between its two steps, and with nothing left to change, as after a removal that was
    /// given up: the joint set ends all the same.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn r34_a_joint_set_of_voters_ends_also_when_nothing_is_to_change() {
        let group = alone().await;
        let nodes = BTreeMap::from([(1, BasicNode { addr: "127.0.0.1:1".into() })]);
        let joint = Membership::new(vec![[1].into(), [1].into()], nodes).expect("valid");
        group.raft.append_membership(joint, EntryPayload::Blank, []).await.expect("appended");
        until_async("it is joint", async || Roster::view(&group).joint, LIMIT).await;
        Roster::change(&group, Vec::new(), None, 0).await.expect("done");
        until_async("it is joint no more", async || !Roster::view(&group).joint, LIMIT).await;
        let view = Roster::view(&group);
        assert!(view.node(1).is_some_and(|n| n.voter) && view.nodes.len() == 1, "{view:?}");
        group.shutdown().await.expect("it runs");
    }
}
