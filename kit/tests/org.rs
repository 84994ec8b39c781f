//! Names, roles and the treasury.

use std::time::Duration;

use futures::future::join_all;
use millet::testing::*;
use millet_kit::{
    Code, Kit,
    gm::{By, GM, GmService},
    org::{MemberRef, MemberService, Role},
    wallet::WalletService,
};

use crate::{faults::*, game::*, guest::stored_text};

async fn role(member: &MemberRef) -> Option<Role> {
    member.membership().await.unwrap().map(|membership| membership.role)
}

#[tokio::test(start_paused = true)]
async fn a_name_has_one_owner_and_is_found_by_its_prefix() {
    let cluster = start(describe).await;
    let member = |n: usize| cluster.get::<MemberService>(key(&n.to_string()));
    let rivals = ["Night Owls", "NIGHT OWLS", "night owls"].into_iter().enumerate();
    let founded = join_all(rivals.map(async |(n, name)| member(n).found(name.into()).await)).await;
    assert_eq!(Vec::from_iter(founded.into_iter().filter(Result::is_err).map(code)), [Code::Conflict; 2]);
    for name in ["x", " Night Owls", "Night  Owls", "<b>", "Night\u{200b}Owls"] {
        assert_eq!(code(member(3).found(name.into()).await), Code::Invalid, "{name}");
    }
    for n in 10..61 {
        member(n).found(format!("Bears {n}")).await.unwrap();
    }
    let search = async |after| member(0).search("bE".into(), after).await.unwrap();
    let rest = eventually(async || {
        Some(search(Some(search(None).await.get(49)?.clone())).await).filter(|rest| !rest.is_empty())
    })
    .await;
    assert_eq!(Vec::from_iter(rest.iter().map(|found| &found.name)), ["Bears 60"]);
}

#[tokio::test(start_paused = true)]
async fn roles_decide_who_may_act_until_the_last_member_leaves() {
    let cluster = start(describe).await;
    let [ada, bob, cyd, dan] =
        ["ada", "bob", "cyd", "dan"].map(|user| cluster.get::<MemberService>(key(user)));
    assert_eq!(code(bob.apply("Owls".into()).await), Code::NotFound);
    ada.found("Owls".into()).await.unwrap();
    for applicant in [&bob, &cyd, &dan] {
        applicant.apply("OWLS".into()).await.unwrap();
    }
    assert_eq!(code(bob.found("Bears".into()).await), Code::Conflict);
    assert_eq!(code(bob.details().await), Code::Forbidden);
    assert_eq!(code(bob.accept("bob".into()).await), Code::Forbidden);
    ada.accept("cyd".into()).await.unwrap();
    assert_eq!(code(cyd.kick("bob".into()).await), Code::Forbidden);
    let client = enter(&cluster, "ada").await;
    client.call("kit.Member.set_role", json!({ "user": "cyd", "role": "officer" })).await.unwrap();
    cyd.accept("bob".into()).await.unwrap();
    assert_eq!(code(cyd.accept("dan".into()).await), Code::Limit);
    assert_eq!(code(ada.set_role("dan".into(), Role::Member).await), Code::Invalid);
    assert_eq!(code(cyd.kick("ada".into()).await), Code::Forbidden);
    assert_eq!(code(cyd.set_role("bob".into(), Role::Leader).await), Code::Forbidden);

    cluster.get::<WalletService>(key("bob")).credit(gold(10)).await.unwrap();
    assert_eq!(code(bob.deposit(gold(11)).await), Code::Insufficient);
    bob.deposit(gold(10)).await.unwrap();
    assert_eq!(code(cyd.pay_out("cyd".into(), gold(1)).await), Code::Forbidden);
    assert_eq!(code(ada.pay_out("dan".into(), gold(1)).await), Code::Forbidden);
    ada.pay_out("cyd".into(), gold(3)).await.unwrap();

    ada.leave().await.unwrap();
    assert_eq!(ada.summary("owls".into()).await.unwrap().leader, "cyd");
    cyd.set_role("bob".into(), Role::Leader).await.unwrap();
    assert_eq!(role(&cyd).await, Some(Role::Officer));
    bob.kick("cyd".into()).await.unwrap();
    bob.leave().await.unwrap();
    assert_eq!(join_all([&ada, &bob, &cyd, &dan].map(role)).await, [None; 4]);
    assert_eq!((gold_of(&cluster, "bob").await, gold_of(&cluster, "cyd").await), (7, 3));
    eventually(async || dan.search(String::new(), None).await.ok().filter(Vec::is_empty)).await;
    dan.found("owls".into()).await.unwrap();
    assert!(dan.details().await.unwrap().treasury.is_empty());
}

#[tokio::test(start_paused = true)]
async fn no_crash_loses_or_doubles_a_deposit() {
    let scenario = async |trial: &Trial| {
        let ada = trial.get::<MemberService>(key("ada"));
        ada.found("Owls".into()).await.unwrap();
        eventually(async || ada.search(String::new(), None).await.unwrap().pop()).await;
        trial.get::<WalletService>(key("ada")).credit(gold(10)).await.unwrap();
        let heard = trial.with_crash(ada.deposit(gold(4))).await;
        let treasury = answered(async || ada.details().await).await.unwrap().treasury.amount("gold");
        assert_eq!(treasury + gold_of(trial, "ada").await, 10);
        assert!(treasury == 4 || (treasury == 0 && heard.is_err()));
    };
    Crashes::new(2, |node| Kit::new().orgs(3).install(node)).run(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_banned_member_inherits_an_org_only_if_nobody_else_can() {
    let cluster = start(describe).await;
    let [ada, bob, cyd] = ["ada", "bob", "cyd"].map(|user| cluster.get::<MemberService>(key(user)));
    ada.found("Owls".into()).await.unwrap();
    for (member, user) in [(&bob, "bob"), (&cyd, "cyd")] {
        member.apply("Owls".into()).await.unwrap();
        ada.accept(user.into()).await.unwrap();
    }
    ada.set_role("bob".into(), Role::Officer).await.unwrap();
    cluster.node(0).user("bob").ban(WEEK, "cheating").await.unwrap();
    for (leaving, heir, roles) in
        [(&ada, "cyd", [Some(Role::Member), Some(Role::Leader)]), (&cyd, "bob", [Some(Role::Leader), None])]
    {
        leaving.leave().await.unwrap();
        pass(Duration::from_secs(2)).await;
        assert_eq!(ada.summary("Owls".into()).await.unwrap().leader, heir);
        assert_eq!(join_all([&bob, &cyd].map(role)).await, roles);
    }
}

#[tokio::test(start_paused = true)]
async fn an_ended_org_is_erased_but_not_the_next_one_of_its_name() {
    let (cluster, outage) = start_without("finish_erasure").await;
    let ada = cluster.get::<MemberService>(key("ada"));
    ada.found("Owls".into()).await.unwrap();
    ada.leave().await.unwrap();
    ada.found("OWLS".into()).await.unwrap();
    pass(Duration::from_secs(7)).await;
    assert_eq!(ada.details().await.unwrap().roster.len(), 1);

    ada.leave().await.unwrap();
    pass(Duration::from_secs(7)).await;
    assert_eq!(code(ada.found("Owls".into()).await), Code::Conflict);
    assert_eq!(code(ada.apply("Owls".into()).await), Code::NotFound);
    outage.end();
    // Only the key is left, to fence earlier activations.
    let is_erased = async || stored_text(&cluster, "kit.Org").await.replace("owls", "").is_empty();
    eventually(async || is_erased().await.then_some(())).await;
    ada.found("Owls".into()).await.unwrap();
    cluster.skip(DAY).await;
    assert_eq!(ada.details().await.unwrap().name, "Owls");
}

#[tokio::test(start_paused = true)]
async fn a_user_founds_500_orgs_and_no_more_on_a_later_day() {
    let cluster = Cluster::start_at(thursday(), 1, describe).await.unwrap();
    let [ada, bob] = ["ada", "bob"].map(|user| cluster.get::<MemberService>(key(user)));
    bob.found("Bears".into()).await.unwrap();
    assert_eq!(code(ada.found("Bears".into()).await), Code::Conflict);
    for _ in 0..500 {
        ada.found("Owls".into()).await.unwrap();
        ada.leave().await.unwrap();
    }
    cluster.skip(Duration::from_secs(2 * 24 * 3600)).await;
    assert_eq!(code(ada.found("Larks".into()).await), Code::Limit);
    ada.apply("Bears".into()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_org_is_found_by_a_key_that_is_no_name() {
    let cluster = start(describe).await;
    let [ada, bob] = ["ada", "bob"].map(|user| cluster.get::<MemberService>(key(user)));
    ada.found("Owls ½".into()).await.unwrap();
    let org = ada.membership().await.unwrap().unwrap().org;
    assert_eq!(bob.summary(org.clone()).await.unwrap().leader, "ada");
    assert_eq!(code(bob.apply("<b>".into()).await), Code::Invalid);
    bob.apply(org).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_open_org_takes_users_until_it_is_full() {
    let cluster = start(describe).await;
    let [ada, bob, cyd, dan] =
        ["ada", "bob", "cyd", "dan"].map(|user| cluster.get::<MemberService>(key(user)));
    ada.found("Owls".into()).await.unwrap();
    ada.set_open(true).await.unwrap();
    ada.set_description("<b>All</b>\nwelcome".into()).await.unwrap();
    for text in ["x".repeat(501), "\0".into()] {
        assert_eq!(code(ada.set_description(text).await), Code::Invalid);
    }
    bob.apply("Owls".into()).await.unwrap();
    assert_eq!(code(bob.set_open(false).await), Code::Forbidden);
    assert_eq!(code(bob.set_description("Mine".into()).await), Code::Forbidden);
    let joined = join_all([&cyd, &dan].map(async |user: &MemberRef| user.apply("Owls".into()).await)).await;
    assert_eq!(Vec::from_iter(joined.into_iter().filter(Result::is_err).map(code)), [Code::Limit]);
    let shown = dan.summary("Owls".into()).await.unwrap();
    assert_eq!((shown.is_open, shown.member_count, &*shown.description), (true, 3, "<b>All</b>\nwelcome"));

    ada.set_open(false).await.unwrap();
    bob.leave().await.unwrap();
    bob.apply("Owls".into()).await.unwrap();
    assert_eq!(role(&bob).await, Some(Role::Applicant));
}

#[tokio::test(start_paused = true)]
async fn a_ban_keeps_a_user_out_until_it_is_lifted_or_the_org_ends() {
    let cluster = start(describe).await;
    let [ada, bob] = ["ada", "bob"].map(|user| cluster.get::<MemberService>(key(user)));
    ada.found("Owls".into()).await.unwrap();
    ada.set_open(true).await.unwrap();
    assert_eq!(code(ada.ban("stranger".into()).await), Code::NotFound);
    assert_eq!(code(ada.ban("ada".into()).await), Code::Forbidden);
    bob.apply("Owls".into()).await.unwrap();
    assert_eq!(code(bob.bans().await), Code::Forbidden);
    assert_eq!(code(bob.ban("cyd".into()).await), Code::Forbidden);
    assert_eq!(code(bob.unban("cyd".into()).await), Code::Forbidden);
    ada.ban("bob".into()).await.unwrap();
    assert_eq!(code(ada.ban("bob".into()).await), Code::Conflict);
    assert_eq!(code(bob.apply("OWLS".into()).await), Code::Forbidden);
    assert_eq!(Vec::from_iter(ada.bans().await.unwrap().into_keys()), ["bob"]);
    assert_eq!(bob.org_history().await.unwrap().banned_from, ["owls"]);

    // Leaving first escapes no ban, and the ban does not touch the next org.
    ada.unban("bob".into()).await.unwrap();
    bob.apply("Owls".into()).await.unwrap();
    bob.leave().await.unwrap();
    bob.found("Bears".into()).await.unwrap();
    ada.ban("bob".into()).await.unwrap();
    assert_eq!(role(&bob).await, Some(Role::Leader));
    bob.leave().await.unwrap();
    assert_eq!(code(bob.apply("Owls".into()).await), Code::Forbidden);

    ada.leave().await.unwrap();
    ada.found("Owls".into()).await.unwrap();
    bob.apply("Owls".into()).await.unwrap();
    assert_eq!(role(&bob).await, Some(Role::Applicant));
    eventually(async || bob.org_history().await.ok().filter(|history| history.banned_from.is_empty())).await;
}

#[tokio::test(start_paused = true)]
async fn an_erasure_removes_the_user_from_an_orgs_bans() {
    let cluster = start(describe).await;
    let [ada, troll] = ["ada", "troll"].map(|user| cluster.get::<MemberService>(key(user)));
    ada.found("Owls".into()).await.unwrap();
    troll.apply("Owls".into()).await.unwrap();
    ada.ban("troll".into()).await.unwrap();
    assert!(stored_text(&cluster, "kit.Org").await.contains("troll"));
    cluster.get::<GmService>(GM).erase(By::new("eve", "ticket 7"), "troll".into()).await.unwrap();
    eventually(async || (!stored_text(&cluster, "kit.Org").await.contains("troll")).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn an_org_cannot_ban_the_members_of_an_earlier_one_with_its_name() {
    let cluster = start(describe).await;
    let [ada, bob, cyd] = ["ada", "bob", "cyd"].map(|user| cluster.get::<MemberService>(key(user)));
    ada.found("Owls".into()).await.unwrap();
    bob.apply("Owls".into()).await.unwrap();
    ada.kick("bob".into()).await.unwrap();
    ada.leave().await.unwrap();
    cyd.found("Owls".into()).await.unwrap();
    for user in ["ada", "bob"] {
        assert_eq!(code(cyd.ban(user.into()).await), Code::NotFound);
    }
    assert!(cyd.bans().await.unwrap().is_empty());
    bob.apply("Owls".into()).await.unwrap();
    bob.leave().await.unwrap();
    cyd.ban("bob".into()).await.unwrap();
}
