//! The connection strings that providers hand out, channel binding, and the reasons of a refused login.

use std::process::Command;

use millet_postgres::{Error, Settings, check};
use millet_test_postgres::{PASSWORD, Server, program};
use millet_testkit::{process::said, skip};

use crate::rig::*;

async fn tried(url: &str) -> Result<(), Error> {
    check(&Settings::parse(url)?, &deps()).await
}

/// Replaces the rules for all but the superuser, and turns TLS on.
fn allow(server: &Server, rule: &str) {
    let file = server.admin("show hba_file");
    server.admin(&format!("copy (values ('host all postgres 127.0.0.0/8 trust'), ('{rule}')) to '{file}'"));
    server.enable_tls();
}

#[tokio::test]
async fn the_urls_of_providers_work_unchanged() {
    let Some(server) = Server::start() else { return };
    let (url, (host, port)) = (server.url(), server.address().split_once(':').unwrap());
    refused(tried(&format!("{url}?ssl=true")).await, "does not offer");
    server.enable_tls();
    for form in [
        format!("{url}?sslmode=require&channel_binding=require"),
        format!("{url}?sslmode=require&supa=base-pooler.x&pgbouncer=true"),
        format!("{url}?ssl=true&keepalives=1&keepalives_idle=30&gssencmode=disable&sslsni=0"),
        format!("{url}?connect_timeout=0&client_encoding=UTF8&channel_binding=prefer"),
        format!("postgres://millet:{PASSWORD}@/millet?host={host}&port={port}"),
        format!("host={host} port={port} user=millet password='{PASSWORD}' sslmode=require"),
    ] {
        assert_eq!(tried(&form).await, Ok(()), "{form}");
    }
    let store = store(&format!("{url}?options=-c%20synchronous_commit%3Dlocal"));
    assert!(told(&store, "synchronous_commit").await.contains("local"));
}

/// The server compares the node's hash of the certificate with its own.
#[tokio::test]
async fn a_login_is_bound_to_each_kind_of_certificate_or_refused() {
    let Some(openssl) = program("openssl") else { return skip("channel binding", "openssl") };
    let Some(server) = Server::start() else { return };
    let url = format!("{}?channel_binding=require", server.url());
    let is_unbound = |answer| matches!(answer, Err(Error::Login(why)) if why.contains("channel binding"));
    assert!(is_unbound(tried(&url).await), "without TLS");
    for key in [
        "rsa:2048 -sha256",
        "rsa:2048 -sha512 -sigopt rsa_padding_mode:pss",
        "ec -pkeyopt ec_paramgen_curve:P-256 -sha384",
        "ec -pkeyopt ec_paramgen_curve:P-256 -sha1",
        "ed25519",
    ] {
        let request =
            format!("req -x509 -nodes -subj /CN=db -addext subjectAltName=DNS:db -keyout - -newkey {key}");
        let both = said(Command::new(&openssl).args(request.split(' '))).unwrap();
        server.enable_tls_with(&both, &both);
        match key {
            "ed25519" => assert!(is_unbound(tried(&url).await)),
            _ => assert_eq!(tried(&url).await, Ok(()), "{key}"),
        }
    }
    for method in ["trust", "password"] {
        allow(&server, &format!("host all all 127.0.0.0/8 {method}"));
        assert!(is_unbound(tried(&url).await), "{method}");
    }
}

#[tokio::test]
async fn a_refused_login_has_the_reasons_of_both_attempts() {
    let Some(server) = Server::start() else { return };
    allow(&server, "hostssl all all 127.0.0.0/8 scram-sha-256");
    server.admin("alter role millet nologin");
    refused(tried(&server.url()).await, "not permitted to log in; without TLS: no pg_hba.conf entry");
    server.set("ssl_max_protocol_version", "TLSv1.2");
    server.set("ssl_ciphers", "ECDHE-ECDSA-AES128-SHA");
    refused(tried(&server.url()).await, "HandshakeFailure; without TLS: no pg_hba.conf entry");
}
