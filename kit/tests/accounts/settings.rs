//! A game's own rules for passwords.

use super::*;

async fn start_with(kit: Kit) -> Cluster {
    start(move |node| kit.clone().accounts().password_rounds(2).install(node)).await
}

#[tokio::test(start_paused = true)]
async fn a_game_chooses_its_rules() {
    let kit = Kit::new().weak_passwords(3).refuse_passwords(["Millet"]);
    let cluster = start_with(kit.wrong_passwords_per_address(1).link_device_within(Duration::MAX)).await;
    assert_refused(by_name(&cluster, "register", "bob", "12").await, "3 to 256");
    assert_refused(by_name(&cluster, "register", "bob", "MILLET").await, "easy to guess");
    by_name(&cluster, "register", "bob", "password").await.unwrap();
    let ada = cluster.player(0);
    ask(&ada, "Login.register", ada_with("ada")).await.unwrap();
    assert_eq!(passwords::guess(&cluster, 1, 2).await, 1);
    ask(&ada, "Login/0.link_device", device("a")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_reset_ends_an_endless_lockout() {
    let cluster = start_with(Kit::new().password_lockout(Duration::MAX)).await;
    let (_, user) = register(&cluster).await;
    passwords::guess(&cluster, 10, 10).await;
    cluster.skip(WEEK).await;
    assert_refused(log_in(&cluster, "password", ada_with("first one")).await, "locked");
    cluster.get::<LoginService>(0).reset_password(user.clone(), GOOD.into()).await.unwrap();
    assert_eq!(log_in(&cluster, "password", ada_with(GOOD)).await.unwrap(), user);
}
