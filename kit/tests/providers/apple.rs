//! Revoking Apple's token, against a stand-in that follows Apple's description of `/auth/token` and `/auth/revoke`.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED, UnparsedPublicKey};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::testing::*;
use millet_kit::{Kit, accounts::providers::Provider};
use serde_json::Value;

use super::{
    Studio, assert_outage, assert_refused, start_with,
    studio::{encode, start_s},
};
use crate::{
    accounts::device,
    friends::erase,
    guest::stored_text,
    stand_in::{Seen, StandIn},
};

const ISSUER: &str = "https://appleid.apple.com";

struct Apple {
    keys: String,
    public_key: Vec<u8>,
    used_codes: BTreeSet<String>,
    /// Each with its client id.
    revoked: Vec<[String; 2]>,
    is_down: bool,
}

impl Apple {
    /// A code is `SUBJECT.NUMBER`, and its refresh token is `refresh+CODE`.
    fn answer(&mut self, request: &Seen) -> (u16, String) {
        let (param, error) =
            (|name| request.param(name).unwrap(), |code| json!({ "error": code }).to_string());
        match request.path.as_str() {
            "/auth/keys" => (200, self.keys.clone()),
            _ if self.is_down => (503, String::new()),
            _ if !self.is_client(request) => (400, error("invalid_client")),
            "/auth/token" => {
                let (code, is_web) = (param("code"), param("client_id") == "web");
                let is_complete = param("grant_type") == "authorization_code"
                    && request.param("redirect_uri").is_some() == is_web;
                if !is_complete || !self.used_codes.insert(code.clone()) {
                    return (400, error("invalid_grant"));
                }
                let id_token =
                    format!("e30.{}.", encode(json!({ "sub": code.split('.').next() }).to_string()));
                (200, json!({ "refresh_token": format!("refresh+{code}"), "id_token": id_token }).to_string())
            }
            "/auth/revoke" if param("token_type_hint") == "refresh_token" => {
                self.revoked.push([param("token"), param("client_id")]);
                (200, String::new())
            }
            _ => (400, error("invalid_request")),
        }
    }

    fn is_client(&self, request: &Seen) -> bool {
        let (secret, decode) =
            (request.param("client_secret").unwrap(), |part| BASE64_URL_SAFE_NO_PAD.decode(part).unwrap());
        let (signed, signature) = secret.rsplit_once('.').unwrap();
        let parts = <[&str; 2]>::from(signed.split_once('.').unwrap());
        let [header, claims] = parts.map(|part| serde_json::from_slice::<Value>(&decode(part)).unwrap());
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, &self.public_key);
        key.verify(signed.as_bytes(), &decode(signature)).is_ok()
            && header == json!({ "alg": "ES256", "kid": "KEY1234567" })
            && json!([claims["iss"], claims["aud"], claims["sub"]])
                == json!(["TEAM123456", ISSUER, request.param("client_id")])
            && claims["exp"].as_u64() > Some(start_s())
            && claims["iat"].as_u64() < claims["exp"].as_u64()
    }
}

struct Game {
    cluster: Cluster,
    apple: Arc<Mutex<Apple>>,
    studio: Studio,
    _server: StandIn,
}

impl Game {
    async fn start() -> Self {
        let (studio, key) =
            (Studio::start(), rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
        let apple = Arc::new(Mutex::new(Apple {
            keys: studio.keys(),
            public_key: key.public_key_raw().to_vec(),
            used_codes: BTreeSet::new(),
            revoked: Vec::new(),
            is_down: false,
        }));
        let shared = apple.clone();
        let server = StandIn::start(move |request| shared.lock().unwrap().answer(request));
        let provider = Provider::apple("game").client_id("web").url(&format!("{}/auth/keys", server.url()));
        let provider = provider.apple_key("TEAM123456", "KEY1234567", &key.serialize_pem());
        let cluster = start_with(Kit::new().provider("apple", provider).export_and_delete()).await;
        Self { cluster, apple, studio, _server: server }
    }

    async fn enter(&self, subject: &str) -> (Player, String) {
        let proof = self.studio.token_with(&json!({ "iss": ISSUER, "sub": subject }));
        let (player, args) =
            (self.cluster.player(0), json!({ "provider": "apple", "proof": proof, "create": true }));
        let login = player.call("kit.Login.by_provider", args).await.unwrap();
        (player, login["user"].as_str().unwrap().to_owned())
    }

    /// Waits until Apple has revoked this token, and the kit has forgotten it.
    async fn assert_revoked(&self, token: &str, client_id: &str) {
        let is_stored = async || stored_text(&self.cluster, "kit.Credential").await.contains(token);
        eventually(async || (!is_stored().await).then_some(())).await;
        assert_eq!(self.apple.lock().unwrap().revoked, [[token, client_id]]);
    }
}

async fn keep(player: &Player, code: &str) -> Result<Value, Failure> {
    player.call("kit.Login/0.keep_apple_code", json!({ "provider": "apple", "code": code })).await
}

#[tokio::test(start_paused = true)]
async fn a_deletion_revokes_the_token_of_a_code_that_can_be_sent_twice() {
    let game = Game::start().await;
    let (ada, _) = game.enter("ada").await;
    assert_refused(keep(&ada, "bob.1").await, "another identity");
    assert_refused(keep(&ada, "bob.1").await, "get a new code");
    for _ in 0..2 {
        keep(&ada, "ada.1").await.unwrap();
    }
    assert!(!ada.call("kit.OwnData/0.export", json!({})).await.unwrap().to_string().contains("refresh+"));
    assert!(game.apple.lock().unwrap().revoked.is_empty());
    ada.call("kit.OwnData/0.delete", json!({})).await.unwrap();
    game.assert_revoked("refresh+ada.1", "game").await;
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_apple_delays_the_revocation_and_not_the_erasure() {
    let game = Game::start().await;
    let (ada, user) = game.enter("ada").await;
    keep(&ada, "ada.1").await.unwrap();
    game.apple.lock().unwrap().is_down = true;
    assert_outage(keep(&ada, "ada.2").await);
    erase(&game.cluster, &user).await;
    pass(Duration::from_secs(100)).await;
    assert!(stored_text(&game.cluster, "kit.Credential").await.contains("refresh+ada.1"));
    game.apple.lock().unwrap().is_down = false;
    game.cluster.skip(Duration::from_secs(120)).await;
    game.assert_revoked("refresh+ada.1", "game").await;
}

#[tokio::test(start_paused = true)]
async fn an_unlink_revokes_a_web_pages_token_with_its_client_id() {
    let game = Game::start().await;
    let (ada, _) = game.enter("ada").await;
    let keep_for = async |client_id| {
        let page = "https://game.example/back";
        let args =
            json!({ "provider": "apple", "code": "ada.1", "client_id": client_id, "redirect_uri": page });
        ada.call("kit.Login/0.keep_apple_code", args).await
    };
    assert_refused(keep_for("other").await, "no such client id");
    keep_for("web").await.unwrap();
    ada.call("kit.Login/0.link_device", device("a")).await.unwrap();
    ada.call("kit.Account.unlink_provider", json!({ "provider": "apple" })).await.unwrap();
    game.assert_revoked("refresh+ada.1", "web").await;
    assert_refused(keep(&ada, "ada.2").await, "no such provider is linked");
}

#[test]
#[should_panic(expected = "the text of a .p8 file")]
fn a_path_in_the_place_of_the_key_is_refused() {
    drop(Provider::apple("game").apple_key("TEAM123456", "KEY1234567", "AuthKey_KEY1234567.p8"));
}
