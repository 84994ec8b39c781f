//! Guests, and the devices of an account.

use super::{
    stored::{binding, sha256},
    *,
};

async fn by_device(cluster: &Cluster, letter: &str, create: bool) -> Result<Value, String> {
    log_in(cluster, "by_device", json!({ "secret": letter.repeat(32), "create": create })).await
}

fn listed(letter: &str) -> Value {
    json!({ "id": sha256(&letter.repeat(32))[..16] })
}

#[tokio::test(start_paused = true)]
async fn a_guest_makes_no_second_account_by_accident() {
    let cluster = start(describe).await;
    let guest = cluster.player(0);
    let user = ask(&guest, "Login.device", device("a")).await.unwrap();
    assert_refused(ask(&guest, "Login.register", ada_with(GOOD)).await, "link_password");
    assert_refused(ask(&guest, "Login.device", device("b")).await, "link_device");
    assert_eq!(ask(&guest, "Login.device", device("a")).await.unwrap(), user);
    ask(&guest, "Login/0.link_device", device("b")).await.unwrap();
    ask(&guest, "Login/0.link_password", ada_with(GOOD)).await.unwrap();
    assert_eq!(log_in(&cluster, "password", ada_with(GOOD)).await, Ok(user));
}

#[tokio::test(start_paused = true)]
async fn a_device_that_a_reset_has_unlinked_is_told_and_links_again() {
    let cluster = start(describe).await;
    assert_eq!(by_device(&cluster, "z", true).await.unwrap()["created"], true);
    let (owner, user) = register(&cluster).await;
    ask(&owner, "Login/0.link_device", device("a")).await.unwrap();
    cluster.get::<LoginService>(0).reset_password(user.clone(), GOOD.into()).await.unwrap();
    pass(Duration::from_secs(20)).await;
    assert_refused(by_device(&cluster, "a", false).await, "no account");
    let phone = cluster.player(0);
    ask(&phone, "Login.password", ada_with(GOOD)).await.unwrap();
    ask(&phone, "Login/0.link_device", device("a")).await.unwrap();
    assert_eq!(by_device(&cluster, "a", true).await, Ok(json!({ "user": user, "created": false })));
}

#[tokio::test(start_paused = true)]
async fn a_new_device_needs_the_password_and_can_end_with_it() {
    let cluster = start(describe).await;
    let (ada, _) = register(&cluster).await;
    ask(&ada, "Login/0.link_device", device("a")).await.unwrap();
    cluster.skip(Duration::from_secs(300)).await;
    ask(&ada, "Login/0.link_device", device("a")).await.unwrap();
    assert_refused(ask(&ada, "Login/0.link_device", device("b")).await, "needs the password");
    let add = |password| json!({ "secret": "b".repeat(32), "password": password });
    assert_refused(ask(&ada, "Login/0.add_device", add(GOOD)).await, "is wrong");
    ask(&ada, "Login/0.add_device", add("first one")).await.unwrap();
    ask(&ada, "Account.unlink_device", listed("a")).await.unwrap();
    assert_eq!(ask(&ada, "Account.devices", json!({})).await, Ok(json!([listed("b")])));
    ask(&ada, "Login/0.change_password_and_unlink", json!({ "old": "first one", "new": GOOD }))
        .await
        .unwrap();
    assert_refused(ask(&ada, "Login/0.link_device", device("b")).await, "needs the password");
    for letter in ["a", "b"] {
        assert_refused(by_device(&cluster, letter, false).await, "no account");
    }
    log_in(&cluster, "password", ada_with(GOOD)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_guest_keeps_the_last_device() {
    let cluster = start(describe).await;
    let guest = cluster.player(0);
    ask(&guest, "Login.device", device("a")).await.unwrap();
    assert_refused(ask(&guest, "Account.unlink_device", listed("a")).await, "link a password first");
    assert_refused(ask(&guest, "Account.unlink_device", listed("b")).await, "no such device");
}

#[tokio::test(start_paused = true)]
async fn unlinked_devices_leave_the_store_and_new_ones_are_limited() {
    let cluster = start(describe).await;
    let (ada, user) = register(&cluster).await;
    let cooldowns =
        json!({ "rename_count": 0, "rename_window_end_ms": 0, "link_pause_end_ms": 0, "link_count": 999 });
    stored::write(&cluster, grain_id::<AccountService>(key(&user)), "cooldowns", cooldowns).await;
    ask(&ada, "Login/0.link_device", device("a")).await.unwrap();
    assert!(binding(&cluster, "device", &"a".repeat(32)).await.is_some());
    ask(&ada, "Account.unlink_devices", json!({})).await.unwrap();
    assert_eq!(binding(&cluster, "device", &"a".repeat(32)).await, None);
    assert_refused(ask(&ada, "Login/0.link_device", device("b")).await, "linked too many devices");
}

#[tokio::test(start_paused = true)]
async fn a_key_without_data_keeps_no_activation() {
    let cluster = start(describe).await;
    let ada = enter(&cluster, "ada").await;
    ask(&ada, "Account/nobody.display_name", json!({})).await.unwrap();
    assert_refused(by_name(&cluster, "password", "nobody", GOOD).await, "is wrong");
    pass(Duration::from_secs(4)).await;
    let counts = cluster.node(1).runtime().activations_by_type();
    let count = |name| counts.iter().find(|(ty, _)| ty.as_str() == name).map_or(0, |(_, count)| *count);
    assert_eq!(["kit.Account", "kit.Credential"].map(count), [1, 0]);
}
