//! Logins by device and password, as clients make them.

use std::time::Duration;

use millet::testing::*;
use serde_json::Value;

use crate::game::*;

pub fn device(letter: &str) -> Value {
    json!({ "secret": letter.repeat(32) })
}

/// The user's id, or the message of the refusal.
pub async fn log_in(cluster: &Cluster, method: &str, args: Value) -> Result<Value, String> {
    cluster.player(0).call(&format!("kit.Login.{method}"), args).await.map_err(|failure| failure.message)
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
