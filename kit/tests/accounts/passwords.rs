//! The rules for new passwords, and the limits on guesses and hashes.

use millet_kit::Code;

use super::*;

#[tokio::test(start_paused = true)]
async fn no_route_sets_a_weak_password() {
    let cluster = start(describe).await;
    let (owner, guest) = (cluster.player(0), cluster.player(0));
    let user = ask(&owner, "Login.register", json!({ "name": "Same Name", "password": GOOD })).await.unwrap();
    ask(&guest, "Login.device", device("a")).await.unwrap();
    for (passwords, why) in [
        ("password ＰａｓｓＷｏｒｄ 12345678 xkxkxkxkx 4567wxyz", "easy to guess"),
        ("samename SameName1990!", "close to the name"),
        ("密码好 😀😀 gru\u{308}ne-7", "8 to 256"),
    ] {
        for password in passwords.split(' ') {
            let login = json!({ "name": "samename", "password": password });
            assert_refused(log_in(&cluster, "register", login.clone()).await, why);
            assert_refused(ask(&guest, "Login/0.link_password", login).await, why);
            for route in ["Login/0.change_password", "Login/0.change_password_and_unlink"] {
                assert_refused(ask(&owner, route, json!({ "old": GOOD, "new": password })).await, why);
            }
            let (login, user) = (cluster.get::<LoginService>(0), user.as_str().unwrap().to_owned());
            assert_eq!(code(login.reset_password(user, password.into()).await), Code::Invalid);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_password_fits_however_it_is_composed() {
    let cluster = start(describe).await;
    let (composed, decomposed) = ("gr\u{fc}ne Kessel", "gru\u{308}ne Kessel");
    let long = "七个蓝色的水壶在响".repeat(28);
    for (name, set, typed) in
        [("ada", composed, decomposed), ("bob", decomposed, composed), ("cy", &long, &long)]
    {
        let user = by_name(&cluster, "register", name, set).await.unwrap();
        assert_eq!(by_name(&cluster, "password", name, typed).await, Ok(user));
    }
}

#[tokio::test(start_paused = true)]
async fn an_address_has_a_hundred_wrong_passwords_in_ten_minutes() {
    let cluster = start(describe).await;
    register(&cluster).await;
    log_in(&cluster, "password", ada_with("first one")).await.unwrap();
    let guesser = cluster.player(0);
    for n in 0..99 {
        let guess = json!({ "name": format!("n{n}"), "password": GOOD });
        assert_refused(ask(&guesser, "Login.password", guess).await, "is wrong");
    }
    assert_refused(log_in(&cluster, "password", ada_with(GOOD)).await, "is wrong");
    assert_refused(log_in(&cluster, "password", ada_with(GOOD)).await, "from your address");
    cluster.skip(Duration::from_secs(600)).await;
    log_in(&cluster, "password", ada_with("first one")).await.unwrap();
}

/// Guesses ada's password so often every five minutes, and returns how many guesses were checked.
pub async fn guess(cluster: &Cluster, rounds: usize, each: usize) -> usize {
    let mut checked = 0;
    for _ in 0..rounds {
        let guesser = cluster.player(0);
        for _ in 0..each {
            let refusal = ask(&guesser, "Login.password", ada_with(GOOD)).await.unwrap_err();
            checked += usize::from(refusal.contains("is wrong"));
        }
        cluster.skip(Duration::from_secs(301)).await;
    }
    checked
}

#[tokio::test(start_paused = true)]
async fn a_hundred_wrong_passwords_in_a_row_lock_a_name_for_a_day() {
    let cluster = start(describe).await;
    register(&cluster).await;
    assert_eq!(guess(&cluster, 13, 9).await, 100);
    assert_refused(log_in(&cluster, "password", ada_with("first one")).await, "locked");
    cluster.skip(WEEK / 7).await;
    assert_eq!(guess(&cluster, 2, 9).await, 10);
    cluster.skip(WEEK / 7).await;
    log_in(&cluster, "password", ada_with("first one")).await.unwrap();
    assert_eq!(guess(&cluster, 2, 9).await, 18);
}

#[tokio::test(start_paused = true)]
async fn a_second_password_is_refused_without_a_hash() {
    let (cluster, _outage) = start_without("derive").await;
    stored::released_user(&cluster, "u1", "ada", GOOD).await;
    let (ada, second) = (enter(&cluster, "u1").await, json!({ "name": "other", "password": GOOD }));
    assert_refused(ask(&ada, "Login/0.link_password", second).await, "has a password already");
}

#[tokio::test(start_paused = true)]
async fn hashes_are_counted_for_their_user() {
    let cluster = start(describe).await;
    let ((ada, _), issuers) = (register(&cluster).await, enter(&cluster, "bob").await);
    let link =
        async || ask(&issuers, "Login/0.link_password", json!({ "name": "bob", "password": GOOD })).await;
    let change = async || {
        ask(&ada, "Login/0.change_password", json!({ "old": "first one", "new": "first one" })).await
    };
    for _ in 0..60 {
        assert_refused(link().await, "does not log in");
        change().await.unwrap();
    }
    for answer in [link().await, change().await, log_in(&cluster, "password", ada_with("first one")).await] {
        assert_refused(answer, "too many calls");
    }
}

#[tokio::test(start_paused = true)]
async fn a_link_and_a_change_of_password_can_be_retried_after_a_lost_answer() {
    let cluster = start(describe).await;
    let ada = cluster.player(0);
    let user = ask(&ada, "Login.device", device("a")).await.unwrap();
    for (route, args) in [
        ("Login/0.link_password", ada_with("first one")),
        ("Login/0.change_password", json!({ "old": "first one", "new": "second one" })),
        ("Login/0.change_password_and_unlink", json!({ "old": "second one", "new": GOOD })),
    ] {
        for _ in 0..2 {
            ask(&ada, route, args.clone()).await.unwrap();
        }
    }
    assert_refused(ask(&ada, "Login/0.link_password", ada_with("first one")).await, "has a password");
    assert_eq!(log_in(&cluster, "password", ada_with(GOOD)).await.unwrap(), user);
}
