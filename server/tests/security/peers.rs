//! Other nodes, and those who are none: each refusal has one clear line in the log and one clear error.

use std::{
    assert_matches,
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

use millet::{
    Node,
    node::StartError,
    world::{Dial, World},
};
use millet_proto::{
    admin::{GetStatusRequest, cluster_service_client::ClusterServiceClient},
    wire::{InspectRequest, bootstrap_client::BootstrapClient},
};
use millet_testkit::until_async;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::cluster::{BumperService, LIMIT, builder, free_ports, settings};
use crate::security::{
    log::Log,
    papers::{Authority, Files, page},
};

const HANDSHAKES: u32 = 100;
const HOUR: Duration = Duration::from_secs(3600);

/// Asks a node as another node would. The error with all its causes.
pub async fn ask(world: &World, addr: &str) -> Result<(), String> {
    let channel = Dial::new(world.net.clone()).connect(addr).await.map_err(|e| e.to_string())?;
    let answer = BootstrapClient::new(channel).inspect(InspectRequest {}).await;
    answer.map(drop).map_err(|status| {
        let mut text = status.to_string();
        let mut source = std::error::Error::source(&status);
        while let Some(error) = source {
            text = format!("{text}: {error}");
            source = error.source();
        }
        text
    })
}

async fn secured(dir: &std::path::Path, files: &Files) -> Node {
    let mut config = settings(dir, "127.0.0.1:0", &[]);
    (config.security, config.node.api_listen) = (files.settings(), "127.0.0.1:0".into());
    builder(config).start().await.unwrap_or_else(|e| panic!("{e}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_is_no_node_of_this_cluster_is_refused_and_told_why() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let log = Log::start();
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let (dir, files) =
        (tempfile::tempdir().expect("a folder"), Files::new(&[&ours], &ours.issue("127.0.0.1", 2099)));
    let node = secured(dir.path(), &files).await;
    let addr = node.addresses().peer.expect("listens").to_string();
    assert_eq!(ask(&files.world(), &addr).await, Ok(()), "one of ours");

    let refused = async |world: World, addr: &str, told: &str, logged: &[&str]| {
        let said = ask(&world, addr).await.expect_err(told);
        assert!(said.contains(told), "{said}");
        if !logged.is_empty() {
            let line = [&["peer listener", "a connection was refused"], logged].concat();
            millet_testkit::until_some(
                "it is logged",
                async || log.text().contains(logged[0]).then_some(()),
                LIMIT,
            )
            .await;
            log.has(&line);
        }
    };
    refused(World::here(), &addr, "this port speaks TLS", &["it spoke plaintext"]).await;
    let (mut post, mut answer) = (TcpStream::connect(&addr).await.expect("connected"), String::new());
    post.write_all(b"POST / HTTP/1.1\r\n\r\n").await.expect("sent");
    post.read_to_string(&mut answer).await.expect("answered");
    assert!(answer.starts_with("HTTP/1.1 400") && answer.ends_with("use https"), "{answer:?}");
    // Somebody who trusts us, with a certificate that we do not trust. Their own check wants both authorities.
    let foreign = Files::new(&[&ours, &theirs], &theirs.issue("127.0.0.1", 2099));
    let wanted = ["its certificate is signed by none of the authorities"];
    refused(foreign.world(), &addr, "refused our certificate", &wanted).await;
    let stranger = Files::new(&[&theirs], &theirs.issue("127.0.0.1", 2099));
    refused(stranger.world(), &addr, "signed by none of the authorities in security.ca_file", &[]).await;
    let old = Files::new(&[&ours], &ours.issue("127.0.0.1", 2020));
    refused(
        old.old_world(),
        &addr,
        "refused our certificate: it has expired",
        &["its certificate has expired"],
    )
    .await;
    // The certificate is 127.0.0.1's: whoever looks for another host there is not taken in.
    let other = addr.replace("127.0.0.1", "localhost");
    refused(files.world(), &other, "not for localhost: another node's", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_certificate_others_would_refuse_does_not_start() {
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let cases = [
        (&ours, ours.issue("node-7", 2099), "not for 127.0.0.1"),
        (&ours, ours.issue("127.0.0.1", 2020), "expired"),
        (&ours, theirs.issue("127.0.0.1", 2099), "none of the authorities"),
        (&ours, (ours.issue("127.0.0.1", 2099).0, theirs.issue("127.0.0.1", 2099).1), "does not go with"),
    ];
    for (authority, issued, wanted) in cases {
        let (dir, files) = (tempfile::tempdir().expect("a folder"), Files::new(&[authority], &issued));
        let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
        config.security = files.settings();
        let Err(e) = builder(config).start().await else { panic!("started in spite of: {wanted}") };
        assert_matches!(e, StartError::Security(_), "{e}");
        assert!(e.to_string().contains(wanted) && e.to_string().contains("security."), "{e}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_that_nobody_renews_is_told_of_before_it_expires() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let log = Log::start();
    let authority = Authority::new("ours");
    let files = Files::new(&[&authority], &authority.issue_for_now("127.0.0.1", 72 * HOUR));
    let dir = tempfile::tempdir().expect("a folder");
    let node = secured(dir.path(), &files).await;
    let figure = async |name: &str| -> u64 {
        let page = page(&files.world(), node.addresses().admin.expect("listens"), "/metrics", None).await;
        let start = format!("millet_certificate_{name}{{port=\"peer\"}} ");
        let line = page.lines().find_map(|l| l.strip_prefix(&start));
        line.unwrap_or_else(|| panic!("{page}")).parse().expect("a number")
    };
    let left = async || Duration::from_secs(figure("validity_seconds").await);
    assert_eq!(figure("ending").await, 1, "what the alert asks");
    assert!((71 * HOUR..=72 * HOUR).contains(&left().await), "{:?}", left().await);
    let said = async || log.text().contains("certificate expires in 2 days").then_some(());
    millet_testkit::until_some("it is logged", said, LIMIT).await;
    let told = async || {
        let addr = node.addresses().admin.expect("listens").to_string();
        let channel = Dial::new(files.world().net).connect(&addr).await.expect("connects");
        let status =
            ClusterServiceClient::new(channel).get_status(GetStatusRequest {}).await.expect("answers");
        status.into_inner().warnings.iter().any(|w| w.contains("its certificate expires in 2 days"))
    };
    assert!(told().await);

    let (cert, key) = authority.issue_for_now("127.0.0.1", 900 * HOUR);
    files.write("cert.pem", &cert);
    files.write("key.pem", &key);
    until_async("the new one counts", async || left().await > 800 * HOUR && !told().await, LIMIT).await;
    assert_eq!(figure("ending").await, 0);
}

/// For how long each thread of this name has run, in this process.
#[cfg(target_os = "linux")]
fn ran(name: &str) -> BTreeMap<PathBuf, Duration> {
    let tasks = std::fs::read_dir("/proc/self/task").expect("there").flatten().map(|task| task.path());
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let named = tasks.filter(|task| read(task.join("comm")).trim() == name);
    let on_cpu = |task: &PathBuf| read(task.join("schedstat")).split_whitespace().next()?.parse().ok();
    named.filter_map(|task| Some((task.clone(), Duration::from_nanos(on_cpu(&task)?)))).collect()
}

/// Votes and keepalives come in on the network's threads; and callers, who may be anybody, must hold up no probe.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn handshakes_run_on_threads_of_their_own() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let authority = Authority::new("ours");
    let files = Files::new(&[&authority], &authority.issue("127.0.0.1", 2099));
    let dir = tempfile::tempdir().expect("a folder");
    let node = secured(dir.path(), &files).await;
    let (world, at) = (files.world(), node.addresses());
    for (addr, thread) in [(at.admin, "millet-tls"), (at.api, "millet-tls-api")] {
        let (addr, before) = (addr.expect("listens").to_string(), ran(thread));
        let connects = (0..HANDSHAKES).map(|_| world.net.connect(&addr));
        drop(futures::future::try_join_all(connects).await.expect("welcome"));
        let since = |(task, all): (PathBuf, Duration)| all - before.get(&task).copied().unwrap_or_default();
        let ran: Duration = ran(thread).into_iter().map(since).sum();
        // What a signature alone costs at least.
        assert!(ran > HANDSHAKES * Duration::from_micros(10), "{thread}: {ran:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plaintext_beyond_this_machine_needs_to_be_asked_for() {
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let log = Log::start();
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "0.0.0.0:0", &[]);
    config.node.peer_advertise = "127.0.0.1:7400".into();
    let Err(e) = builder(config.clone()).launch().await else { panic!("started") };
    assert!(e.to_string().contains("node.peer_listen") && e.to_string().contains("allow_plaintext"), "{e}");
    config.security.allow_plaintext = true;
    let node = builder(config).launch().await.unwrap_or_else(|e| panic!("{e}"));
    log.has(&["WARN", "PLAINTEXT", "node.peer_listen"]);
    const OPEN: &str = "whoever reaches this port is a node; tokens do not count here";
    log.has(&["WARN", "node.peer_listen", "0.0.0.0:", OPEN]);
    drop(node);
    // On this machine it is worth a word where tokens promise more.
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.security.tokens_file = dir.path().join("tokens").display().to_string();
    std::fs::write(&config.security.tokens_file, "view 0123456789abcdef\n").expect("written");
    let node = builder(config).launch().await.unwrap_or_else(|e| panic!("{e}"));
    let addr = node.addresses().peer.expect("listens").to_string();
    log.has(&["WARN", "node.peer_listen", &addr, OPEN]);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_share_a_folder_for_development_speak_tls_to_each_other() {
    let members: [String; 3] = free_ports();
    let dirs: Vec<_> = members.iter().map(|_| tempfile::tempdir().expect("a folder")).collect();
    let ca = tempfile::tempdir().expect("a folder");
    let launch = |n: usize| {
        let mut config = settings(dirs[n].path(), &members[n], &members);
        config.security.dev_ca_dir = ca.path().display().to_string();
        builder(config).launch()
    };
    let (a, b, c) = tokio::join!(launch(0), launch(1), launch(2));
    let nodes = [a, b, c].map(|node| node.unwrap_or_else(|e| panic!("{e}")));
    nodes[0].form_cluster().await.expect("made");
    futures::future::join_all(nodes.iter().map(Node::ready)).await;
    let mut sessions = BTreeSet::new();
    for key in 0..60 {
        let (_, session) = nodes[key as usize % 3].get::<BumperService>(key).bump().await.expect("answered");
        let (again, there) =
            nodes[(key as usize + 1) % 3].get::<BumperService>(key).bump().await.expect("answered");
        assert_eq!((again, there), (2, session), "the same grain, from another node");
        sessions.insert(session);
    }
    assert!(sessions.len() > 1, "some calls went between nodes: {sessions:?}");
    let said = ask(&World::here(), &members[0]).await.expect_err("plaintext");
    assert!(said.contains("speaks TLS"), "{said}");
}
