//! Requests, blocks, their limits, boards among friends, and both sides through crashes.

mod cost;
mod presence;
mod search;

use std::{assert_matches, time::Duration};

use futures::join;
use millet::{NodeBuilder, testing::*};
use millet_kit::{
    Code, Kit,
    friends::{
        FriendsRef, FriendsService,
        Relation::{self, Blocked, Friend, Received, Sent},
    },
    gm::{By, GM, GmService},
    rank::{Board, RankService},
};
use serde_json::Value;

use crate::{game::*, guest::stored_text};

pub fn social(node: NodeBuilder) -> NodeBuilder {
    let kit = Kit::new().friends().chat().orgs(5).board("wins", Board::sum());
    kit.accounts().export_and_delete().install(node).grain::<Hero>()
}

fn only_friends(node: NodeBuilder) -> NodeBuilder {
    Kit::new().friends().install(node).grain::<Hero>()
}

pub async fn enrolled(cluster: &Cluster, user: &str) -> FriendsRef {
    let friends = cluster.get::<FriendsService>(user);
    friends.enroll().await.unwrap();
    friends
}

async fn befriend(cluster: &Cluster, a: &str, b: &str) {
    let (first, second) = (enrolled(cluster, a).await, enrolled(cluster, b).await);
    first.request(b.into()).await.unwrap();
    second.accept(a.into()).await.unwrap();
}

pub async fn export(player: &Player) -> Value {
    player.call("kit.OwnData/0.export", json!({})).await.unwrap()
}

pub async fn erase(cluster: &Cluster, user: &str) {
    let gm = cluster.get::<GmService>(GM);
    gm.erase(By::new("eve", "ticket 7"), user.into()).await.unwrap();
    eventually(async || gm.audit(None, None).await.ok().filter(|log| log[0].is_done)).await;
}

/// What Bob is to Ada, and Ada to Bob.
async fn sides(cluster: &Cluster) -> [Option<Relation>; 2] {
    let (ada, bob) = (cluster.get::<FriendsService>("ada"), cluster.get::<FriendsService>("bob"));
    let first = answered(async || ada.relation("bob".into()).await).await.unwrap();
    [first, answered(async || bob.relation("ada".into()).await).await.unwrap()]
}

#[tokio::test(start_paused = true)]
async fn the_names_of_a_list_take_one_call() {
    let cluster = start(social).await;
    let (ada, bob) = (enter(&cluster, "ada").await, enter(&cluster, "bob").await);
    bob.call("kit.Account.rename", json!({ "name": "Bobby" })).await.unwrap();
    befriend(&cluster, "ada", "bob").await;
    befriend(&cluster, "ada", "cy").await;
    for (skip, names) in [(0, json!({ "bob": "Bobby" })), (1, json!({}))] {
        let args = json!({ "relation": "friend", "skip": skip });
        assert_eq!(ada.call("kit.Friends.names", args).await.unwrap(), names);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_is_pushed_accepted_and_removed() {
    let cluster = start(only_friends).await;
    let (mut ada, mut bob) = (enter(&cluster, "ada").await, enter(&cluster, "bob").await);
    let mut counts = bob.watch("kit.Friends.counts").await.unwrap();
    for _ in 0..2 {
        assert_eq!(ada.call("kit.Friends.request", json!({ "user": "bob" })).await.unwrap(), "sent");
    }
    assert_eq!(bob.event("kit.relation").await, json!({ "user": "ada", "relation": "received" }));
    counts.until(|counts| counts["received"] == 1).await;
    let own = ada.call("kit.Friends.accept", json!({ "user": "bob" })).await.unwrap_err();
    assert_eq!(own.message, "you have no request from this user");

    bob.call("kit.Friends.accept", json!({ "user": "ada" })).await.unwrap();
    assert_eq!(ada.event("kit.relation").await, json!({ "user": "bob", "relation": "friend" }));
    let listed = ada.call("kit.Friends.list", json!({ "relation": "friend" })).await.unwrap();
    assert_eq!(listed[0]["user"], "bob");

    ada.call("kit.Friends.remove", json!({ "user": "bob" })).await.unwrap();
    assert_eq!(bob.event("kit.relation").await, json!({ "user": "ada", "relation": null }));
    assert_eq!(sides(&cluster).await, [None, None]);
}

#[tokio::test(start_paused = true)]
async fn crossing_requests_make_one_friendship() {
    let cluster = Cluster::start(3, only_friends).await.unwrap();
    let (ada, bob) = (enrolled(&cluster, "ada").await, enrolled(&cluster, "bob").await);
    cluster.slow_store(Duration::from_millis(20));
    let (first, second) = join!(ada.request("bob".into()), bob.request("ada".into()));
    assert_matches!((first.unwrap(), second.unwrap()), (Sent, Friend) | (Friend, Sent));
    assert_eq!(sides(&cluster).await, [Some(Friend); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_block_ends_the_friendship_and_stops_requests_until_its_owner_lifts_it() {
    let cluster = start(only_friends).await;
    let (ada, bob) = (enrolled(&cluster, "ada").await, enrolled(&cluster, "bob").await);
    befriend(&cluster, "ada", "bob").await;
    ada.block("bob".into()).await.unwrap();
    assert_eq!(sides(&cluster).await, [Some(Blocked), None]);
    bob.block("ada".into()).await.unwrap();
    bob.unblock("ada".into()).await.unwrap();
    ada.remove("bob".into()).await.unwrap();
    assert_eq!(code(bob.request("ada".into()).await), Code::Forbidden);
    assert_eq!(code(ada.request("bob".into()).await), Code::Conflict);
    assert_eq!(sides(&cluster).await, [Some(Blocked), None]);

    ada.unblock("bob".into()).await.unwrap();
    assert_eq!(bob.request("ada".into()).await, Ok(Sent));
}

#[tokio::test(start_paused = true)]
async fn no_friendship_is_one_sided_after_a_crash_at_any_write() {
    let scenario = async |trial: &Trial| {
        let (ada, bob) = (enrolled(trial, "ada").await, enrolled(trial, "bob").await);
        let (asked, friends) = ([Some(Sent), Some(Received)], [Some(Friend); 2]);
        let states = [[None; 2], asked, friends, [None; 2], asked, [None, Some(Blocked)]];
        // It stops at the first failure, so no later act can repair a side.
        let acts = async {
            ada.request("bob".into()).await.or(Err(0_usize))?;
            bob.accept("ada".into()).await.or(Err(1_usize))?;
            ada.remove("bob".into()).await.or(Err(2_usize))?;
            ada.request("bob".into()).await.or(Err(3_usize))?;
            bob.block("ada".into()).await.or(Err(4_usize))
        };
        let allowed = match trial.with_crash(acts).await {
            Ok(()) => &states[5..],
            Err(done) => &states[done..=done + 1],
        };
        let found = sides(trial).await;
        assert!(allowed.contains(&found), "{found:?} is none of {allowed:?}");
    };
    assert!(Crashes::new(2, only_friends).run(scenario).await >= 20);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_stores_nothing_and_leaves_no_activation() {
    let cluster = start(social).await;
    let ada = enrolled(&cluster, "ada").await;
    let stored = stored_text(&cluster, "kit.Friends").await;
    for (user, expected) in [("nobody", Code::NotFound), ("ada", Code::Invalid), ("", Code::Invalid)] {
        assert_eq!(code(ada.request(user.into()).await), expected);
        assert_eq!(code(ada.block(user.into()).await), expected);
    }
    assert_eq!(stored_text(&cluster, "kit.Friends").await, stored);
    eventually(async || cluster.node_of::<FriendsService>("nobody").await.is_none().then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn every_list_has_a_bound() {
    let cluster = Cluster::start(1, only_friends).await.unwrap();
    let (ada, bob) = (enrolled(&cluster, "ada").await, enrolled(&cluster, "bob").await);
    for n in 0..1_000 {
        enrolled(&cluster, &n.to_string()).await;
        ada.request(n.to_string()).await.unwrap();
        bob.block(n.to_string()).await.unwrap();
    }
    let cyd = enrolled(&cluster, "cyd").await;
    assert_eq!(code(ada.request("cyd".into()).await), Code::Limit);
    assert_eq!(code(bob.block("cyd".into()).await), Code::Limit);
    cyd.request("ada".into()).await.unwrap();
    assert_eq!(code(ada.accept("cyd".into()).await), Code::Limit);
    // A sent request has its place already.
    cluster.get::<FriendsService>("0").accept("ada".into()).await.unwrap();

    for n in 0..100 {
        cluster.get::<FriendsService>(n.to_string()).request("cyd".into()).await.unwrap();
    }
    assert_eq!(code(bob.request("cyd".into()).await), Code::Limit);
    assert_eq!(bob.relation("cyd".into()).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn declined_requests_count_toward_the_rate() {
    let cluster = start(only_friends).await;
    let (ada, bob) = (enter(&cluster, "ada").await, enrolled(&cluster, "bob").await);
    let request = async || ada.call("kit.Friends.request", json!({ "user": "bob" })).await;
    for _ in 0..100 {
        request().await.unwrap();
        bob.remove("ada".into()).await.unwrap();
    }
    assert!(request().await.unwrap_err().message.contains("too many requests"));
    cluster.skip(Duration::from_secs(60 * 60)).await;
    request().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_board_among_friends_has_only_them_and_the_user() {
    let cluster = start(social).await;
    for (user, score) in [("ada", 1), ("bob", 2), ("cyd", 3)] {
        cluster.get::<RankService>("wins").submit(user.into(), score).await.unwrap();
    }
    befriend(&cluster, "ada", "bob").await;
    befriend(&cluster, "ada", "no score").await;
    enrolled(&cluster, "cyd").await.request("ada".into()).await.unwrap();
    let ada = cluster.get::<FriendsService>("ada");
    let listing = ada.board("wins".into(), None).await.unwrap();
    let ranks = Vec::from_iter(listing.rows.iter().map(|row| (row.user.as_str(), row.rank)));
    assert_eq!(ranks, [("bob", 2), ("ada", 3)]);
    assert_eq!(ada.board("wins".into(), Some(1)).await.unwrap().rows, [listing.mine.unwrap()]);
    assert_eq!(code(ada.board("none".into(), None).await), Code::NotFound);
}

#[tokio::test(start_paused = true)]
async fn contacts_are_exported_and_erased_on_both_sides() {
    let cluster = start(social).await;
    let player = enter(&cluster, "ada").await;
    // More than one step of the erasure removes.
    for n in 0..60 {
        befriend(&cluster, "ada", &format!("friend {n}")).await;
    }
    let (bob, _) = (enrolled(&cluster, "bob").await, enrolled(&cluster, "cyd").await);
    bob.request("ada".into()).await.unwrap();
    player.call("kit.Friends.block", json!({ "user": "cyd" })).await.unwrap();
    let exported = export(&player).await.to_string();
    assert!(["friend 59", "bob", "cyd"].iter().all(|user| exported.contains(user)), "{exported}");
    assert!(stored_text(&cluster, "kit.Friends").await.contains("relation"));
    assert!(stored_text(&cluster, "kit.Online").await.contains("ada"));

    erase(&cluster, "ada").await;
    assert!(!stored_text(&cluster, "kit.Friends").await.contains("relation"));
    assert!(!stored_text(&cluster, "kit.Online").await.contains("ada"));
    assert_eq!(code(bob.request("ada".into()).await), Code::NotFound);
}
