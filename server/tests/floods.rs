//! A flood of clients or callers costs a node neither its session nor its life. Code that holds its thread stands for the
//! work of a flood, so the tests need no fast machine, and leave the cores to others.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use millet::{
    edge::middleware::{Body, ClientCall, Middleware},
    prelude::*,
};
use millet_testkit::{until_async, until_ok};
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};

use crate::cluster::{CounterService, LIMIT, builder, settings};

struct Gate;

impl Grain for Gate {
    type Service = GateService;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

#[millet::grain(name = "test.Gate", key = text)]
impl Gate {
    #[client(open)]
    async fn knock(&self, _: &Ctx<Self>) {}

    async fn take(&self, _: &Ctx<Self>, parcel: Parcel) -> u8 {
        parcel.0
    }
}

static DECODER: RwLock<()> = RwLock::new(());
static DECODING: AtomicUsize = AtomicUsize::new(0);

/// An argument that holds the thread which decodes it, if it is 77.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "u8")]
pub struct Parcel(u8);

impl From<u8> for Parcel {
    fn from(weight: u8) -> Self {
        if weight == 77 {
            DECODING.fetch_add(1, Ordering::Relaxed);
            drop(DECODER.read());
        }
        Self(weight)
    }
}

#[tokio::test]
#[expect(clippy::await_holding_lock, reason = "the lock holds the node's threads")]
async fn callers_who_occupy_the_threads_of_the_api_stop_no_renewal_and_no_save() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.api_listen = "127.0.0.1:0".into();
    let node = builder(config).grain::<Gate>().start().await.unwrap();
    let (held, mut callers) = (DECODER.write(), Vec::new());
    let post = "POST /test.Gate/a/take HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                content-length: 13\r\n\r\n{\"parcel\":77}";
    for _ in 0..8 {
        let mut caller = TcpStream::connect(node.addresses().api.unwrap()).await.unwrap();
        caller.write_all(post.as_bytes()).await.unwrap();
        callers.push(caller);
    }
    until_async("a thread is occupied", async || DECODING.load(Ordering::Relaxed) > 0, LIMIT).await;

    let figures = || node.directory().session_figures();
    let before = figures().renewals;
    until_async("the session is renewed twice", async || figures().renewals >= before + 2, LIMIT).await;
    until_ok("a grain saves", async || node.get::<CounterService>(1).add(1).await, LIMIT).await;
    assert_eq!(figures().ended, 0);
    drop((held, callers));
    node.shutdown().await;
}

static KNOCKS: AtomicUsize = AtomicUsize::new(0);

struct Costly;

impl Middleware for Costly {
    fn call(&self, _: &ClientCall<'_>, _: &mut Body) -> Result<(), String> {
        std::thread::sleep(Duration::from_millis(4)); // tidy: sleep: the load
        KNOCKS.fetch_add(1, Ordering::Relaxed);
        Err("no".into())
    }
}

fn packet(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind, 0, 0, body.len() as u8], body].concat()
}

/// One poll of every connection takes longer than the watchdog waits, and none of them blocks for long.
#[tokio::test]
async fn r26_clients_who_fill_the_run_queue_let_the_probe_pass() {
    const CLIENTS: usize = 900;
    if millet_testkit::ran_in_own_process() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut config = settings(dir.path(), "127.0.0.1:0", &[]);
    config.node.roles.push("gateway".into());
    (config.node.client_listen, config.node.worker_threads) = ("127.0.0.1:0".into(), 1);
    let node = builder(config).grain::<Gate>().client_middleware(Costly).start().await.unwrap();
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        let mut client = TcpStream::connect(node.client_address().unwrap()).await.unwrap();
        client.write_all(&[packet(1, br#"{"sys":{}}"#), packet(2, b"")].concat()).await.unwrap();
        client.readable().await.unwrap();
        clients.push(client);
    }
    let knocks = packet(4, b"\x00\x01\x0ftest.Gate.knock{}").repeat(4);
    for client in &mut clients {
        client.write_all(&knocks).await.unwrap();
    }

    let (vitals, knocked) = (node.directory().vitals(), || KNOCKS.load(Ordering::Relaxed));
    let before = vitals.beats();
    until_async("four seconds of work are done", async || knocked() >= 1000, LIMIT).await;
    // A slower machine gives more.
    let probes = vitals.beats() - before;
    assert!(probes >= 6, "{probes} probes during {} calls", knocked());
    until_ok("a grain saves", async || node.get::<CounterService>(1).add(1).await, LIMIT).await;
    assert_eq!(node.directory().session_figures().ended, 0);
}
