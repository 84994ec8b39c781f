//! A GM's acts, and their records.

use std::time::Duration;

use millet::{
    JsonCaller,
    core::{KeyKind, MethodInfo, Service, store::StoreError},
    testing::*,
};
use millet_kit::{
    Code, Kit,
    accounts::Profile,
    gm::{Act, By, GM, GmRef, GmService},
    mail::{Letter, MailboxService},
    org::MemberService,
    rank::{Board, RankService},
};

use crate::{
    accounts::{device, log_in},
    faults::*,
    game::*,
    guest::stored_text,
};

fn by() -> By {
    By::new("eve", "ticket 7")
}

async fn until_done(gm: &GmRef) {
    eventually(async || {
        gm.audit(None, None).await.ok().filter(|log| log.iter().all(|record| record.is_done))
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn every_act_has_its_record_and_a_refused_one_has_no_effect() {
    let cluster = start(describe).await;
    let (gm, ada) = (cluster.get::<GmService>(GM), || "ada".to_owned());
    assert!(cluster.get::<GmService>(1).grant(by(), ada(), gold(1)).await.is_err());
    assert_eq!(code(gm.grant(By::new("eve", ""), ada(), gold(1)).await), Code::Invalid);
    gm.grant(by(), ada(), gold(9)).await.unwrap();
    assert_eq!(code(gm.revoke(by(), ada(), gold(10)).await), Code::Insufficient);
    gm.revoke(by(), ada(), gold(2)).await.unwrap();
    gm.mail_all(by(), Letter::new("Oops", "")).await.unwrap();
    gm.mail_all(by(), Letter::new("News", "")).await.unwrap();
    gm.recall(by(), 1).await.unwrap();
    assert_eq!(cluster.get::<MailboxService>(key("ada")).list(None).await.unwrap().len(), 1);
    gm.ban(by(), ada(), 600, "cheating".into()).await.unwrap();
    until_done(&gm).await;
    assert_eq!(cluster.player(0).call("game.Hero/ada.enter", json!({})).await.unwrap_err().error, "banned");
    let report = gm.inspect(by(), ada()).await.unwrap();
    assert_eq!((report.goods, report.status.ban.unwrap().reason.as_str()), (gold(7), "cheating"));
    gm.unban(by(), ada()).await.unwrap();
    until_done(&gm).await;
    enter(&cluster, "ada").await;

    let ids = async |user, before| {
        Vec::from_iter(gm.audit(user, before).await.unwrap().iter().map(|record| record.id))
    };
    assert_eq!(ids(Some(ada()), None).await, [8, 7, 6, 2, 1]);
    assert_eq!(ids(None, Some(5)).await, [4, 3, 2, 1]);
    let first = gm.audit(Some(ada()), Some(2)).await.unwrap().remove(0);
    assert_eq!((first.by, first.token, first.act), (by(), None, Act::Grant { goods: gold(9) }));
}

#[tokio::test(start_paused = true)]
async fn an_erasure_reaches_every_service_although_its_node_crashes() {
    let mut cluster = start(describe).await;
    let (gm, ada) = (cluster.get::<GmService>(GM), cluster.player(0));
    let login = json!({ "name": "Ada", "password": "open sesame" });
    ada.call("kit.Login.register", login.clone()).await.unwrap();
    ada.call("kit.Login/0.link_device", device("a")).await.unwrap();
    ada.call("kit.Member.found", json!({ "name": "Owls" })).await.unwrap();
    ada.call("kit.Seeker.find", json!({ "queue": "doubles", "party": [] })).await.unwrap();
    let user = eventually(async || gm.find(by(), "ad".into(), None).await.unwrap().pop()).await.id;
    gm.grant(by(), user.clone(), gold(5)).await.unwrap();
    gm.mail(by(), user.clone(), Letter::new("Hello", "")).await.unwrap();
    cluster.get::<HeroService>(key(&user)).play("m".into()).await.unwrap();
    let board = cluster.get::<RankService>(key("rating:eu"));
    board.submit(user.clone(), 1).await.unwrap();
    board.reset(1).await.unwrap();
    let report = gm.inspect(by(), user.clone()).await.unwrap();
    assert_eq!((report.mail.len(), &report.game["game.Hero.matches"]), (1, &json!(["m"])));

    let trap = cluster.inject(Writes::of_type::<MemberService>(), StoreFault::Crash(CrashAt::After));
    _ = gm.erase(by(), user.clone()).await;
    trap.hit().await;
    pass(Duration::from_secs(1)).await;
    assert!(!cluster.is_running(1));
    cluster.add().await.unwrap();
    until_done(&gm).await;

    let report = gm.inspect(by(), user.clone()).await.unwrap();
    assert!(
        report.goods.is_empty() && report.mail.is_empty() && report.status.sessions.is_empty(),
        "{report:?}"
    );
    assert_eq!((report.profile, report.membership), (Some(Profile::default()), None));
    assert_eq!(report.game["game.Hero.matches"], json!([]));
    eventually(async || board.page(1, 0, 1).await.ok().filter(Vec::is_empty)).await;
    eventually(async || gm.find(by(), "ad".into(), None).await.ok().filter(Vec::is_empty)).await;
    cluster.get::<MemberService>(key("bob")).found("Owls".into()).await.unwrap();
    assert_ne!(log_in(&cluster, "device", device("a")).await.unwrap(), user);
    assert_ne!(log_in(&cluster, "register", login).await.unwrap(), user);
}

#[tokio::test(start_paused = true)]
async fn no_crash_parts_a_grant_from_its_record() {
    let scenario = async |trial: &Trial| {
        let gm = trial.get::<GmService>(GM);
        _ = trial.with_crash(gm.grant(by(), "ada".into(), gold(1))).await;
        let log = eventually(async || gm.audit(None, None).await.ok()).await;
        assert_eq!(gold_of(trial, "ada").await, log.len() as u64);
    };
    Crashes::new(2, |node| Kit::new().gm().install(node)).run(scenario).await;
}

#[tokio::test(start_paused = true)]
async fn a_back_office_mails_and_inspects_with_json() {
    let cluster = start(describe).await;
    let caller = cluster.node(0).runtime().resource::<JsonCaller>().unwrap();
    let call = async |method, args: serde_json::Value| -> serde_json::Value {
        let answer = caller.call("kit.Gm", "0", method, &args.to_string(), Duration::from_secs(5)).await;
        answer.unwrap().parse().unwrap()
    };
    let letter = json!({ "subject": "Sorry", "goods": { "gold": 5 } });
    let record = call("mail", json!({ "by": by(), "user": "ada", "letter": letter })).await;
    assert_eq!(record["act"]["letter"]["expires_after_s"], 30 * 24 * 60 * 60);
    assert_eq!(call("audit", json!({ "user": null, "before": null })).await, json!([record]));
    let report = call("inspect", json!({ "by": by(), "user": "ada" })).await;
    assert_eq!(report["mail"][0]["letter"], record["act"]["letter"]);
}

#[tokio::test(start_paused = true)]
async fn a_retried_unban_does_not_lift_a_newer_ban() {
    let (cluster, outage) = start_without("carry_out").await;
    let (gm, grain) = (cluster.get::<GmService>(GM), grain_id::<GmService>(GM));
    gm.unban(by(), "ada".into()).await.unwrap();
    let unban = parked(&cluster, &grain).await;
    outage.end();
    gm.ban(by(), "ada".into(), 600, "cheating".into()).await.unwrap();
    retry(&cluster, &grain, unban).await;
    until_done(&gm).await;
    assert!(cluster.node(0).user("ada").status().await.unwrap().ban.is_some());
}

#[tokio::test(start_paused = true)]
async fn an_erased_user_gets_only_newer_letters_to_all() {
    let cluster = start(describe).await;
    let (gm, mailbox) = (cluster.get::<GmService>(GM), cluster.get::<MailboxService>(key("ada")));
    gm.mail_all(by(), Letter::new("Gift", "").with(gold(5))).await.unwrap();
    mailbox.claim(mailbox.list(None).await.unwrap()[0].id).await.unwrap();
    gm.erase(by(), "ada".into()).await.unwrap();
    until_done(&gm).await;
    gm.mail_all(by(), Letter::new("News", "")).await.unwrap();
    let letters = mailbox.list(None).await.unwrap();
    assert_eq!(Vec::from_iter(letters.iter().map(|mail| &mail.letter.subject)), ["News"]);
}

#[tokio::test(start_paused = true)]
async fn a_ban_that_meets_a_full_inbox_leaves_no_record() {
    let cluster = start(|node| Kit::new().gm().install(node)).await;
    let (gm, full) = (cluster.get::<GmService>(GM), StoreError::full_inbox(&grain_id::<GmService>(GM)));
    let trap = cluster.inject(Writes::of::<GmService>(GM).times(usize::MAX), StoreFault::Refuse(full));
    for _ in 0..2 {
        let error = gm.ban(by(), "ada".into(), 600, String::new()).await.unwrap_err();
        assert!(error.to_string().contains("no room: the inbox of kit.Gm/0 has 10000 messages"), "{error}");
    }
    drop(trap);
    assert_eq!(eventually(async || gm.audit(None, None).await.ok()).await, []);
}

/// Names the stored records of sessions.
struct Users;

impl Service for Users {
    const NAME: &'static str = "millet.User";
    const KEYS: KeyKind = KeyKind::Text;
    const METHODS: &'static [MethodInfo] = &[];
}

#[tokio::test(start_paused = true)]
async fn an_erasure_leaves_no_devices_but_keeps_a_ban_and_the_number_of_the_session() {
    let cluster = start(describe).await;
    let (gm, user, phone) = (cluster.get::<GmService>(GM), cluster.node(0).user("ada"), cluster.player(0));
    let stored = async || {
        let mut pages = cluster.node(1).stored::<Users>().states::<serde_json::Value>("session");
        pages.next_page().await.unwrap().unwrap()[0].1.to_string()
    };
    let erase = async || {
        gm.erase(by(), "ada".into()).await.unwrap();
        until_done(&gm).await;
        stored().await
    };
    phone.call("game.Hero/ada.enter_on", json!({ "device": "adas-phone" })).await.unwrap();
    let session = user.status().await.unwrap().session;
    assert!(!user.forget().await.unwrap());
    user.ban(Duration::from_secs(100), "cheating").await.unwrap();
    assert!(stored().await.contains("adas-phone"));

    assert!(!erase().await.contains("adas-phone"));
    assert_eq!(user.status().await.unwrap().ban.unwrap().reason, "cheating");
    pass(Duration::from_secs(100)).await;
    assert!(!erase().await.contains("cheating"));
    let _back = enter(&cluster, "ada").await;
    assert!(user.status().await.unwrap().session > session);
}

async fn boards_of(gm: &GmRef, user: &str) -> serde_json::Value {
    json!(gm.inspect(by(), user.into()).await.unwrap())["boards"].take()
}

#[tokio::test(start_paused = true)]
async fn an_erasure_writes_only_to_the_users_own_boards() {
    let cluster = start(describe).await;
    let (gm, league) = (cluster.get::<GmService>(GM), |n: u32| key(&format!("rating:{n}")));
    let board = |n| cluster.get::<RankService>(league(n));
    for n in 0..10 {
        board(n).submit("bob".into(), 1).await.unwrap();
    }
    board(0).submit("ada".into(), 1).await.unwrap();
    board(1).import(vec![("ada".into(), 1)]).await.unwrap();
    let others = Writes::of_grains((2..10).map(|n| grain_id::<RankService>(league(n))));
    let writes = cluster.inject(others.times(usize::MAX), StoreFault::Delay(Duration::ZERO));
    gm.erase(by(), "ada".into()).await.unwrap();
    until_done(&gm).await;
    pass(Duration::from_secs(2)).await;
    assert_eq!(writes.hits().len(), 0);
    for ty in ["kit.Rank", "kit.ScoreIndex"] {
        let stored = stored_text(&cluster, ty).await;
        assert_eq!((stored.contains("ada"), stored.contains("bob")), (false, true), "{ty}");
    }
}

#[tokio::test(start_paused = true)]
async fn scores_from_before_the_index_are_erased_and_indexed() {
    erase_and_index(Board::last()).await;
    erase_and_index(Board::last().paged()).await;
}

async fn erase_and_index(rules: Board) {
    let kit = Kit::new().board("b", rules.archive(0));
    let mut cluster = start_alone(kit.clone()).await;
    // The board needs two steps for them.
    let scores = (1_000..3_010).map(|n| (n.to_string(), -n)).collect();
    assert_eq!(cluster.get::<RankService>(key("b")).import(scores).await, Ok(2_010));
    deploy(&mut cluster, kit.gm()).await;
    let (gm, board) = (cluster.get::<GmService>(GM), cluster.get::<RankService>(key("b")));
    gm.erase(by(), "1000".into()).await.unwrap();
    eventually(async || (boards_of(&gm, "3009").await == json!(["b"])).then_some(())).await;
    assert_eq!(board.place("1000".into()).await, Ok(None));
    assert_eq!([boards_of(&gm, "1000").await, boards_of(&gm, "1001").await], [json!([]), json!(["b"])]);
    board.reset(1).await.unwrap();
    eventually(async || (boards_of(&gm, "3009").await == json!([])).then_some(())).await;
}
