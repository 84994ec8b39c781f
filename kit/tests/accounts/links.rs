//! Links to identities at a provider.

use millet_kit::accounts::ImportedUser;

use super::*;
use crate::{
    guest::stored_text,
    providers::{Studio, start_with},
};

async fn game() -> (Cluster, Studio) {
    let studio = Studio::start();
    (start_with(Kit::new().provider("studio", studio.provider()).password_rounds(2)).await, studio)
}

async fn link(player: &Player, proof: String, password: Option<&str>) -> Result<Value, String> {
    ask(
        player,
        "Login/0.link_provider",
        json!({ "provider": "studio", "proof": proof, "password": password }),
    )
    .await
}

async fn user_of(cluster: &Cluster, proof: String) -> Result<Value, String> {
    let args = json!({ "provider": "studio", "proof": proof, "create": false });
    Ok(log_in(cluster, "by_provider", args).await?["user"].clone())
}

#[tokio::test(start_paused = true)]
async fn an_identity_has_one_account_which_keeps_its_last_way_in() {
    let (cluster, studio) = game().await;
    let (ada, bob) = (cluster.player(0), cluster.player(0));
    ask(&ada, "Login.device", device("a")).await.unwrap();
    let user = ask(&bob, "Login.device", device("b")).await.unwrap();
    link(&ada, studio.token("one"), None).await.unwrap();
    assert_refused(link(&bob, studio.token("one"), None).await, "another account");
    assert_eq!(ask(&bob, "Account.links", json!({})).await, Ok(json!([])));
    assert_refused(link(&ada, studio.token("two"), None).await, "unlink it first");
    assert_refused(user_of(&cluster, studio.token("two")).await, "no account");

    let unlink = async || ask(&ada, "Account.unlink_provider", json!({ "provider": "studio" })).await;
    ask(&ada, "Account.unlink_devices", json!({})).await.unwrap();
    assert_refused(unlink().await, "link a password first");
    ask(&ada, "Login/0.link_device", device("a")).await.unwrap();
    unlink().await.unwrap();
    link(&bob, studio.token("one"), None).await.unwrap();
    assert_eq!(user_of(&cluster, studio.token("one")).await, Ok(user));
}

#[tokio::test(start_paused = true)]
async fn a_link_needs_the_password_and_ends_with_its_reset() {
    let (cluster, studio) = game().await;
    let (ada, user) = register(&cluster).await;
    cluster.skip(Duration::from_secs(301)).await;
    assert_refused(link(&ada, studio.token("one"), None).await, "needs the account's password");
    link(&ada, studio.token("one"), Some("first one")).await.unwrap();
    cluster.get::<LoginService>(0).reset_password(user, GOOD.into()).await.unwrap();
    assert_refused(user_of(&cluster, studio.token("one")).await, "no account");
}

#[tokio::test(start_paused = true)]
async fn an_imported_link_logs_in_until_the_account_is_closed() {
    let (cluster, studio) = game().await;
    let mut user = ImportedUser::new("ada");
    user.links.insert("studio".into(), "one".into());
    cluster.get::<LoginService>(0).import(user).await.unwrap();
    assert_eq!(user_of(&cluster, studio.token("one")).await.unwrap(), "ada");
    cluster.get::<AccountService>(key("ada")).close().await.unwrap();
    assert_refused(user_of(&cluster, studio.token("one")).await, "no account");
}

#[tokio::test(start_paused = true)]
async fn a_used_proof_is_refused_after_an_unlink_and_forgotten_once_it_has_expired() {
    let (cluster, studio) = game().await;
    let (ada, proof) = (cluster.player(0), studio.token("one"));
    ask(&ada, "Login.device", device("a")).await.unwrap();
    link(&ada, proof.clone(), None).await.unwrap();
    ask(&ada, "Account.unlink_provider", json!({ "provider": "studio" })).await.unwrap();
    assert_refused(link(&ada, proof.clone(), None).await, "used already");
    cluster.skip(DAY / 2).await;
    let replay = json!({ "provider": "studio", "proof": proof, "create": true });
    assert_refused(log_in(&cluster, "by_provider", replay).await, "used already");

    let has_digest = async || stored_text(&cluster, "kit.Credential").await.contains("digest");
    assert!(has_digest().await);
    cluster.skip(DAY).await;
    eventually(async || (!has_digest().await).then_some(())).await;
}
