//! What a node shows of itself over HTTP on its admin listener: health and metrics, scraped from whole nodes
//! as Prometheus and kubelets do.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::cluster::{BumperService, Cluster, CounterService, LIMIT, builder, free_ports, settings};
use millet::{
    Node,
    config::Config,
    core::{BootTime, Clock},
    world::{OsClock, RealDisk, World},
};
use millet_testkit::{
    process::{Process, piped},
    skip, until_async, until_some,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

fn admin(dir: &std::path::Path) -> Config {
    let mut config = settings(dir, "127.0.0.1:0", &[]);
    config.node.admin_listen = "127.0.0.1:0".into();
    config
}

/// Says this over plain TCP and hears everything until the node closes the connection.
pub async fn say(addr: SocketAddr, request: &str) -> String {
    let mut io = TcpStream::connect(addr).await.expect("connects");
    io.write_all(request.as_bytes()).await.expect("said");
    let mut heard = String::new();
    let reading = tokio::time::timeout(LIMIT, io.read_to_string(&mut heard));
    // A refusal may be a reset.
    let _ = reading.await.expect("the connection ends with its answer");
    heard
}

/// Status code and body of a page.
async fn page(addr: SocketAddr, path: &str) -> (u16, String) {
    let heard = say(addr, &format!("GET {path} HTTP/1.1\r\nhost: node\r\n\r\n")).await;
    let (head, body) = heard.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status line");
    (status, body.to_owned())
}

fn addr(node: &Node) -> SocketAddr {
    node.addresses().admin.expect("listens")
}

/// A scrape that was put together since this was called: what was handed out before is another text, if only
/// for the processor time that the process has used.
async fn fresh(addr: SocketAddr) -> String {
    let ask = async || {
        let (status, text) = page(addr, "/metrics").await;
        assert_eq!(status, 200);
        text
    };
    let first = ask().await;
    let another = async || Some(ask().await).filter(|text| *text != first);
    until_some("another scrape", another, LIMIT).await
}

/// The lines of a scrape: what is measured, with its labels, and the number.
pub async fn scrape(node: &Node) -> BTreeMap<String, f64> {
    let text = fresh(addr(node)).await;
    let line = |line: &str| {
        let (name, number) = line.rsplit_once(' ')?;
        Some((name.to_owned(), number.parse().expect("a number")))
    };
    text.lines().filter(|l| !l.starts_with('#')).filter_map(line).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_alive_at_once_and_ready_and_started_with_its_session() {
    let dir = tempfile::tempdir().expect("a folder");
    // Of three members, and alone: no quorum, no session.
    let members: [String; 3] = free_ports();
    let mut config = settings(dir.path(), &members[0], &members);
    config.node.admin_listen = "127.0.0.1:0".into();
    let waiting = builder(config).launch().await.expect("listens");
    assert_eq!(page(addr(&waiting), "/livez").await, (200, "alive\n".into()));
    for path in ["/readyz", "/startupz"] {
        // The reason is empty until the node's first check of its readiness.
        let says_why = async || {
            let (status, why) = page(addr(&waiting), path).await;
            assert_eq!(status, 503, "{path}: {why}");
            why.contains("belongs to no cluster yet")
        };
        until_async("the page says that there is no cluster", says_why, LIMIT).await;
    }
    let refused = waiting.get::<CounterService>(1).add(1).await.expect_err("no session");
    assert!(refused.to_string().contains("millet init"), "{refused}");
    let seen = scrape(&waiting).await;
    assert_eq!(seen["millet_node_ready"], 0.0);
    assert_eq!(seen["millet_session_validity_seconds"], 0.0);

    let dir = tempfile::tempdir().expect("a folder");
    let node = builder(admin(dir.path())).start().await.expect("starts");
    for path in ["/livez", "/readyz", "/startupz"] {
        until_async(path, async || page(addr(&node), path).await.0 == 200, LIMIT).await;
    }
    assert_eq!(scrape(&node).await["millet_node_ready"], 1.0);
    let left = node.shutdown().await;
    assert!(left.closed, "{left:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_numbers_follow_what_grains_do() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = builder(admin(dir.path())).start().await.expect("starts");
    let calls =
        |ty: &str, method: &str| format!("millet_grain_calls_total{{type=\"{ty}\",method=\"{method}\"}}");
    // Readiness is looked at four times a second.
    until_async("it says that it is ready", async || scrape(&node).await["millet_node_ready"] == 1.0, LIMIT)
        .await;
    let before = scrape(&node).await;
    assert_eq!(before[&calls("test.Counter", "add")], 0.0);
    for n in 0..40 {
        node.get::<CounterService>(n % 4).add(1).await.expect("answered");
    }
    node.get::<CounterService>(1).total().await.expect("answered");
    let after = scrape(&node).await;
    let at = |name: &str| after[name];
    assert_eq!(at(&calls("test.Counter", "add")), 40.0);
    assert_eq!(at(&calls("test.Counter", "total")), 1.0);
    assert_eq!(at(&calls("test.Bumper", "bump")), 0.0);
    assert_eq!(at("millet_activations{type=\"test.Counter\"}"), 4.0);
    assert_eq!(at("millet_activations_started_total{type=\"test.Counter\"}"), 4.0);
    assert!(at("millet_state_saves_total") >= 40.0);
    // The first turn of a method on each thread is timed, and one in sixteen after it.
    let timed = at("millet_grain_latency_seconds_count{type=\"test.Counter\",method=\"add\"}");
    assert!((1.0..=40.0).contains(&timed), "{timed} of 40 turns were timed");
    let waited = at("millet_grain_mailbox_wait_seconds_sum{type=\"test.Counter\"}");
    let ran = at("millet_grain_run_seconds_sum{type=\"test.Counter\"}");
    let both = at("millet_grain_latency_seconds_sum{type=\"test.Counter\",method=\"add\"}")
        + at("millet_grain_latency_seconds_sum{type=\"test.Counter\",method=\"total\"}");
    assert!((waited + ran - both).abs() < 1e-6, "{waited} + {ran} is not {both}");
    assert!(ran > 0.0, "a save takes time");
    // What stands behind it: session, Raft, log, process.
    assert!(at("millet_session_renewals_total") >= 1.0);
    assert!((0.1..=node.config().ttl().as_secs_f64()).contains(&at("millet_session_validity_seconds")));
    for group in ["meta", "state"] {
        let of = |name: &str| at(&format!("{name}{{group=\"{group}\"}}"));
        assert_eq!((of("millet_raft_is_leader"), of("millet_raft_has_leader")), (1.0, 1.0));
        assert!(of("millet_raft_applied_index") > 0.0 && of("millet_raft_term") > 0.0);
    }
    assert!(at("millet_raft_log_sync_seconds_count") > 40.0, "every save is a batch of the log");
    assert!(at("millet_lease_rows") >= 4.0);
    assert!(at("process_resident_memory_bytes") > 1e6);
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_between_nodes_are_counted_on_both_sides() {
    let mut cluster = Cluster::start().await;
    cluster.join().await;
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = admin(dir.path());
    config.node.members = cluster.members.to_vec();
    config.node.roles = vec!["worker".into()];
    let watched = builder(config).start().await.expect("joins");
    // Activated on one of the others, then called from here.
    for key in 0..5 {
        cluster.nodes[0].get::<BumperService>(key).bump().await.expect("answered");
        watched.get::<BumperService>(key).bump().await.expect("answered");
    }
    // Activated here, then called from there.
    for key in 10..15 {
        watched.get::<BumperService>(key).bump().await.expect("answered");
        cluster.nodes[0].get::<BumperService>(key).bump().await.expect("answered");
    }
    let seen = scrape(&watched).await;
    assert!(seen["millet_transport_calls_sent_total"] >= 5.0, "{seen:?}");
    assert!(seen["millet_transport_calls_received_total"] >= 5.0, "{seen:?}");
    assert!(seen["millet_transport_links_opened_total"] >= 1.0, "{seen:?}");
    for way in ["sent", "received"] {
        for lane in ["calls", "control"] {
            let of = |what: &str| seen[&format!("millet_transport_{way}_{what}_total{{lane=\"{lane}\"}}")];
            assert!(of("frames") >= 1.0 && of("bytes") > of("frames"), "{way} {lane}: {seen:?}");
        }
    }
    assert_eq!(seen["millet_grain_calls_total{type=\"test.Bumper\",method=\"bump\"}"], 10.0);
    assert!(!seen.contains_key("millet_raft_term{group=\"meta\"}"), "it is no member");
    cluster.end().await;
}

/// Who connects to the wrong port, or says what nobody understands, is counted by the reason; who stays, as long as
/// it does.
#[tokio::test(flavor = "multi_thread")]
async fn connections_are_counted_by_port_and_refusals_by_reason() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = admin(dir.path());
    config.node.api_listen = "127.0.0.1:0".into();
    let node = builder(config).start().await.expect("starts");
    let api = node.addresses().api.expect("listens");
    let open = async |port: &str| scrape(&node).await[&format!("millet_connections_open{{port=\"{port}\"}}")];
    let refused = async |port: &str, reason: &str| {
        let name = format!("millet_connections_refused_total{{port=\"{port}\",reason=\"{reason}\"}}");
        scrape(&node).await[&name]
    };
    let stays = TcpStream::connect(api).await.expect("connects");
    until_async("it is counted", async || open("api").await == 1.0, LIMIT).await;
    drop(stays);
    until_async("it has gone", async || open("api").await == 0.0, LIMIT).await;
    assert!(open("admin").await >= 1.0, "whoever asks");

    say(api, "CONNECT / HTTP/1.1\r\n\r\n").await;
    say(addr(&node), "HELO there\r\n\r\n").await;
    until_async("it spoke HTTP/1", async || refused("api", "spoke_http1").await == 1.0, LIMIT).await;
    until_async("it spoke nothing", async || refused("admin", "garbage").await == 1.0, LIMIT).await;
    assert_eq!(refused("admin", "full").await, 0.0);
    node.shutdown().await;
}

/// The machine's clock; the monotonic one may be set ahead.
struct Ahead {
    clock: OsClock,
    seconds: AtomicU64,
}

impl Clock for Ahead {
    fn boottime(&self) -> BootTime {
        self.clock.boottime()
    }
    fn monotonic(&self) -> Duration {
        self.clock.monotonic() + Duration::from_secs(self.seconds.load(Ordering::SeqCst))
    }
    fn wall_ms(&self) -> u64 {
        self.clock.wall_ms()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_whose_grains_threads_are_blocked_is_not_alive() {
    let dir = tempfile::tempdir().expect("a folder");
    let grains = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let grains = grains.expect("a runtime");
    let clock = Arc::new(Ahead { clock: OsClock, seconds: AtomicU64::new(0) });
    let mut world =
        World::real(grains.handle().clone(), tokio::runtime::Handle::current(), Arc::new(RealDisk));
    world.clock = clock.clone();
    let node = builder(admin(dir.path())).launch_in(world).await.expect("starts");
    let addr = addr(&node);
    until_async("ready", async || page(addr, "/readyz").await.0 == 200, LIMIT).await;
    assert_eq!(page(addr, "/livez").await.0, 200);

    let (free, freed) = std::sync::mpsc::channel::<()>();
    let (begins, begun) = tokio::sync::oneshot::channel();
    grains.spawn(async move {
        begins.send(()).expect("heard");
        // As a turn does that computes for ever: an error says that it may go on.
        freed.recv().expect_err("nothing is sent");
    });
    begun.await.expect("the only thread is taken");
    clock.seconds.store(20, Ordering::SeqCst);
    let (status, why) = page(addr, "/livez").await;
    assert!(status == 503 && why.contains("a turn blocks them"), "{status} {why}");
    drop(free);
    until_async("alive again", async || page(addr, "/livez").await.0 == 200, LIMIT).await;
    node.shutdown().await;
    grains.shutdown_background();
}

/// gRPC by its content type, a body, and a second request behind it: the answer is a page, and the last.
#[tokio::test(flavor = "multi_thread")]
async fn http1_reaches_no_service_and_has_one_answer_a_connection() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = builder(admin(dir.path())).start().await.expect("starts");
    let service = "/grpc.health.v1.Health/Check";
    let grpc = "host: node\r\ncontent-type: application/grpc\r\nte: trailers\r\n";
    let message = "content-length: 5\r\n\r\n\0\0\0\0\0";
    for first in [format!("GET {service}"), "GET /livez".into(), "HEAD /metrics".into()] {
        let both = format!("{first} HTTP/1.1\r\n{grpc}\r\nPOST {service} HTTP/1.1\r\n{grpc}{message}");
        let heard = say(addr(&node), &both).await;
        assert_eq!(heard.matches("HTTP/1.1").count(), 1, "{first}: {heard:?}");
        assert!(heard.contains("connection: close") && !heard.contains("grpc"), "{first}: {heard:?}");
    }
    node.shutdown().await;
}

/// Clients that never open their windows hold no text of their own, and a limited number of streams; of a full
/// port's connections a silent one gives way.
#[tokio::test(flavor = "multi_thread")]
async fn who_takes_no_answer_holds_little_and_who_asks_nothing_gives_way() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = builder(admin(dir.path())).start().await.expect("starts");
    let admin = addr(&node);
    let mut open = Vec::new();
    for _ in 0..256 {
        open.push(TcpStream::connect(admin).await.expect("connects"));
    }
    // Silent ones are kept for five seconds otherwise.
    assert!(say(admin, "GET /livez HTTP/1.1\r\nhost: node\r\n\r\n").await.contains("alive"));
    drop(open);

    let io = TcpStream::connect(admin).await.expect("connects");
    let (client, connection) =
        h2::client::Builder::new().initial_window_size(0).handshake::<_, &[u8]>(io).await.expect("speaks");
    let driving = tokio::spawn(connection);
    let mut client = client.ready().await.expect("open");
    let metrics = || http::Request::get("http://node/metrics").body(()).expect("a request");
    let (first, _) = client.send_request(metrics(), true).expect("room");
    let held = first.await.expect("its head needs no window");
    assert_eq!(client.current_max_send_streams(), 32);
    drop((held, client));
    driving.abort();
    node.shutdown().await;
}

/// HTTP goes no further than the pages: other verbs, other paths, other ports.
#[tokio::test(flavor = "multi_thread")]
async fn only_gets_of_pages_are_answered_and_only_on_the_admin_port() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut config = admin(dir.path());
    config.node.api_listen = "127.0.0.1:0".into();
    let node = builder(config).start().await.expect("starts");
    let admin = addr(&node);
    let (status, text) = page(admin, "/nothing").await;
    assert!(status == 404 && text.contains("/metrics"), "{status} {text}");
    let head = say(admin, "HEAD /livez HTTP/1.1\r\nhost: node\r\n\r\n").await;
    assert!(head.starts_with("HTTP/1.1 200") && head.ends_with("\r\n\r\n"), "{head:?}");
    assert_eq!(say(admin, "POST /metrics HTTP/1.1\r\nhost: node\r\n\r\n").await, "");
    let get = "GET /livez HTTP/1.1\r\nhost: node\r\n\r\n";
    let heard = say(node.addresses().peer.expect("listens"), get).await;
    assert!(!heard.contains("HTTP/1.1"), "{heard:?}");
    let heard = say(node.addresses().api.expect("listens"), get).await;
    assert!(heard.starts_with("HTTP/1.1 405") && heard.contains("allow: POST"), "{heard:?}");
    // And gRPC is what it was: on HTTP/2, with its content type.
    let channel = millet::world::Dial::new(World::here().net);
    let channel = channel.connect(&admin.to_string()).await.expect("connects");
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel);
    let ask = async || {
        let request = tonic_health::pb::HealthCheckRequest { service: String::new() };
        health.check(request).await.ok().filter(|a| a.get_ref().status == 1)
    };
    until_some("health over gRPC", ask, LIMIT).await;
    node.shutdown().await;
}

/// Prometheus's own checker has nothing to say about names, units and help.
#[tokio::test(flavor = "multi_thread")]
async fn promtool_finds_nothing_to_say_about_the_metrics() {
    if Command::new("promtool").arg("--version").output().is_err() {
        return skip("promtool_finds_nothing_to_say_about_the_metrics", "promtool");
    }
    let dir = tempfile::tempdir().expect("a folder");
    let node = builder(admin(dir.path())).start().await.expect("starts");
    node.get::<CounterService>(1).add(1).await.expect("answered");
    let (_, text) = page(addr(&node), "/metrics").await;
    let mut command = Command::new("promtool");
    piped(&mut command).args(["check", "metrics"]).stdin(Stdio::piped());
    let mut promtool = Process::start(&mut command).expect("promtool starts");
    promtool.write(&text).expect("read");
    promtool.finish().expect("promtool agrees");
    assert_eq!(promtool.output().concat().trim(), "", "promtool has no remarks");
    node.shutdown().await;
}
