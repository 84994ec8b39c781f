//! What members tell of the past, and what an administrator has the leader do: over real sockets, asked of
//! every member.

use std::{
    assert_matches,
    time::{Duration, Instant},
};

use millet_core::{
    GrainType, Grant, Revision, SessionId, ShardId,
    model::{ShardState, Verdict, Watched},
};
use millet_raft_meta::{
    client::{Acquired, MetaClient, MetaError, SteerClient},
    history::{Became, Cause, Kind, LeaseChange, Since, What},
};
use millet_testkit::{until_async, until_some};

use crate::cluster::rig::{self, Cluster, Held, LIMIT, Settings, open, player, renew};

const TTL: Duration = Duration::from_secs(2);

async fn acquired(meta: &MetaClient, n: u64, session: SessionId) -> Grant {
    let granted = async || match meta.acquire(&player(n), session).await {
        Ok(Acquired::Granted(grant)) => Some(grant),
        _ => None,
    };
    until_some("a grant", granted, LIMIT).await
}

fn steer(cluster: &Cluster, member: usize) -> SteerClient {
    SteerClient::new(&cluster.id, &cluster.addrs[member..=member], rig::dial())
}

/// Renews these until `done`.
async fn renewing(cluster: &Cluster, held: &mut [&mut Held], done: impl AsyncFn() -> bool) {
    let keeper = cluster.keeper();
    let start = Instant::now();
    while !done().await {
        assert!(start.elapsed() < LIMIT, "not within {LIMIT:?}");
        for one in held.iter_mut() {
            assert_eq!(renew(&keeper, one).await, Verdict::Renewed);
        }
    }
}

/// A node is lost; its grain goes to another one. Every member tells the same story of it, also one that has
/// started anew meanwhile, from its log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_tells_how_a_lost_nodes_grain_came_to_another() {
    let mut cluster = Cluster::of(3, Settings::default()).await;
    let (keeper, meta) = (cluster.keeper(), cluster.meta());
    // Nobody renews `other` while a member restarts.
    let mut other = open(&keeper, 2, LIMIT).await;
    let lost = open(&keeper, 1, TTL).await;
    let first = acquired(&meta, 1, lost.session).await;
    acquired(&meta, 2, other.session).await;
    let counts = cluster.member(0).lease_counts();
    let ended = async || meta.lookup(&player(1)).await.is_ok_and(|held| held.is_none());
    renewing(&cluster, &mut [&mut other], ended).await;
    let second = acquired(&meta, 1, other.session).await;
    let again = (cluster.leader().await + 1) % 3;
    cluster.stop(again).await;
    cluster.start(again).await;
    for n in 0..3 {
        let there = async || {
            let history = cluster.member(n).lease_history(&player(1))?;
            history.events.last().is_some_and(|e| e.grant == second).then_some(history)
        };
        let history = until_some("the last grant", there, LIMIT).await;
        let told: Vec<_> =
            history.events.iter().map(|e| (e.change, e.session, e.grant, e.of.name.to_string())).collect();
        let wanted = [
            (LeaseChange::Granted, lost.session, first, "node-1".to_owned()),
            (LeaseChange::Expired, lost.session, first, "node-1".to_owned()),
            (LeaseChange::Granted, other.session, second, "node-2".to_owned()),
        ];
        assert_eq!(told, wanted, "member {n}");
        assert_eq!(history.known_from, Revision(1));
        assert_eq!(history.events.iter().all(|e| e.time_ms > 0), n != again, "member {n}");
        assert_eq!(history.events[0].revision.0, first.index);
        let holders = cluster.member(n).holders(&[player(1), player(2), player(3)]).unwrap().holders;
        let sessions: Vec<_> = holders.iter().map(|h| h.map(|h| h.session)).collect();
        assert_eq!(sessions, [Some(other.session), Some(other.session), None]);
        let now = cluster.member(n).lease_counts().unwrap();
        let per: Vec<_> = now.counts.iter().map(|c| (c.session, c.ty.as_str(), c.leases)).collect();
        assert_eq!(per, [(other.session, "realm.Player", 2)]);
    }
    let before: Vec<_> = counts.unwrap().counts.iter().map(|c| (c.session, c.leases)).collect();
    assert!(before.iter().all(|(_, leases)| *leases == 1), "{before:?}");
    let leaders = cluster.member(0).events(Since::Number(0), &[Kind::Leader].into(), 100).unwrap();
    let elected = |e: &What| matches!(e, What::Leader { group: "meta", leader: Some(_), .. });
    assert!(leaders.events.iter().any(|e| elected(&e.what)), "{leaders:?}");
    cluster.end().await;
}

/// R18: evicted through any member, a session ends, and not before its time to live has passed since its last
/// renewal; its holder hears that it is not renewed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r18_an_evicted_session_ends_when_its_time_is_over() {
    let cluster = Cluster::of(3, Settings::default()).await;
    let (keeper, meta) = (cluster.keeper(), cluster.meta());
    let (mut stays, mut out) = (open(&keeper, 2, LIMIT).await, open(&keeper, 1, TTL).await);
    acquired(&meta, 1, out.session).await;
    let follower = (cluster.leader().await + 1) % 3;
    assert_eq!(steer(&cluster, follower).evict(out.session, true).await, Ok(2_000));
    let renewed = Instant::now();
    assert_eq!(renew(&keeper, &mut out).await, Verdict::Renewed, "it was only asked whether");
    assert_eq!(steer(&cluster, follower).evict(out.session, false).await, Ok(2_000));
    assert_eq!(renew(&keeper, &mut out).await, Verdict::NotRenewed);
    let ended = async || meta.lookup(&player(1)).await.is_ok_and(|held| held.is_none());
    renewing(&cluster, &mut [&mut stays], ended).await;
    assert!(renewed.elapsed() >= TTL, "after {:?}", renewed.elapsed());
    assert_eq!(renew(&keeper, &mut out).await, Verdict::Dead);
    let told = async || {
        let page = cluster.member(follower).events(Since::Number(0), &[Kind::Session].into(), 100).unwrap();
        page.events.iter().any(|e| {
            matches!(&e.what, What::Session { session, became: Became::Ended(Cause::Expired), .. } if *session == out.session)
        })
    };
    until_async("the follower tells of the end", told, LIMIT).await;
    let again = steer(&cluster, follower).evict(out.session, false).await;
    assert_matches!(&again, Err(MetaError::Refused(why)) if why.contains("has ended"));
    cluster.end().await;
}

/// R23: the end of the receiver is not the end of the holder's own session, which would give up everything.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r23_a_move_to_an_ended_session_ends_nobody_else() {
    let cluster = Cluster::of(1, Settings::default()).await;
    let (keeper, meta) = (cluster.keeper(), cluster.meta());
    let long = Duration::from_secs(60);
    let (holder, gone) = (open(&keeper, 1, long).await, open(&keeper, 2, long).await);
    let grant = acquired(&meta, 1, holder.session).await;
    meta.close(gone.session).await.unwrap();
    assert_eq!(meta.move_to(&player(1), holder.session, grant, gone.session).await, Ok(None));
    // The grant was given up with the asking, whoever was to get it; the session that gave it up lives.
    assert_eq!(meta.lookup(&player(1)).await, Ok(None));
    acquired(&meta, 1, holder.session).await;
    cluster.end().await;
}

/// A shard moves through any member once its owner has given it up, and is left there; what cannot be is
/// refused with the reason.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn r8_a_shard_is_moved_when_its_owner_has_given_it_up() {
    use futures::StreamExt;
    let cluster = Cluster::of(3, Settings::default()).await;
    let (keeper, meta) = (cluster.keeper(), cluster.meta());
    let (mut a, mut b) =
        (open(&keeper, 1, Duration::from_secs(60)).await, open(&keeper, 2, Duration::from_secs(60)).await);
    let rank = GrainType::new("realm.Rank").unwrap();
    // Owners that hand over what they are asked for; who owns what in the end.
    let mut watch = meta.watch(Revision(0)).await.unwrap();
    let mut rows = vec![ShardState::Free; 8];
    let mut until = async |rows: &mut Vec<ShardState>, done: &dyn Fn(&[ShardState]) -> bool| {
        while !done(rows) {
            let next = tokio::time::timeout(LIMIT, watch.next()).await.expect("in time").unwrap().unwrap();
            let changed: Vec<_> = match next {
                Watched::Event(e) => e
                    .changes
                    .into_iter()
                    .filter_map(|change| match change {
                        millet_core::model::Change::Shard { shard, state, .. } => Some((shard, state)),
                        _ => None,
                    })
                    .collect(),
                Watched::Resync(view) => {
                    view.shards.into_iter().map(|(_, shard, state)| (shard, state)).collect()
                }
                Watched::Progress(_) => continue,
            };
            for (shard, state) in changed {
                rows[shard.0 as usize] = state;
                if let ShardState::Revoking { session, grant, .. } = state {
                    meta.ack_shard(&rank, shard, session, grant, true).await.unwrap();
                }
            }
        }
    };
    let of = |rows: &[ShardState], session| {
        rows.iter().filter(|row| row.holder().is_some_and(|(s, _)| s == session)).count()
    };
    until(&mut rows, &|rows| of(rows, a.session) == 4 && of(rows, b.session) == 4).await;
    let shard = (0..).zip(&rows).find(|(_, row)| row.holder().unwrap().0 == a.session).unwrap().0;
    let follower = steer(&cluster, (cluster.leader().await + 1) % 3);
    follower.move_shard(&rank, ShardId(shard), b.session, true).await.unwrap();
    follower.move_shard(&rank, ShardId(shard), b.session, false).await.unwrap();
    let there = |rows: &[ShardState]| matches!(rows[shard as usize], ShardState::Assigned { session, .. } if session == b.session);
    until(&mut rows, &there).await;
    let refused = async |ty: &str, shard, to| {
        let ty = GrainType::new(ty).unwrap();
        match follower.move_shard(&ty, ShardId(shard), to, false).await {
            Err(MetaError::Refused(why)) => why,
            other => panic!("{other:?}"),
        }
    };
    follower.move_shard(&rank, ShardId(shard), b.session, false).await.expect("a repetition is no refusal");
    assert!(refused("realm.Rank", 8, a.session).await.contains("0 to 7"));
    assert!(refused("realm.Player", 0, a.session).await.contains("leased"));
    assert!(refused("realm.None", 0, a.session).await.contains("no grain type"));
    assert!(refused("realm.Rank", shard, SessionId(1)).await.contains("has ended"));
    meta.drain(a.session).await.unwrap();
    assert!(refused("realm.Rank", shard, a.session).await.contains("draining"));
    // Whoever leaves keeps nothing, whatever was moved by hand.
    until(&mut rows, &|rows| of(rows, b.session) == 8).await;
    until_async("both live", async || renew(&keeper, &mut a).await == Verdict::Renewed, LIMIT).await;
    assert_eq!(renew(&keeper, &mut b).await, Verdict::Renewed);
    cluster.end().await;
}
