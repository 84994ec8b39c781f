//! Logins with identity providers, through the clients' routes. Every provider is a local stand-in.

mod apple;
mod https;
mod openid;
mod repeats;
mod steam;
mod studio;

use millet::testing::*;
use millet_kit::{Kit, accounts::providers::Provider};
use serde_json::Value;
pub use studio::Studio;

use crate::{game::start, guest::stored_text, stand_in};

pub async fn start_with(kit: Kit) -> Cluster {
    start(move |node| kit.clone().install(stand_in::reach(node))).await
}

/// The user's id.
async fn log_in(cluster: &Cluster, provider: &str, proof: &str) -> Result<Value, Failure> {
    let args = json!({ "provider": provider, "proof": proof, "create": true });
    Ok(cluster.player(0).call("kit.Login.by_provider", args).await?["user"].clone())
}

#[track_caller]
fn assert_refused(answer: Result<Value, Failure>, part: &str) {
    let failure = answer.expect_err(part);
    assert!(failure.error == "refused" && failure.message.contains(part), "{failure:?} lacks {part:?}");
}

/// The turn has counted the try by then, so the client hears `Unknown`.
#[track_caller]
fn assert_outage(answer: Result<Value, Failure>) {
    let failure = answer.unwrap_err();
    assert_eq!(failure.error, "Unknown", "{failure:?}");
}

async fn assert_no_account(cluster: &Cluster) {
    for ty in ["kit.Account", "kit.Credential"] {
        assert_eq!(stored_text(cluster, ty).await, "", "{ty}");
    }
}

/// The example of docs/kit/providers.md.
fn manual(steam_key: &str) -> Kit {
    Kit::new()
        .provider("apple", Provider::apple("com.example.game"))
        .provider("google", Provider::google("1234.apps.googleusercontent.com"))
        .provider("steam", Provider::steam(480, steam_key, "game-login"))
        .provider("studio", Provider::openid("https://login.example.com", "game"))
}

#[test]
#[should_panic(expected = "the provider steam is declared twice")]
fn a_name_has_one_provider() {
    drop(manual("key").provider("steam", Provider::apple("com.example.game")));
}

#[test]
#[should_panic(expected = "must be an https URL")]
fn an_issuer_without_tls_is_refused() {
    drop(Provider::openid("http://login.example.com", "game"));
}
