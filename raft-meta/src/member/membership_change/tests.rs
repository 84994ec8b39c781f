//! Coordinators that are slow, deposed, or never hear what became of a step (R34); voters that do not answer.

use std::{path::PathBuf, time::Instant};

use millet_core::{BootTime, Clock, NodeId};
use millet_testkit::{SeededEntropy, SimDisk, StdThreads, until_async};
use tokio::net::TcpListener;
use tonic::{
    service::Routes,
    transport::{Server, server::TcpIncoming},
};

use super::*;
use crate::{
    EngineKind, Member, MemberOptions,
    identity::Identity,
    machine::Secret,
    member::{ChangeRequest, META},
};

const LIMIT: Duration = Duration::from_secs(20);

struct Real(Instant);
impl Clock for Real {
    fn boottime(&self) -> BootTime {
        BootTime(u64::try_from(self.0.elapsed().as_nanos()).expect("short") + 1)
    }
    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
    fn wall_ms(&self) -> u64 {
        1_700_000_000_000
    }
}

const OWN: &str = "127.0.0.1:1";

fn options() -> MemberOptions {
    let dial = |addr: &str| {
        let to = tonic::transport::Endpoint::from_shared(format!("http://{addr}"));
        to.expect("an address").connect_lazy()
    };
    MemberOptions {
        dir: PathBuf::from("/data"),
        addr: OWN.into(),
        cluster: None,
        clock: Arc::new(Real(Instant::now())),
        entropy: Arc::new(SeededEntropy::new(1)),
        disk: Arc::new(SimDisk::new()),
        threads: Arc::new(StdThreads),
        dial: crate::Dial::new(dial),
        engine: EngineKind::Redb,
        snapshot_every: MemberOptions::SNAPSHOT_EVERY,
        log_segment_bytes: MemberOptions::LOG_SEGMENT_BYTES,
        state_quota_bytes: 0,
        timing: Default::default(),
        generation: 1,
    }
}

/// One member that leads both groups and coordinates nothing by itself.
async fn alone() -> (Running, Membership) {
    let membership = Membership {
        cluster: "c1".into(),
        member: 1,
        secret: Secret([9; 16]),
        founders: vec![(1, OWN.into())],
    };
    let fresh = Identity {
        node: NodeId(1),
        created_ms: 0,
        membership: None,
        retired: false,
        started: false,
        level: 0,
    };
    let running = Running::start(&options(), &membership, &fresh).await.expect("fresh");
    running.initialize(&membership).await.expect("fresh");
    running.ready().await;
    let made = async || running.raise_level().await.is_ok() && running.confirmed().await.is_ok();
    until_async("it leads", made, LIMIT).await;
    (running, membership)
}

async fn noted(running: &Running, step: MemberStep) -> MemberChange {
    match running.put(Command::Members(step)).await.expect("committed") {
        Reply::Change(change) => change,
        other => panic!("{other:?}"),
    }
}

async fn learner(running: &Running, id: u64) {
    for group in GROUPS {
        let step = Step::Learner { id, addr: format!("127.0.0.1:{id}"), at: 0 };
        running.step(group, step).await.expect("committed");
    }
}

/// R34: a coordinator was slow while its change was given up and another one became final. What it has
/// left to do is not done: the groups would end with different members.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_deposed_coordinator_gives_no_group_the_voters_of_an_ended_change() {
    let (running, _) = alone().await;
    learner(&running, 7).await;
    let old = noted(&running, MemberStep::Begin { above: 9, add: None, remove: Some(7) }).await;
    let given_up = noted(&running, MemberStep::Cancel { id: old.id }).await;
    running.put(Command::Members(MemberStep::Ended { change: given_up })).await.expect("committed");
    let new = noted(&running, MemberStep::Begin { above: 9, add: None, remove: Some(8) }).await;
    noted(&running, MemberStep::NoReturn { id: new.id, leaver: None }).await;
    let why = change_voters(&running, &old).await.expect_err("its change is not under way");
    assert!(why.contains("not under way"), "{why}");
    for (group, view) in running.confirmed().await.expect("it leads") {
        assert!(view.node(7).is_some(), "group {} lost member 7", group.0);
    }
    running.stop(false).await.expect("stopped");
}

/// R34: who comes is lost between the point of no return and the first group's change. Nobody takes its
/// id again, and it is not waited for: the others are enough to end the change, and it is just a member
/// that does not answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_final_change_does_not_wait_for_a_newcomer_that_is_lost() {
    let (running, membership) = alone().await;
    let begin = MemberStep::Begin { above: 3, add: Some("127.0.0.1:4".into()), remove: None };
    let change = noted(&running, begin).await;
    learner(&running, 4).await;
    let mut seen = CoordinatorState::default();
    let why = bring_in(&running, &membership, &change, 4, "127.0.0.1:4", &mut seen).await;
    assert!(why.is_err_and(|why| why.contains("does not answer")), "before it is waited for");
    noted(&running, MemberStep::NoReturn { id: change.id, leaver: None }).await;
    let waits = bring_in(&running, &membership, &change, 4, "127.0.0.1:4", &mut seen).await;
    assert_eq!(waits, Ok(None));
    running.stop(false).await.expect("stopped");
}

/// R34: a coordinator waited for an adoption while its change was given up and ended. It adds no learner,
/// which nobody would ever take out again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_deposed_coordinator_leaves_no_learner_of_a_change_that_was_given_up() {
    let (running, _) = alone().await;
    let begin = MemberStep::Begin { above: 3, add: Some("127.0.0.1:4".into()), remove: None };
    let change = noted(&running, begin).await;
    assert_eq!(commit_directory(&running, &change, 77).await, Ok(77));
    assert_eq!(commit_directory(&running, &change, 78).await, Ok(77), "the first one");
    let given_up = noted(&running, MemberStep::Cancel { id: change.id }).await;
    running.put(Command::Members(MemberStep::Ended { change: given_up })).await.expect("committed");
    let late = add_learner(&running, &change, 4, "127.0.0.1:4", true, &mut CoordinatorState::default()).await;
    assert!(late.is_err(), "{late:?}");
    for (group, view) in running.confirmed().await.expect("it leads") {
        assert!(view.node(4).is_none(), "group {} has a learner", group.0);
    }
    running.stop(false).await.expect("stopped");
}

/// R34: the end of a change is committed, and its coordinator hears of it too late or not at all. Who went is told
/// all the same: a newcomer that never voted would not learn it otherwise.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_who_went_is_told_also_where_nobody_heard_that_the_change_has_ended() {
    let (running, _) = alone().await;
    let begin = MemberStep::Begin { above: 3, add: Some("127.0.0.1:4".into()), remove: None };
    let change = noted(&running, begin).await;
    let mut removals = RemovalTracker::default();
    assert_eq!(removals.gone(&running), None, "it comes");
    let given_up = noted(&running, MemberStep::Cancel { id: change.id }).await;
    assert_eq!(removals.gone(&running), None, "the groups may know it still");
    running.put(Command::Members(MemberStep::Ended { change: given_up })).await.expect("committed");
    assert_eq!(removals.gone(&running), Some((4, "127.0.0.1:4".to_owned())));
    assert_eq!(removals.gone(&running), None, "once");
    running.stop(false).await.expect("stopped");
}

/// A machine that was set up anew answers at the address of the voter that it was: a set of voters that needs
/// that one would stop the cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_voter_counts_only_if_it_answers_as_itself() {
    let (running, _) = alone().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let addr = listener.local_addr().expect("bound").to_string();
    let other = Member::start(options()).await.expect("fresh");
    let serving = tokio::spawn(
        Server::builder()
            .add_routes(other.services().add_to(Routes::default()))
            .serve_with_incoming(TcpIncoming::from(listener)),
    );
    running.inspect(&addr, LIMIT).await.expect("it answers");
    let heard = |id, addr: &str| millet_proto::wire::GroupNode {
        id,
        addr: addr.to_owned(),
        voter: true,
        leaving: false,
        matched: 1,
        answers: true,
        ..Default::default()
    };
    let nodes = vec![heard(1, OWN), heard(2, &addr), heard(3, "127.0.0.1:3")];
    let mut views = vec![(META, GroupView { nodes, ..GroupView::default() })];
    running.probe(&mut views).await;
    let answers: Vec<_> = views[0].1.nodes.iter().map(|n| n.answers).collect();
    assert_eq!(answers, [true, false, false]);
    let itself = wire::InspectResponse { cluster: "c1".into(), member: 2, ..Default::default() };
    assert!(running.is_itself(&itself, 2) && !running.is_itself(&itself, 3));
    serving.abort();
    other.abandon().await;
    running.stop(false).await.expect("stopped");
}

/// One member at the feature level of fences, and a change that adds member 4, which does not answer.
async fn adding_a_lost_member() -> (Running, Membership, MemberChange) {
    let (running, membership) = alone().await;
    running.put(Command::FeatureLevel(STANDBY_LEVEL)).await.expect("committed");
    let begin = MemberStep::Begin { above: 3, add: Some("127.0.0.1:4".into()), remove: None };
    let change = noted(&running, begin).await;
    (running, membership, change)
}

/// Gives the change under way up, and carries out what undoes it.
async fn cancelled(running: &Running, membership: &Membership) {
    running
        .begin(membership, ChangeRequest { cancel: true, ..ChangeRequest::default() })
        .await
        .expect("given up");
    let undo = running.machine.read().member_change().cloned().expect("it is undone");
    let ended = async || {
        let _tried_again = advance(running, membership, &undo, &mut CoordinatorState::default()).await;
        running.machine.read().member_change_ended(undo.id) == Some(true)
    };
    until_async("it has ended", ended, LIMIT).await;
}

/// R34: the newcomer to a cluster of one is lost after the first step was allowed, and before it was made. The change
/// would wait for ever. It is given up, and the step, which would end the cluster, is refused when it comes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_change_that_no_group_has_is_given_up_and_its_late_step_is_refused() {
    let (running, membership, change) = adding_a_lost_member().await;
    learner(&running, 4).await;
    let settled = async || running.local_view(META).settled && running.local_view(META).node(4).is_some();
    until_async("the learner is committed", settled, LIMIT).await;
    let late = Step::Voters { add: vec![4], remove: None, at: running.local_view(META).members_at };
    noted(&running, MemberStep::NoReturn { id: change.id, leaver: None }).await;
    let waits = change_voters(&running, &change).await.expect("it leads").expect("it waits");
    assert!(waits.contains("1 of its 2 new voters answer"), "{waits}");

    let cancel = async || {
        running.begin(&membership, ChangeRequest { cancel: true, ..ChangeRequest::default() }).await.is_ok()
    };
    until_async("it is given up", cancel, LIMIT).await;
    running.step(META, late).await.expect_err("it was fenced");
    assert!(!running.local_view(META).joint);
    cancelled(&running, &membership).await;
    for (group, view) in running.confirmed().await.expect("it leads") {
        assert_eq!(view.nodes.len(), 1, "group {}", group.0);
    }
    running.stop(false).await.expect("stopped");
}

/// R34: the step that adds the learner is on its way while its change is given up and ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_step_that_comes_after_its_change_was_given_up_adds_no_learner() {
    let (running, membership, _) = adding_a_lost_member().await;
    let late = Step::Learner { id: 4, addr: "127.0.0.1:4".into(), at: running.local_view(META).members_at };
    cancelled(&running, &membership).await;
    running.step(META, late).await.expect_err("it was fenced");
    assert!(running.local_view(META).node(4).is_none());
    running.stop(false).await.expect("stopped");
}

/// R34: cancelling a removal that every group has, before its end is committed, would leave the member unnotified.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r34_a_removal_that_every_group_has_is_not_given_up() {
    let (running, membership) = alone().await;
    running.put(Command::FeatureLevel(STANDBY_LEVEL)).await.expect("committed");
    learner(&running, 7).await;
    let change = noted(&running, MemberStep::Begin { above: 9, add: None, remove: Some(7) }).await;
    until_async("every group has it", async || change_voters(&running, &change).await == Ok(None), LIMIT)
        .await;
    let refused = running
        .begin(&membership, ChangeRequest { cancel: true, ..ChangeRequest::default() })
        .await
        .expect_err("too late");
    assert!(refused.to_string().contains("member 7 has left a group already"), "{refused}");
    running.stop(false).await.expect("stopped");
}

/// Another change begins and ends between the decision on a request and its commit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revision_is_checked_when_its_change_of_members_is_committed() {
    let (running, membership) = alone().await;
    learner(&running, 7).await;
    let since = running.machine.read().revision().0;
    let request = ChangeRequest { remove: Some(7), if_revision: since, ..ChangeRequest::default() };
    let decided = async || running.decide(&membership, &request).await.expect("nothing has changed");
    let before = decided().await;
    let other = noted(&running, MemberStep::Begin { above: 9, add: None, remove: Some(7) }).await;
    let (during, retry) = (decided().await, decided().await);
    assert_eq!(running.take(retry, since).await.expect("it is the same change").change, other.id);
    let given_up = noted(&running, MemberStep::Cancel { id: other.id }).await;
    running.put(Command::Members(MemberStep::Ended { change: given_up })).await.expect("committed");
    for action in [before, during] {
        let refusal = running.take(action, since).await.expect_err("members have changed");
        assert!(refusal.to_string().contains("look again"), "{refusal}");
    }
    running.stop(false).await.expect("stopped");
}
