//! What a wrong URL, password, certificate, schema or cluster gets.

use std::{assert_matches, path::Path, sync::Arc};

use millet_core::{
    MemoryStore, SessionId,
    store::{Database as _, StateStore as _},
};
use millet_postgres::{Deps, Error, Settings, check, drop_schema};
use millet_test_postgres::{PASSWORD, Server};
use millet_testkit::until_async;

use crate::rig::*;

fn put(deps: &Deps, path: &str, bytes: &[u8]) {
    deps.disk.create_dir(Path::new("/etc")).expect("a folder");
    let _may_be_new = deps.disk.remove(Path::new(path));
    deps.disk.create(Path::new(path), 0).and_then(|file| file.write_at(0, bytes)).expect("a file");
}

#[test]
fn a_url_is_read_as_libpq_does_and_no_error_shows_its_password() {
    let good = settings(
        "\u{feff}postgresql://a%20b:sec@ret@one,[::1]:6432?schema=game&target_session_attrs=primary\n",
    );
    assert_eq!(format!("{good:?}"), "postgres://a b@one:5432,[::1]:6432/a b?schema=game");
    let good = settings(r"host = one,::1 port=7 user='a \'b' password='' dbname=c\ d");
    assert_eq!(good.name(), "postgres://a 'b@one:7,[::1]:7/c d?schema=millet");
    for (url, reason) in [
        ("mysql://u:secret@h/d?a=b", "scheme"),
        ("host=h user=u password='secret", "quote"),
        ("host=h user=u password=a secret", "without `=`"),
        ("host=h user=u password=a secret=", "parameter 4"),
        ("host=a,b,c port=1,2 user=u", "one for each host"),
        ("postgres://u@h/d?sslcrl=secret", "`sslcrl` must be left out"),
        ("postgres://u@h/d?gssencmode=require", "`gssencmode` must be left out"),
        ("postgres://u@h/d?channel_binding=require&sslmode=disable", "needs TLS"),
        ("postgres://u:1/secret@h/d", "percent-encoded"),
        ("postgres://u:secret?x@h/d", "port"),
        ("postgres://u:secret@/d", "host"),
        ("postgres://h/d?password=secret", "no user"),
        ("postgres://u@h/d?password=a&secret", "parameter 2"),
        ("postgres://u:secret%00@h/d", "control"),
        ("postgres://u@h/d?sslmode=secret", "verify-full"),
        ("postgres://u@h/d?sslkey=k", "both"),
        ("postgres://u@h/d?pool_size=0", "1 to 256"),
        ("postgres://u@h/d?schema=a%22b", "a-z"),
    ] {
        let error = Settings::parse(url).unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains("secret"), "{url}: {error}");
    }
}

#[tokio::test]
async fn each_mistake_has_its_own_error() {
    let Some(mut server) = Server::start() else { return };
    let (url, mut deps, address) = (server.url(), deps(), server.address().to_owned());
    // Every name leads to this server.
    let dial = deps.dial;
    deps.dial = Arc::new(move |_| dial(address.clone()));
    let tried = async |url: &str, query: &str| check(&settings(&format!("{url}?{query}")), &deps).await;
    let connected = async |query: &str| store(&format!("{url}?{query}")).connect().await.map(drop);
    assert_eq!(tokio::join!(connected(""), connected("")), (Ok(()), Ok(())), "two nodes make the schema");
    connected("schema=order").await.unwrap();
    server.sql("update \"order\".owner set version = 2; create schema shop; create table shop.heads ()");
    server.admin("create role guest login password 'g'; create schema given authorization guest");
    put(&deps, "/etc/password", b"wrong");
    for (query, kind) in [
        ("password_file=/etc/password", "Login"),
        ("password_file=/etc/none", "password file"),
        ("password=", "Login"),
        ("dbname=none", "Url"),
        ("spread=citus", "create extension"),
        ("sslmode=require", "Certificate"),
        ("schema=order", "version 2"),
        ("user=guest&password=g&schema=new", "Rights"),
    ] {
        let answer = tried(&url, query).await;
        assert!(
            answer.as_ref().is_err_and(|e| e.is_fatal() && !e.to_string().contains(PASSWORD)),
            "{answer:?}"
        );
        refused(answer, kind);
    }
    tried(&url, "user=guest&password=g&schema=given").await.unwrap();
    connected("user=guest&password=g&schema=given").await.unwrap();
    refused(connected("schema=shop").await, "Schema");
    refused(drop_schema(&settings(&format!("{url}?schema=shop")), &deps).await, "Schema");
    put(&deps, "/etc/password", format!("\u{feff}{PASSWORD}\r\n").as_bytes());
    tried(&url, "password=wrong&password_file=/etc/password").await.unwrap();

    for name in ["/etc/old", "/etc/ca"] {
        put(&deps, name, &std::fs::read(server.enable_tls()).unwrap());
    }
    let alias = url.replace(server.address(), "alias.test");
    for (url, query, is_good) in [
        (&url, "sslmode=verify-full&sslrootcert=/etc/ca", true),
        (&alias, "sslmode=verify-ca&sslrootcert=/etc/ca", true),
        (&alias, "sslmode=require", true),
        (&alias, "sslmode=verify-full&sslrootcert=/etc/ca", false),
        (&url, "sslmode=require&sslrootcert=/etc/old", false),
        (&url, "sslmode=verify-full&sslrootcert=/etc/password", false),
        (&url, "sslmode=verify-full", false),
    ] {
        let answer = tried(url, query).await;
        assert_matches!(
            (&answer, is_good),
            (Ok(()), true) | (Err(Error::Certificate(_)), false),
            "{query}: {answer:?}"
        );
    }
    let by_alias = settings(&format!("{alias}?sslmode=verify-ca")).with_ca_file("/etc/ca".into());
    check(&by_alias, &deps).await.unwrap();

    let built_in = Arc::default();
    let running = node(&url, "one", &built_in, deps.clone());
    commit(&running, part(1, 5, 0, vec![7; 1 << 20])).await.unwrap();
    refused(running.open(&grain(1), "a\0", token(5)).await, "Invalid");
    drop_schema(&settings(&url), &deps).await.unwrap();
    tried(&url, "").await.unwrap();
    for node in [&running, &node(&url, "one", &built_in, deps.clone())] {
        refused(node.connect().await, "OtherDatabase");
    }
    assert_eq!(server.sql("select to_regnamespace('millet')"), "", "a restore would collide with it");
    connected("").await.unwrap();
    refused(running.connect().await, "OtherDatabase");
    server.kill();
    refused(tried(&url, "").await, "Down");
}

#[tokio::test]
async fn a_node_follows_a_corrected_name_and_falls_back_to_plain_text_only_under_prefer() {
    let Some((wrong, right)) = Server::start().zip(Server::start()) else { return };
    node(&wrong.url(), "two", &Arc::default(), deps()).connect().await.unwrap();
    let (misled, lead_to) = store_by_name(&wrong);
    refused(misled.connect().await, "OtherCluster");
    lead_to(&right);
    misled.connect().await.unwrap();

    let tried = async |mode| check(&settings(&format!("{}?sslmode={mode}", right.url())), &deps()).await;
    let access = right.admin("show hba_file");
    right.admin(&format!("copy (select 'hostnossl all all 127.0.0.0/8 trust') to '{access}'"));
    right.enable_tls();
    refused(tried("require").await, "Login");
    tried("prefer").await.unwrap();
    right.set("ssl_max_protocol_version", "TLSv1.2");
    right.set("ssl_ciphers", "ECDHE-ECDSA-AES128-SHA");
    refused(tried("require").await, "Certificate");
    tried("prefer").await.unwrap();
}

#[tokio::test]
async fn p5_a_second_cluster_is_refused_until_it_adopts_on_any_server() {
    let Some(server) = AnyServer::find() else { return };
    let url = server.new_schema();
    let first = store(&url);
    commit(&first, part(1, 70, 0, "kept")).await.unwrap();
    for (key, owner) in [(2, 70), (3, 90)] {
        first.open(&grain(key), "wallet", token(owner)).await.unwrap();
    }
    assert_eq!([first.sweep(SessionId(80)).await, first.sweep(SessionId(60)).await], [Ok(1), Ok(0)]);
    refused(commit(&first, part(2, 70, 0, "late")).await, "SessionEnded");
    open_shard(&first, 90).await.unwrap();

    let second = node(&url, "two", &Arc::default(), deps());
    assert_eq!(second.connect().await, Err(Error::OtherCluster("one".into())), "P5 is broken");
    refused(commit(&second, part(1, 99, 1, "x")).await, "belongs to the cluster one");
    assert_eq!(second.status().await.owner, "one");
    refused(second.adopt("other").await, "Invalid");

    let used = Arc::new(MemoryStore::new());
    commit(&used, part(1, 5, 0, "its own")).await.unwrap();
    refused(node(&url, "one", &used, deps()).connect().await, "Mixed");
    refused(node(&url, "three", &used, deps()).adopt("one").await, "does not merge");
    let unused = Arc::default();
    refused(node(&url, "one's twin", &unused, deps()).adopt("one").await, "generation 1 is not above 1");
    open_shard(&unused, 5).await.expect("a refusal seals nothing");
    first.connect().await.unwrap();

    for _ in 0..2 {
        second.adopt("one").await.unwrap();
    }
    // The store's own refresh may have given up its link just now. That refusal does not name the cluster yet.
    let is_named = async || {
        let refusal = commit(&first, part(1, 95, 1, "late")).await.expect_err("P5 is broken");
        refusal.to_string().contains("belongs to the cluster two")
    };
    until_async("the refusal names the new owner", is_named, PATIENCE).await;
    assert_eq!(*first.resets().borrow(), 1);
    // Its grants and sessions begin again.
    open_shard(&second, 2).await.unwrap();
    assert_eq!(second.open(&grain(1), "wallet", token(2)).await.unwrap().value.unwrap(), "kept");
    commit(&second, part(1, 2, 1, "new")).await.unwrap();
    assert_eq!(second.sweep(SessionId(2)).await, Ok(2), "the first cluster has left two empty heads");
    server.clean().await;
}
