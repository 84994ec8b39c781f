//! A firewall forgets the connections for calls, while the control lane lives.

use std::{
    assert_matches,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use millet::{
    core::ErrorKind,
    world::{OsNet, Placed, World},
};
use millet_directory::{PeerId, Peers as _};
use millet_proto::addresses::AddressBook;
use millet_testkit::until_some;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
};

use super::{
    LIMIT, kind,
    node::{node, node_in},
};

/// Passes connections on to `to`. After a change of `forgets`, the call lanes that are open stay so, and carry nothing.
async fn firewall(listener: TcpListener, to: String, forgets: watch::Sender<()>) {
    let mut open = tokio::task::JoinSet::new();
    while let Ok((mut from, _)) = listener.accept().await {
        let (to, mut forgotten) = (to.clone(), forgets.subscribe());
        open.spawn(async move {
            let (mut onward, mut first) = (TcpStream::connect(to).await?, [0]);
            from.peek(&mut first).await?;
            tokio::select! {
                _ = tokio::io::copy_bidirectional(&mut from, &mut onward) => std::io::Result::Ok(()),
                _ = forgotten.changed(), if first == *b"M" => std::future::pending().await,
            }
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_call_lanes_are_counted_and_replaced() {
    // The address book holds the counters, and a bare network has none.
    let world =
        World { net: Arc::new(Placed::new(Arc::new(OsNet), AddressBook::default())), ..World::here() };
    let a = node_in(world, "test", 1, |config| config.patience = Duration::from_secs(2)).await;
    let b = node(2, |_| {}).await;
    let (listener, forgets) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), watch::Sender::new(()));
    let peer = PeerId { addr: listener.local_addr().unwrap().to_string(), ..b.peer.clone() };
    tokio::spawn(firewall(listener, b.peer.addr.clone(), forgets.clone()));
    let call = async |method| a.transport.call(&peer, &a.call_in(1, method, "", LIMIT)).await;
    let stalls = || a.transport.traffic(&peer.addr).stalls.load(Ordering::Relaxed);
    until_some("an answer", async || call(0).await.ok(), LIMIT).await;

    let before = stalls();
    forgets.send_replace(());
    // Method 1 waits, so it has no answer even if it still gets through.
    assert_matches!(kind(call(1).await), ErrorKind::Unknown { .. });
    assert!(stalls() > before);
    until_some("an answer on a new link", async || call(0).await.ok(), LIMIT).await;
}
