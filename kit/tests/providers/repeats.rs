//! A proof that is shown again, as after a logout or a lost answer, and nonces.

use aws_lc_rs::digest::{SHA256, digest};
use millet::testing::*;
use millet_kit::Kit;
use serde_json::Value;

use super::{Studio, assert_no_account, assert_refused, log_in, start_with};
use crate::{accounts::device, game::DAY, guest::stored_text};

const OWN: &str = "the phone's random secret";
const OTHER: &str = "a thief's random secret";

async fn log_in_as(cluster: &Cluster, proof: &str, attempt: &str) -> Result<Value, Failure> {
    let args = json!({ "provider": "studio", "proof": proof, "create": true, "attempt": attempt });
    Ok(cluster.player(0).call("kit.Login.by_provider", args).await?["user"].clone())
}

#[tokio::test(start_paused = true)]
async fn a_cached_token_logs_in_again_only_with_the_attempt_of_its_first_use() {
    let studio = Studio::start();
    let cluster = start_with(Kit::new().provider("studio", studio.provider())).await;
    let (cached, bare) = (studio.token("ada"), studio.token("ada"));
    assert_refused(log_in_as(&cluster, &cached, "short").await, "16 to 128");
    let user = log_in_as(&cluster, &cached, OWN).await.unwrap();
    assert_eq!(log_in_as(&cluster, &cached, OWN).await.unwrap(), user);
    assert_refused(log_in_as(&cluster, &cached, OTHER).await, "used already");
    assert_refused(log_in(&cluster, "studio", &cached).await, "used already");
    log_in(&cluster, "studio", &bare).await.unwrap();
    assert_refused(log_in_as(&cluster, &bare, OWN).await, "used already");
    assert!(!stored_text(&cluster, "kit.Credential").await.contains(OWN));
}

#[tokio::test(start_paused = true)]
async fn a_link_can_be_retried_and_its_token_logs_the_same_client_in() {
    let studio = Studio::start();
    let cluster = start_with(Kit::new().provider("studio", studio.provider())).await;
    let (guest, proof) = (cluster.player(0), studio.token("ada"));
    let user = guest.call("kit.Login.device", device("a")).await.unwrap();
    for attempt in [Some(OWN), Some(OWN), None, Some(OTHER)] {
        let args = json!({ "provider": "studio", "proof": proof, "attempt": attempt });
        guest.call("kit.Login/0.link_provider", args).await.unwrap();
    }
    assert_refused(log_in_as(&cluster, &proof, OTHER).await, "used already");
    assert_eq!(log_in_as(&cluster, &proof, OWN).await.unwrap(), user);
}

#[tokio::test(start_paused = true)]
async fn a_game_can_allow_repeats_until_the_token_expires() {
    let studio = Studio::start();
    let cluster = start_with(Kit::new().provider("studio", studio.provider().allow_repeats())).await;
    let token = studio.token("ada");
    let user = log_in(&cluster, "studio", &token).await.unwrap();
    assert_eq!(log_in(&cluster, "studio", &token).await.unwrap(), user);
    let expired = studio.token_with(&json!({ "exp": super::studio::start_s() - DAY.as_secs() }));
    assert_refused(log_in(&cluster, "studio", &expired).await, "expired");
}

#[tokio::test(start_paused = true)]
async fn with_nonces_a_token_that_is_stolen_before_its_first_use_is_useless() {
    let studio = Studio::start();
    let cluster = start_with(Kit::new().provider("studio", studio.provider().require_nonce())).await;
    let nonce: String =
        digest(&SHA256, OWN.as_bytes()).as_ref().iter().map(|it| format!("{it:02x}")).collect();
    let token = studio.token_with(&json!({ "nonce": nonce }));
    assert_refused(log_in(&cluster, "studio", &token).await, "needs an attempt");
    for attempt in [OTHER, &nonce] {
        assert_refused(log_in_as(&cluster, &token, attempt).await, "its nonce");
    }
    assert_refused(log_in_as(&cluster, &studio.token("ada"), OWN).await, "its nonce");
    assert_no_account(&cluster).await;
    let user = log_in_as(&cluster, &token, OWN).await.unwrap();
    assert_eq!(log_in_as(&cluster, &token, OWN).await.unwrap(), user);
}
