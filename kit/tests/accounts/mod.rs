//! Logins by device and password, as clients make them.

mod devices;
mod import;
mod import_rows;
mod links;
mod names;
mod own_data;
mod passwords;
mod refresh;
mod settings;
mod stored;

use std::time::Duration;

use millet::{clients::Presence, testing::*};
use millet_kit::{
    Kit,
    accounts::{AccountService, LoginService},
};
use serde_json::Value;

use crate::{faults::*, game::*};

pub fn device(letter: &str) -> Value {
    json!({ "secret": letter.repeat(32) })
}

/// The user's id, or the message of the refusal.
pub async fn log_in(cluster: &Cluster, method: &str, args: Value) -> Result<Value, String> {
    cluster.player(0).call(&format!("kit.Login.{method}"), args).await.map_err(|failure| failure.message)
}

const GOOD: &str = "seven blue kettles";

async fn by_name(cluster: &Cluster, method: &str, name: &str, password: &str) -> Result<Value, String> {
    log_in(cluster, method, json!({ "name": name, "password": password })).await
}

async fn ask(player: &Player, route: &str, args: Value) -> Result<Value, String> {
    player.call(&format!("kit.{route}"), args).await.map_err(|failure| failure.message)
}

#[track_caller]
fn assert_refused(answer: Result<Value, String>, part: &str) {
    assert!(answer.as_ref().is_err_and(|message| message.contains(part)), "{answer:?} lacks {part:?}");
}

#[tokio::test(start_paused = true)]
async fn a_guest_links_a_password_and_a_second_device() {
    let cluster = start(describe).await;
    let (phone, login) = (cluster.player(0), json!({ "name": "Ada", "password": "open sesame" }));
    assert!(
        log_in(&cluster, "device", json!({ "secret": "short" })).await.unwrap_err().contains("32 to 256")
    );
    let user = phone.call("kit.Login.device", device("a")).await.unwrap();
    assert_ne!(log_in(&cluster, "device", device("z")).await.unwrap(), user);
    assert!(
        phone
            .call("kit.Login/0.link_device", device("z"))
            .await
            .unwrap_err()
            .message
            .contains("another account")
    );
    assert_eq!(
        phone.call("kit.Account.unlink_devices", json!({})).await.unwrap_err().message,
        "link a password first"
    );
    phone.call("kit.Login/0.link_device", device("b")).await.unwrap();
    phone.call("kit.Login/0.link_password", login.clone()).await.unwrap();
    assert_eq!(
        log_in(&cluster, "register", json!({ "name": "ADA", "password": "another one" })).await.unwrap_err(),
        "this name is taken"
    );
    assert_eq!(log_in(&cluster, "device", device("b")).await.unwrap(), user);

    let pc = cluster.player(0);
    assert_eq!(pc.call("kit.Login.password", login).await.unwrap(), user);
    pc.call("kit.Account.unlink_devices", json!({})).await.unwrap();
    assert_ne!(log_in(&cluster, "device", device("a")).await.unwrap(), user);
}

#[tokio::test(start_paused = true)]
async fn ten_wrong_passwords_close_a_name_for_five_minutes() {
    let cluster = start(describe).await;
    let (ada, with) = (cluster.player(0), |password| json!({ "name": "ada", "password": password }));
    let wrong = log_in(&cluster, "password", with("first one")).await.unwrap_err();
    let user = ada.call("kit.Login.register", with("first one")).await.unwrap();
    let change =
        async |old| ada.call("kit.Login/0.change_password", json!({ "old": old, "new": "second one" })).await;
    assert_eq!(change("a guess").await.unwrap_err().message, wrong);
    change("first one").await.unwrap();
    for _ in 0..10 {
        assert_eq!(log_in(&cluster, "password", with("first one")).await.unwrap_err(), wrong);
    }
    assert!(log_in(&cluster, "password", with("second one")).await.unwrap_err().starts_with("too many"));
    cluster.skip(Duration::from_secs(301)).await;
    assert_eq!(log_in(&cluster, "password", with("second one")).await, Ok(user));
}

#[tokio::test(start_paused = true)]
async fn a_user_from_elsewhere_has_a_profile_and_cannot_link_a_device() {
    let cluster = start(describe).await;
    let ada = enter(&cluster, "ada").await;
    assert!(ada.call("kit.Account.profile", json!({})).await.unwrap()["first_login_ms"].is_u64());
    assert!(
        ada.call("kit.Login/0.link_device", device("a"))
            .await
            .unwrap_err()
            .message
            .contains("does not log in")
    );
    ada.call("kit.Account.rename", json!({ "name": "Ada L" })).await.unwrap();
    assert_eq!(
        enter(&cluster, "bob").await.call("kit.Account/ada.display_name", json!({})).await,
        Ok(json!("Ada L"))
    );
}

fn ada_with(password: &str) -> Value {
    json!({ "name": "ada", "password": password })
}

async fn register(cluster: &Cluster) -> (Player, String) {
    let player = cluster.player(0);
    let user = player.call("kit.Login.register", ada_with("first one")).await.unwrap();
    pass(Duration::from_secs(1)).await;
    (player, user.as_str().unwrap().to_owned())
}

#[tokio::test(start_paused = true)]
async fn a_change_of_password_that_is_under_way_does_not_undo_a_reset() {
    let cluster = start(describe).await;
    let ((thief, user), login) = (register(&cluster).await, cluster.get::<LoginService>(0));
    // The second write ends the check of the old password.
    let trap = cluster.inject(Writes::any().skip(1), StoreFault::HoldAnswer);
    let change =
        thief.call("kit.Login/0.change_password", json!({ "old": "first one", "new": "the thief's" }));
    let reset = async {
        assert_eq!(trap.hit().await.grains[0].ty.as_str(), "kit.Credential");
        let release = async {
            pass(Duration::from_millis(200)).await;
            trap.release().await
        };
        tokio::join!(login.reset_password(user.clone(), "the owner's".into()), release).0.unwrap();
    };
    assert!(tokio::join!(change, reset).0.is_err());
    pass(Duration::from_secs(1)).await;
    assert_eq!(log_in(&cluster, "password", ada_with("the owner's")).await.unwrap(), user);
}

#[tokio::test(start_paused = true)]
async fn a_reset_ends_sessions_and_devices_and_pauses_links() {
    let cluster = start(describe).await;
    let (thief, user) = register(&cluster).await;
    thief.call("kit.Login/0.link_device", device("t")).await.unwrap();
    cluster.get::<LoginService>(0).reset_password(user.clone(), "the owner's".into()).await.unwrap();
    let handle = cluster.node(0).user(&user);
    eventually(async || handle.status().await.ok().filter(|status| status.presence == Presence::Out)).await;
    assert_ne!(log_in(&cluster, "device", device("t")).await.unwrap(), user);

    let owner = cluster.player(0);
    owner.call("kit.Login.password", ada_with("the owner's")).await.unwrap();
    let link = async || owner.call("kit.Login/0.link_device", device("o")).await;
    assert!(link().await.unwrap_err().message.contains("just reset"));
    cluster.skip(Duration::from_secs(20)).await;
    link().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_hasher_closes_no_name() {
    let (cluster, outage) = start_without("verify").await;
    let (_, user) = register(&cluster).await;
    for _ in 0..10 {
        log_in(&cluster, "password", ada_with("first one")).await.unwrap_err();
    }
    outage.end();
    assert_eq!(log_in(&cluster, "password", ada_with("first one")).await.unwrap(), user);
}

#[tokio::test(start_paused = true)]
async fn a_client_has_three_renames_in_ten_minutes() {
    let cluster = start(describe).await;
    let ada = enter(&cluster, "ada").await;
    let rename = async |name| ada.call("kit.Account.rename", json!({ "name": name })).await;
    for name in ["One", "One", "Two", "Three", "Three"] {
        rename(name).await.unwrap();
    }
    assert!(rename("Four").await.unwrap_err().message.starts_with("too many"));
    cluster.get::<AccountService>(key("ada")).rename("Moderated".into()).await.unwrap();
    cluster.skip(Duration::from_secs(600)).await;
    rename("Four").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_name_is_taken_in_every_small_form_of_its_capitals() {
    let cluster = start(describe).await;
    let register =
        async |name| log_in(&cluster, "register", json!({ "name": name, "password": "first one" })).await;
    for (capital, small) in [("ΟΔΟΣ", "οδος"), ("IŞIK", "ışık")] {
        register(capital).await.unwrap();
        assert_eq!(register(small).await.unwrap_err(), "this name is taken");
    }
}

#[tokio::test(start_paused = true)]
async fn an_address_makes_only_so_many_accounts_in_ten_minutes() {
    let cluster =
        start(|node| Kit::new().accounts().password_rounds(2).signups_per_address(2).install(node)).await;
    let named = |name| json!({ "name": name, "password": "open sesame" });
    let user = log_in(&cluster, "device", device("a")).await.unwrap();
    log_in(&cluster, "register", named("ada")).await.unwrap();
    for (method, args) in [("device", device("b")), ("register", named("bob"))] {
        assert!(log_in(&cluster, method, args).await.unwrap_err().contains("too many new accounts"));
    }
    assert_eq!(log_in(&cluster, "device", device("a")).await.unwrap(), user);
    log_in(&cluster, "password", named("ada")).await.unwrap();
    pass(Duration::from_secs(540)).await;
    log_in(&cluster, "device", device("b")).await.unwrap_err();
    pass(Duration::from_secs(60)).await;
    log_in(&cluster, "device", device("b")).await.unwrap();
}

/// The paused clock stands still while a hash is computed, so a slow machine misses no deadline.
#[tokio::test(start_paused = true)]
async fn a_password_works_with_the_default_rounds() {
    let cluster = start(|node| Kit::new().accounts().install(node)).await;
    let login = json!({ "name": "ada", "password": "open sesame" });
    let user = log_in(&cluster, "register", login.clone()).await.unwrap();
    assert_eq!(log_in(&cluster, "password", login).await.unwrap(), user);

    assert_eq!(stored::binding(&cluster, "name", "ada").await.unwrap()["password"]["rounds"], 600_000);
}
