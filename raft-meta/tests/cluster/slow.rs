//! Members that are far apart, or do not answer any more.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use millet_raft_meta::Dial;
use millet_testkit::until_some;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    runtime::Handle,
    sync::mpsc,
};

use crate::cluster::rig::{self, Cluster, LIMIT, Settings};

/// Passes on what comes, so much later.
async fn pump(mut from: impl AsyncReadExt + Unpin, mut to: impl AsyncWriteExt + Unpin, delay: Duration) {
    let (late, mut due) = mpsc::channel::<(tokio::time::Instant, Vec<u8>)>(1024);
    let read = async move {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(n @ 1..) = from.read(&mut buffer).await {
            let _ = late.send((tokio::time::Instant::now() + delay, buffer[..n].to_vec())).await;
        }
    };
    let write = async move {
        while let Some((at, bytes)) = due.recv().await {
            tokio::time::sleep_until(at).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read, write);
}

/// Connections on which everything takes so much longer, each way.
pub fn dial(delay: Duration) -> Dial {
    let (runtime, roads) = (Handle::current(), Mutex::new(BTreeMap::<String, String>::new()));
    let near = rig::dial();
    Dial::new(move |addr| {
        let mut roads = roads.lock().unwrap();
        let road = roads.entry(addr.to_owned()).or_insert_with(|| road(&runtime, addr.to_owned(), delay));
        near.channel(road)
    })
}

/// An address from which everything goes on to another one.
fn road(runtime: &Handle, addr: String, delay: Duration) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let own = listener.local_addr().unwrap().to_string();
    runtime.spawn(async move {
        let listener = TcpListener::from_std(listener).unwrap();
        while let Ok((near, _)) = listener.accept().await {
            let Ok(far) = TcpStream::connect(&addr).await else { continue };
            near.set_nodelay(true).unwrap();
            far.set_nodelay(true).unwrap();
            let ((from, to), (back, forth)) = (near.into_split(), far.into_split());
            tokio::spawn(pump(from, forth, delay));
            tokio::spawn(pump(back, to, delay));
        }
    });
    own
}

/// openraft gives up on a heartbeat after the time between two of them. With members further apart than that, leaders are
/// elected again and again, and nothing says why.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_are_too_far_apart_for_their_heartbeats_say_so() {
    let delay = Duration::from_millis(60);
    let cluster = Cluster::of(3, Settings { delay, ..Settings::default() }).await;
    let said = until_some("it says what to do", async || cluster.member(0).is_far(), LIMIT).await;
    assert!(said.contains("heartbeats have 100 ms") && said.contains("cluster.heartbeat_ms"), "{said}");
    cluster.end().await;
}
