//! Steam's tickets, against a stand-in for `AuthenticateUserTicket`.

use std::time::Duration;

use millet::testing::*;
use millet_kit::{
    Kit,
    accounts::{ImportedUser, LoginService, providers::Provider},
    desk::{DESK, DeskService},
    gm::{By, GM, GmService},
};

use super::{assert_no_account, assert_outage, assert_refused, log_in, start_with};
use crate::{
    accounts::device,
    friends::erase,
    guest::stored_text,
    stand_in::{Seen, StandIn},
};

const KEY: &str = "5EC2E7C0FFEE";

/// The ticket's first byte chooses the answer. Error pages repeat the query, as a proxy's may.
fn answer(request: &Seen) -> (u16, String) {
    let ok = |response: serde_json::Value| (200, json!({ "response": response }).to_string());
    let player = |id: &str| json!({ "params": { "result": "OK", "steamid": id, "ownersteamid": "76561197960265729" } });
    let error = |code: u32| json!({ "error": { "errorcode": code, "errordesc": request.query } });
    match &request.param("ticket").unwrap()[..2] {
        "AA" => ok(player("76561197960265729")),
        "BB" => ok(player("76561197960265730")),
        "DE" if request.param("appid").unwrap() == "481" => ok(player("76561197960265729")),
        "CC" | "DE" => ok(error(102)),
        "E1" => (403, request.query.clone()),
        "E2" => (429, request.query.clone()),
        "E3" => (200, request.query.clone()),
        "E4" => (0, String::new()),
        "E5" => ok(error(2)),
        _ => ok(error(101)),
    }
}

async fn start() -> (Cluster, StandIn) {
    let steam = StandIn::start(answer);
    let provider = Provider::steam(480, KEY, "game & login").app_id(481).url(&steam.url());
    (start_with(Kit::new().provider("steam", provider).desk()).await, steam)
}

#[tokio::test(start_paused = true)]
async fn a_ticket_logs_its_player_in_once() {
    let (cluster, steam) = start().await;
    let owner = log_in(&cluster, "steam", "aa01").await.unwrap();
    let sent = ["key", "appid", "identity", "ticket"].map(|name| steam.seen()[0].param(name).unwrap());
    assert_eq!(sent, [KEY, "480", "game & login", "AA01"]);
    assert_eq!(log_in(&cluster, "steam", "aa02").await.unwrap(), owner);
    assert_ne!(log_in(&cluster, "steam", "bb01").await.unwrap(), owner, "a borrower is not the owner");
    for ticket in ["aa01", "Aa01", "aa010000"] {
        assert_refused(log_in(&cluster, "steam", ticket).await, "used already");
    }
}

#[tokio::test(start_paused = true)]
async fn a_demo_with_its_own_app_id_has_the_same_accounts() {
    let (cluster, _steam) = start().await;
    let user = log_in(&cluster, "steam", "de01").await.unwrap();
    assert_eq!(log_in(&cluster, "steam", "aa01").await.unwrap(), user);
}

#[tokio::test(start_paused = true)]
async fn an_id_in_any_notation_is_imported_logs_in_and_is_found_at_the_desk() {
    let (cluster, _steam) = start().await;
    let (login, desk) = (cluster.get::<LoginService>(0), cluster.get::<DeskService>(DESK));
    for (n, id) in ["STEAM_0:0:1", "76561197960265730 ", "[U:1:2]", "steam_1:0:1"].into_iter().enumerate() {
        let mut user = ImportedUser::new("veteran");
        user.links.insert("steam".into(), id.into());
        assert_eq!(login.import(user).await.unwrap(), n == 0, "{id}");
        let found = desk.search(id.into(), None).await.unwrap().found;
        assert_eq!(Vec::from_iter(found.iter().map(|it| [&it.user, &it.by])), [["veteran", "link"]]);
    }
    assert_eq!(log_in(&cluster, "steam", "bb01").await.unwrap(), "veteran");
    assert!(desk.search("76561197960265729".into(), None).await.unwrap().found.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_ban_outlasts_an_erasure_until_it_is_lifted_or_ends() {
    let (cluster, _steam) = start().await;
    let (gm, by, mut users) = (cluster.get::<GmService>(GM), || By::new("eve", "ticket 7"), Vec::new());
    for player in ["aa", "bb"] {
        let user =
            log_in(&cluster, "steam", &format!("{player}01")).await.unwrap().as_str().unwrap().to_owned();
        gm.ban(by(), user.clone(), 600, "cheating".into()).await.unwrap();
        erase(&cluster, &user).await;
        assert_refused(log_in(&cluster, "steam", &format!("{player}02")).await, "banned account: cheating");
        users.push(user);
    }
    let guest = cluster.player(0);
    guest.call("kit.Login.device", device("a")).await.unwrap();
    let link = async || {
        guest.call("kit.Login/0.link_provider", json!({ "provider": "steam", "proof": "aa03" })).await
    };
    assert_refused(link().await, "banned account");
    cluster.node(0).user(&users[0]).unban().await.unwrap();
    link().await.unwrap();

    let names_user = async || stored_text(&cluster, "kit.Credential").await.contains(&users[1]);
    cluster.node(0).user(&users[1]).ban(Duration::from_secs(1_200), "more cheating").await.unwrap();
    cluster.skip(Duration::from_secs(700)).await;
    pass(Duration::from_secs(30)).await;
    assert!(names_user().await);
    cluster.skip(Duration::from_secs(600)).await;
    eventually(async || (!names_user().await).then_some(())).await;
    assert_ne!(log_in(&cluster, "steam", "bb03").await.unwrap(), users[1]);
}

#[tokio::test(start_paused = true)]
async fn bad_tickets_are_refused_and_malformed_ones_are_not_sent() {
    let (cluster, steam) = start().await;
    for (ticket, why) in [("aa&appid=1", "in hex"), ("aa0", "in hex"), ("", "digits")] {
        assert_refused(log_in(&cluster, "steam", ticket).await, why);
    }
    assert!(steam.seen().is_empty());
    assert_refused(log_in(&cluster, "steam", &"d".repeat(5_120)).await, "error 101");
    assert_refused(log_in(&cluster, "steam", "cc").await, "another app");
    assert_no_account(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_is_no_refusal_and_no_error_or_log_has_the_key_or_the_ticket() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    tracing_subscriber::fmt()
        .with_env_filter("debug,millet=trace")
        .with_writer(file.reopen().unwrap())
        .init();
    let (cluster, _steam) = start().await;
    let mut shown = format!("{:?}", log_in(&cluster, "steam", "DDFACADE").await);
    for case in 1..=5 {
        let answer = log_in(&cluster, "steam", &format!("E{case}FACADE")).await;
        shown += &format!("{answer:?}");
        assert_outage(answer);
        pass(Duration::from_secs(10)).await;
    }
    shown += &std::fs::read_to_string(file.path()).unwrap();
    assert_eq!(shown.matches("a Steam ticket cannot be checked").count(), 5);
    assert!(shown.contains("refuses the publisher's key"));
    assert!(!shown.contains(KEY) && !shown.contains("FACADE"));
}
