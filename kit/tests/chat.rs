//! Direct and org chat: history, pushes, unread counts, muting, blocks, limits, export and erasure.

use std::time::Duration;

use futures::join;
use millet::testing::*;
use millet_kit::{
    Code, Kit,
    chat::{ChatMessage, ChatRef, ChatService},
    org::MemberService,
};

use crate::{
    friends::{enrolled, erase, export, social},
    game::*,
    guest::stored_text,
};

pub async fn chat(cluster: &Cluster, user: &str) -> ChatRef {
    enrolled(cluster, user).await;
    cluster.get::<ChatService>(user)
}

/// Ada leads the Owls.
pub async fn found_owls(cluster: &Cluster, members: &[&str]) {
    let leader = cluster.get::<MemberService>("ada");
    leader.found("Owls".into()).await.unwrap();
    for &user in members {
        cluster.get::<MemberService>(user).apply("Owls".into()).await.unwrap();
        leader.accept(user.into()).await.unwrap();
    }
}

pub fn texts(messages: Vec<ChatMessage>) -> Vec<String> {
    messages.into_iter().map(|message| message.text).collect()
}

/// Shows that no message was pushed to Bob: once the cluster is idle, the next one that he hears is a new one.
async fn assert_no_push(cluster: &Cluster, bob: &mut Player) {
    pass(Duration::from_secs(2)).await;
    chat(cluster, "zed").await.say("bob".into(), "marker".into()).await.unwrap();
    assert_eq!(bob.event("kit.message").await["text"], "marker");
}

async fn until_removed(cluster: &Cluster, text: &str) {
    eventually(async || (!stored_text(cluster, "kit.ChatLog").await.contains(text)).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_direct_message_is_stored_once_pushed_as_typed_and_unread_until_marked() {
    let cluster = start(social).await;
    let (ada, mut bob) = (enter(&cluster, "ada").await, enter(&cluster, "bob").await);
    let mut unread = bob.watch("kit.Chat.unread").await.unwrap();
    let args = json!({ "user": "bob", "text": "<b>你好</b> &amp;\n" });
    let id = ada.call_as("first", "kit.Chat.say", args.clone()).await.unwrap();
    assert_eq!(ada.call_as("first", "kit.Chat.say", args.clone()).await.unwrap(), id);
    let pushed = bob.event("kit.message").await;
    assert_eq!((&pushed["id"], &pushed["text"]), (&id, &args["text"]));
    assert_eq!((&pushed["from"], &pushed["to"]), (&json!("ada"), &json!({ "user": "bob" })));
    assert_eq!(bob.call("kit.Chat.history", json!({ "user": "ada" })).await.unwrap(), json!([pushed]));
    assert!(chat(&cluster, "cyd").await.history("ada".into(), None).await.unwrap().is_empty());

    ada.call("kit.Chat.say", args).await.unwrap();
    unread.until(|count| *count == 2).await;
    bob.call("kit.Chat.mark_read", json!({ "user": "ada", "id": id })).await.unwrap();
    unread.until(|count| *count == 1).await;
}

#[tokio::test(start_paused = true)]
async fn crossing_messages_have_one_order_and_pages_miss_none() {
    let cluster = start(social).await;
    let (ada, bob) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    let mut ids = Vec::new();
    for _ in 0..30 {
        let (a, b) = join!(ada.say("bob".into(), "a".into()), bob.say("ada".into(), "b".into()));
        let (a, b) = (a.unwrap(), b.unwrap());
        assert_ne!(a, b);
        ids.extend([a.min(b), a.max(b)]);
    }
    let first = ada.history("bob".into(), None).await.unwrap();
    let second = bob.history("ada".into(), Some(first[49].id)).await.unwrap();
    assert_eq!(Vec::from_iter(first.iter().chain(&second).rev().map(|message| message.id)), ids);
}

#[tokio::test(start_paused = true)]
async fn a_message_and_its_unread_count_agree_after_a_crash_at_any_write() {
    let scenario = async |trial: &Trial| {
        let (ada, bob) = (chat(trial, "ada").await, chat(trial, "bob").await);
        let answer = trial.with_crash(ada.say("bob".into(), "hello".into())).await;
        let history = answered(async || bob.history("ada".into(), None).await).await.unwrap();
        assert!(history.len() == 1 || (history.is_empty() && answer.is_err()));
        assert_eq!(eventually(async || bob.unread().await.ok()).await, history.len());
    };
    Crashes::new(2, |node| Kit::new().chat().install(node)).run(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_block_stops_direct_messages_and_hides_those_in_the_org() {
    let cluster = start(social).await;
    let (ada, bob) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    found_owls(&cluster, &["bob"]).await;
    let mut player = enter(&cluster, "bob").await;
    bob.say_in_org("mine".into()).await.unwrap();
    assert_eq!(player.event("kit.message").await["text"], "mine");
    player.call("kit.Friends.block", json!({ "user": "ada" })).await.unwrap();

    assert_eq!(code(ada.say("bob".into(), "refused".into()).await), Code::Forbidden);
    assert_eq!(code(bob.say("ada".into(), "refused".into()).await), Code::Conflict);
    assert_eq!((ada.unread().await, bob.unread().await), (Ok(0), Ok(0)));
    assert!(!stored_text(&cluster, "kit.ChatLog").await.contains("refused"));
    for _ in 0..51 {
        ada.say_in_org("hidden".into()).await.unwrap();
    }
    assert_eq!(texts(bob.org_history(None).await.unwrap()), ["mine"]);
    assert_eq!(bob.org_status().await.unwrap().unread_count, 0);
    assert_no_push(&cluster, &mut player).await;
}

#[tokio::test(start_paused = true)]
async fn muted_messages_are_stored_and_not_pushed() {
    let cluster = start(social).await;
    let (ada, bob) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    found_owls(&cluster, &["bob"]).await;
    let mut player = enter(&cluster, "bob").await;
    ada.say("bob".into(), "heard".into()).await.unwrap();
    player.event("kit.message").await;

    bob.mute("ada".into(), true).await.unwrap();
    bob.mute_org(true).await.unwrap();
    ada.say("bob".into(), "quiet".into()).await.unwrap();
    ada.say_in_org("quiet".into()).await.unwrap();
    assert_eq!((bob.unread().await, bob.conversations().await.unwrap()[0].unread_count), (Ok(0), 2));
    assert_eq!(bob.org_status().await.unwrap().unread_count, 1);
    assert_no_push(&cluster, &mut player).await;

    bob.mute("ada".into(), false).await.unwrap();
    ada.say("bob".into(), "again".into()).await.unwrap();
    assert_eq!(player.event("kit.message").await["text"], "again");
}

#[tokio::test(start_paused = true)]
async fn a_user_who_has_left_an_org_reads_no_more() {
    let cluster = start(social).await;
    let (ada, bob) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    found_owls(&cluster, &["bob", "cyd"]).await;
    let mut player = enter(&cluster, "bob").await;
    bob.mark_org_read(u64::MAX).await.unwrap();
    let id = ada.say_in_org("welcome".into()).await.unwrap();
    assert_eq!(player.event("kit.message").await["to"], json!({ "org": "owls" }));
    assert_eq!(bob.org_status().await.unwrap().unread_count, 1);
    bob.mark_org_read(id).await.unwrap();
    assert_eq!(bob.org_status().await.unwrap().unread_count, 0);

    cluster.get::<MemberService>("bob").leave().await.unwrap();
    cluster.get::<MemberService>("ada").kick("cyd".into()).await.unwrap();
    cluster.get::<MemberService>("applicant").apply("Owls".into()).await.unwrap();
    ada.say_in_org("the plan".into()).await.unwrap();
    for (user, expected) in [("bob", Code::NotFound), ("cyd", Code::NotFound), ("applicant", Code::Forbidden)]
    {
        let outsider = chat(&cluster, user).await;
        assert_eq!(code(outsider.org_history(None).await), expected);
        assert_eq!(code(outsider.org_status().await), expected);
        assert_eq!(code(outsider.say_in_org("hello".into()).await), expected);
    }
    assert_no_push(&cluster, &mut player).await;

    // A new org with the same name inherits nothing, and only the author's copy stays.
    cluster.get::<MemberService>("ada").leave().await.unwrap();
    cluster.get::<MemberService>("bob").found("Owls".into()).await.unwrap();
    assert!(bob.org_history(None).await.unwrap().is_empty());
    let copies = async || stored_text(&cluster, "kit.ChatLog").await.matches("the plan").count();
    eventually(async || (copies().await == 1).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn bad_texts_unknown_users_silenced_users_and_floods_are_refused() {
    let cluster = start(social).await;
    let (ada, _) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    for text in ["", " \n", "a\u{1b}[2J", "a\u{202e}b", &"字".repeat(501)] {
        assert_eq!(code(ada.say("bob".into(), text.into()).await), Code::Invalid);
    }
    assert_eq!(code(ada.say("ada".into(), "hello".into()).await), Code::Invalid);
    assert_eq!(code(ada.say("nobody".into(), "hello".into()).await), Code::NotFound);
    assert_eq!(code(ada.mute("nobody".into(), true).await), Code::NotFound);
    ada.silence(5).await.unwrap();
    assert_eq!(code(ada.say("bob".into(), "hello".into()).await), Code::Forbidden);
    pass(Duration::from_secs(5)).await;
    assert_eq!(stored_text(&cluster, "kit.ChatLog").await, "");
    assert!(!stored_text(&cluster, "kit.Chat").await.contains("nobody"));
    assert_eq!(cluster.node_of::<ChatService>("nobody").await, None);

    let player = enter(&cluster, "ada").await;
    let say = async || player.call("kit.Chat.say", json!({ "user": "bob", "text": "字".repeat(500) })).await;
    for _ in 0..10 {
        say().await.unwrap();
    }
    assert!(say().await.unwrap_err().message.contains("too fast"));
    pass(Duration::from_secs(10)).await;
    say().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn messages_unread_counts_conversations_and_mutes_have_bounds() {
    let cluster = Cluster::start(1, social).await.unwrap();
    let (ada, bob) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    found_owls(&cluster, &[]).await;
    ada.say_in_org("the oldest".into()).await.unwrap();
    for _ in 0..1_000 {
        ada.say("bob".into(), "more".into()).await.unwrap();
    }
    assert_eq!((ada.contents().await.unwrap().messages.len(), bob.unread().await), (1_000, Ok(100)));
    until_removed(&cluster, "the oldest").await;

    for n in 0..=200 {
        cluster.get::<ChatService>(n.to_string()).say("ada".into(), "spam".into()).await.unwrap();
        assert_eq!(ada.mute(n.to_string(), true).await.is_ok(), n < 200);
    }
    let listed = ada.conversations().await.unwrap();
    assert_eq!((listed.len(), &*listed[0].user, &*listed[199].user), (200, "200", "bob"));
}

#[tokio::test(start_paused = true)]
async fn a_users_messages_are_exported_and_erased_also_in_a_former_org() {
    let cluster = start(social).await;
    let (ada, bob) = (chat(&cluster, "ada").await, chat(&cluster, "bob").await);
    found_owls(&cluster, &["bob"]).await;
    bob.say("ada".into(), "private one".into()).await.unwrap();
    bob.say_in_org("private two".into()).await.unwrap();
    ada.say_in_org("by another".into()).await.unwrap();
    cluster.get::<MemberService>("bob").leave().await.unwrap();
    let exported = export(&enter(&cluster, "bob").await).await.to_string();
    assert_eq!(
        ["private one", "private two", "by another"].map(|text| exported.contains(text)),
        [true, true, false]
    );

    erase(&cluster, "bob").await;
    until_removed(&cluster, "private").await;
    eventually(async || ada.conversations().await.ok().filter(Vec::is_empty)).await;
    assert!(bob.conversations().await.unwrap().is_empty());
    assert_eq!(texts(ada.org_history(None).await.unwrap()), ["by another"]);
    assert_eq!(code(ada.say("bob".into(), "hello".into()).await), Code::NotFound);
}
