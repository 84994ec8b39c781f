//! A player reports a player or a message, and support keeps the evidence and removes the message.

use millet::{NodeBuilder, testing::*};
use millet_kit::{
    Code, Kit,
    chat::{ChatService, PlayerReport},
    desk::{DESK, DeskService, Order},
};

use crate::{
    chat::{chat, found_owls, texts},
    friends::{erase, social},
    game::*,
    guest::stored_text,
};

fn with_desk(node: NodeBuilder) -> NodeBuilder {
    Kit::new().chat().orgs(5).desk().install(node).grain::<Hero>()
}

async fn open_reports(cluster: &Cluster) -> Vec<PlayerReport> {
    cluster.get::<DeskService>(DESK).reports(None).await.unwrap().unwrap()
}

async fn order(cluster: &Cluster, user: &str, order: Order) {
    let desk = cluster.get::<DeskService>(DESK);
    desk.submit(format!("{order:?}"), user.into(), "insults".into(), order).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn evidence_outlasts_its_authors_erasure_until_support_closes_the_report() {
    let cluster = start(with_desk).await;
    let (ada, eve) = (chat(&cluster, "ada").await, chat(&cluster, "eve").await);
    eve.say("ada".into(), "hello".into()).await.unwrap();
    let id = eve.say("ada".into(), "an\r\ninsult".into()).await.unwrap();
    eve.say("ada".into(), "bye".into()).await.unwrap();
    for id in [Some(id), Some(id), None] {
        ada.report("eve".into(), id, "rude".into()).await.unwrap();
    }
    erase(&cluster, "eve").await;
    assert_eq!(ada.history("eve".into(), None).await, Ok(vec![]));
    let reports = open_reports(&cluster).await;
    let evidence = Vec::from_iter(reports.iter().map(|report| texts(report.messages.clone())));
    assert_eq!(evidence, [vec!["an\ninsult", "hello"], vec!["bye", "an\ninsult", "hello"]]);

    erase(&cluster, "ada").await;
    assert_eq!(open_reports(&cluster).await.len(), 2);
    assert!(!stored_text(&cluster, "kit.Reports").await.contains("ada"));
    for report in reports {
        order(&cluster, "eve", Order::CloseReport(report.id)).await;
    }
    assert!(!stored_text(&cluster, "kit.Reports").await.contains("insult"));
}

#[tokio::test(start_paused = true)]
async fn support_removes_a_reported_message_for_all_readers() {
    let cluster = start(with_desk).await;
    let (ada, eve) = (chat(&cluster, "ada").await, chat(&cluster, "eve").await);
    let bob = chat(&cluster, "bob").await;
    found_owls(&cluster, &["eve"]).await;
    eve.say("ada".into(), "fine".into()).await.unwrap();
    let direct = eve.say("ada".into(), "rude".into()).await.unwrap();
    let in_org = eve.say_in_org("ruder".into()).await.unwrap();
    for id in [direct, in_org] {
        assert_eq!(code(bob.report("eve".into(), Some(id), String::new()).await), Code::NotFound);
        ada.report("eve".into(), Some(id), String::new()).await.unwrap();
    }
    let desk = cluster.get::<DeskService>(DESK);
    assert_eq!(
        code(desk.submit("1".into(), "bob".into(), "7".into(), Order::RemoveMessage(1)).await),
        Code::NotFound
    );
    for report in open_reports(&cluster).await {
        order(&cluster, "eve", Order::RemoveMessage(report.id)).await;
    }
    eventually(async || ada.org_history(None).await.ok().filter(Vec::is_empty)).await;
    eventually(async || (ada.unread().await == Ok(1)).then_some(())).await;
    assert_eq!(texts(ada.history("eve".into(), None).await.unwrap()), ["fine"]);
    let report = open_reports(&cluster).await.remove(1);
    assert_eq!((report.is_removed, texts(report.messages)), (true, vec!["ruder".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn reports_are_bounded_and_need_a_reader() {
    let cluster = start(with_desk).await;
    let ada = cluster.get::<ChatService>("ada");
    for n in 0..20 {
        ada.report(format!("user{n}"), None, String::new()).await.unwrap();
    }
    assert_eq!(code(ada.report("eve".into(), None, String::new()).await), Code::Limit);
    order(&cluster, "user0", Order::CloseReport(1)).await;
    ada.report("eve".into(), None, String::new()).await.unwrap();

    let cluster = start(social).await;
    let refusal = cluster.get::<ChatService>("ada").report("eve".into(), None, String::new()).await;
    assert!(refusal.unwrap_err().to_string().contains("Kit::desk"));
}
