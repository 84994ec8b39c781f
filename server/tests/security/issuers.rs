//! Tokens and keys in the shapes of common issuers, and keys from an issuer's URL.

use std::sync::Arc;

use aws_lc_rs::{
    rand::SystemRandom,
    rsa::{KeyPair as Rsa, KeySize},
    signature::{self, KeyPair as _},
};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use millet::{
    config::{Config, SecuritySettings},
    core::Clock as _,
    world::OsClock,
};
use millet_testkit::{ran_in_own_process, until_async};
use parking_lot::Mutex;
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use crate::cluster::LIMIT;
use crate::security::{
    clients::{gateway, login, start},
    log::Log,
    papers::{Authority, Files},
};

const ISSUER: &str = "https://issuer.example/";

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// A token of the user `ann`, with these claims beside the usual ones.
fn token((alg, kid): (&str, &str), more: Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let now = OsClock.wall_ms() / 1000;
    let mut claims = json!({ "iss": ISSUER, "sub": "ann", "iat": now, "exp": now + 3600 });
    more.as_object().into_iter().flatten().for_each(|(name, value)| claims[name] = value.clone());
    let signed = [json!({ "alg": alg, "kid": kid, "typ": "JWT" }), claims]
        .map(|part| encode(part.to_string()))
        .join(".");
    format!("{signed}.{}", encode(sign(signed.as_bytes())))
}

fn settings(files: &Files, change: impl FnOnce(&mut SecuritySettings)) -> Config {
    let mut security = SecuritySettings::default();
    (security.client_jwt_audience, security.client_jwt_issuer) = ("game".into(), ISSUER.into());
    change(&mut security);
    gateway(files, security)
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_count_as_common_issuers_shape_them_and_the_log_says_why_others_do_not() {
    if ran_in_own_process() {
        return;
    }
    let (log, files) = (Log::start(), Files(tempfile::tempdir().expect("a folder")));
    let rsa = Rsa::generate(KeySize::Rsa2048).expect("a key");
    // In DER, the modulus follows two headers and a zero.
    let n = encode(&rsa.public_key().as_ref()[9..265]);
    let jwk = |kid, alg, purpose| json!({ "kty": "RSA", "kid": kid, "alg": alg, "use": purpose, "n": n, "e": "AQAB" });
    let keys = [jwk("rs", "RS256", "sig"), jwk("ps", "PS256", "sig"), jwk("enc", "RSA-OAEP", "enc")];
    files.write("keys", &json!({ "keys": keys }).to_string());
    let node =
        start(&settings(&files, |s| s.client_jwt_key_file = files.path("keys"))).await.expect("starts");
    let game = || json!({ "aud": "game" });
    for (header, claims, wanted) in [
        (
            ("RS256", "rs"),
            json!({ "aud": ["game", "https://issuer.example/userinfo"], "sub": "auth0|7" }),
            "auth0|7",
        ),
        (("RS256", "rs"), json!({ "client_id": "game", "token_use": "access" }), "ann"),
        (("PS256", "ps"), game(), "ann"),
        (("RS256", "rs"), json!({ "client_id": "shop" }), "token_audience"),
        (("RS256", "rs"), json!({ "aud": "account", "client_id": "game" }), "token_audience"),
        (("RS256", "rs"), json!({ "aud": "game", "iss": "https://other.example/" }), "bad_token"),
        (("PS256", "rs"), game(), "bad_token"),
        (("RS256", "gone\n"), game(), "bad_token"),
    ] {
        let token = token(header, claims, |bytes| {
            let padding =
                if header.0 == "PS256" { &signature::RSA_PSS_SHA256 } else { &signature::RSA_PKCS1_SHA256 };
            let mut signature = vec![0; rsa.public_modulus_len()];
            if !header.1.starts_with("gone") {
                rsa.sign(padding, &SystemRandom::new(), bytes, &mut signature).expect("signed");
            }
            signature
        });
        assert_eq!(login(&node, &token).await, wanted, "{header:?}");
        assert!(!log.text().contains(&token[token.len() - 40..]));
    }
    log.has(&["security.client_jwt_issuer"]);
    log.has(&["no key signs with its alg", "\"PS256\""]);
    log.has(&["no key has its kid", r#""gone\n""#]);
}

/// Serves over TLS whatever `page` holds; 503 while that is empty. Returns its URL.
async fn publish((cert, key): (String, String), page: Arc<Mutex<String>>) -> String {
    let chain = vec![CertificateDer::from_pem_slice(cert.as_bytes()).expect("PEM")];
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("PEM");
    let config = builder.expect("TLS").with_no_client_auth().with_single_cert(chain, key).expect("a pair");
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("https://{}/keys", listener.local_addr().expect("bound"));
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let Ok(socket) = acceptor.accept(socket).await else { continue };
            let mut lines = BufReader::new(socket).lines();
            while lines.next_line().await.is_ok_and(|line| line.is_some_and(|line| !line.is_empty())) {}
            let body = page.lock().clone();
            let status = if body.is_empty() { 503 } else { 200 };
            let chunks = format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
            let answer = format!("HTTP/1.1 {status} \r\ntransfer-encoding: chunked\r\n\r\n{chunks}");
            let mut socket = lines.into_inner();
            let _gone = (socket.write_all(answer.as_bytes()).await, socket.shutdown().await);
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_a_url_and_follow_the_issuer() {
    if ran_in_own_process() {
        return;
    }
    let (log, authority, page) = (Log::start(), Authority::new("public"), Arc::<Mutex<String>>::default());
    let files = Files(tempfile::tempdir().expect("a folder"));
    files.trust(&[&authority]);
    let from = |url: String| {
        settings(&files, |s| (s.client_jwt_keys_url, s.client_jwt_keys_ca_file) = (url, files.path("ca.pem")))
    };
    let [old, new] = [(); 2].map(|()| KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key"));
    let signed = |pair: &KeyPair, kid| {
        token(("EdDSA", kid), json!({ "aud": "game" }), |it| pair.sign(it).expect("signed"))
    };
    let logs = async |words: &str| until_async(words, async || log.text().contains(words), LIMIT).await;

    let url = publish(authority.issue("127.0.0.1", 2099), page.clone()).await;
    let node = start(&from(url)).await.expect("it starts without its issuer");
    logs("answers 503").await;
    assert_eq!(login(&node, &signed(&old, "old")).await, "busy");
    let jwk = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "old", "x": encode(old.der_bytes()) });
    *page.lock() = json!({ "keys": [jwk] }).to_string();
    until_async("the keys", async || login(&node, &signed(&old, "old")).await == "ann", LIMIT).await;

    // As Firebase publishes them.
    let certificate = rcgen::CertificateParams::default().self_signed(&new).expect("signed").pem();
    *page.lock() = json!({ "new": certificate }).to_string();
    assert_eq!(login(&node, &signed(&new, "new")).await, "busy", "the client tries again");
    until_async("the new key", async || login(&node, &signed(&new, "new")).await == "ann", LIMIT).await;
    assert_ne!(login(&node, &signed(&old, "old")).await, "ann");
    node.shutdown().await;

    *page.lock() = json!({ "keys": [{ "kty": "oct", "k": encode([7; 32]) }] }).to_string();
    for (signer, why) in
        [(&authority, "has a secret"), (&Authority::new("other"), "invalid peer certificate")]
    {
        let url = publish(signer.issue("127.0.0.1", 2099), page.clone()).await;
        let node = start(&from(url)).await.expect("starts");
        logs(why).await;
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_the_issuer_has_withdrawn_stops_counting_also_if_the_new_set_is_refused() {
    if ran_in_own_process() {
        return;
    }
    let (log, authority, page) = (Log::start(), Authority::new("public"), Arc::<Mutex<String>>::default());
    let files = Files(tempfile::tempdir().expect("a folder"));
    files.trust(&[&authority]);
    let url = publish(authority.issue("127.0.0.1", 2099), page.clone()).await;
    let [a, b, new] = ["a", "b", "new"].map(|kid| {
        let pair = KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key");
        let jwk = json!({ "kty": "OKP", "crv": "Ed25519", "kid": kid, "x": encode(pair.der_bytes()) });
        (jwk, token(("EdDSA", kid), json!({ "aud": "game" }), |it| pair.sign(it).expect("signed")))
    });
    let set = |keys: &[&Value]| json!({ "keys": keys }).to_string();
    let secret = json!({ "kty": "oct", "k": encode([7; 32]) });
    *page.lock() = set(&[&a.0, &b.0]);
    let config = settings(&files, |s| {
        (s.client_jwt_keys_url, s.client_jwt_keys_ca_file) = (url, files.path("ca.pem"))
    });
    let node = start(&config).await.expect("starts");
    until_async("the keys", async || login(&node, &a.1).await == "ann", LIMIT).await;

    let mut answers = Vec::new();
    for (published, why) in [
        ("<html>back soon</html>".to_owned(), "keys=2"),
        ("{}".to_owned(), "and is none"),
        (set(&[&b.0, &new.0, &secret]), "has a secret"),
        (set(&[&json!({ "kty": "EC", "crv": "P-384" })]), "of another kind"),
    ] {
        *page.lock() = published;
        assert_eq!(login(&node, &new.1).await, "busy", "this causes a fetch");
        until_async(why, async || log.text().contains(why), LIMIT).await;
        answers.push([login(&node, &a.1).await, login(&node, &b.1).await]);
    }
    assert_eq!(answers, [["ann", "ann"], ["ann", "ann"], ["busy", "ann"], ["busy", "busy"]]);
    *page.lock() = set(&[&new.0]);
    until_async("the new key", async || login(&node, &new.1).await == "ann", LIMIT).await;
}
