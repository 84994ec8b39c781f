//! Nodes behind a name service whose answers are old.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use millet::{
    Node,
    config::Config,
    world::{Listener, Net, OsNet, Stream, World},
};
use millet_core::BoxFuture;
use millet_testkit::until_async;
use parking_lot::Mutex;

use crate::cluster::{BoardService, BumperService, LIMIT, builder, free_ports, settings};

/// What one machine takes names for.
#[derive(Clone, Default)]
struct Names(Arc<Mutex<BTreeMap<String, SocketAddr>>>);

impl Net for Names {
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        OsNet.bind(addr)
    }
    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let places = self.resolve(addr).await?.unwrap_or_default();
            self.connect_to(addr, places[0]).await
        })
    }
    fn connect_to<'a>(
        &'a self,
        addr: &'a str,
        place: SocketAddr,
    ) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        OsNet.connect_to(addr, place)
    }
    fn resolve<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Option<Vec<SocketAddr>>>> {
        let place = self.0.lock().get(addr).copied();
        Box::pin(
            async move { place.map(|place| Some(vec![place])).ok_or_else(|| io::ErrorKind::NotFound.into()) },
        )
    }
}

const ADDRS: [&str; 3] = ["n1:7400", "n2:7400", "n3:7400"];

/// A node that is known as `ADDRS[n]`, wherever it listens, with a certificate for that name.
async fn launch(dir: &Path, n: usize, listen: &str, names: &Names) -> Node {
    let mut config: Config = settings(&dir.join(n.to_string()), listen, &ADDRS.map(String::from));
    config.node.peer_advertise = ADDRS[n].into();
    config.security.dev_ca_dir = dir.join("ca").display().to_string();
    let world = World { net: Arc::new(names.clone()), ..World::here() };
    builder(config).launch_in(world).await.expect("starts")
}

/// Two of three nodes are replaced in turn, as a StatefulSet replaces its pods: at new addresses, of which the name service
/// tells the others nothing. Nobody's call fails.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn g3_a_rolling_upgrade_needs_no_name_service() {
    let dir = tempfile::tempdir().expect("a folder");
    let first: [String; 3] = free_ports();
    let names: [Names; 3] = std::array::from_fn(|_| Names::default());
    for names in &names {
        let known = ADDRS.iter().zip(&first);
        names.0.lock().extend(known.map(|(name, at)| ((*name).to_owned(), at.parse().expect("an address"))));
    }
    let mut nodes = Vec::new();
    for n in 0..3 {
        nodes.push(launch(dir.path(), n, &first[n], &names[n]).await);
    }
    nodes[0].form_cluster().await.expect("made");
    crate::cluster::all_ready(&nodes).await;
    let (stop, calls) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let caller = Arc::new(nodes.remove(0));
    let load = {
        let (stop, calls, caller) = (stop.clone(), calls.clone(), caller.clone());
        tokio::spawn(async move {
            let mut failed = Vec::new();
            while !stop.load(Ordering::Relaxed) {
                let n = calls.fetch_add(1, Ordering::Relaxed);
                let key = millet::Key::text(&format!("b{}", n % 32)).expect("a key");
                let (grain, board) = (caller.get::<BumperService>(n % 64), caller.get::<BoardService>(key));
                let (bumped, posted) = tokio::join!(grain.bump(), board.post());
                failed.extend(bumped.err().map(|e| e.to_string()));
                failed.extend(posted.err().map(|e| e.to_string()));
            }
            failed
        })
    };
    let goes_on = async || {
        let before = calls.load(Ordering::Relaxed);
        until_async("calls go on", async || calls.load(Ordering::Relaxed) > before + 200, LIMIT).await;
    };
    goes_on().await;
    for n in [2, 1] {
        let old = nodes.remove(n - 1);
        old.shutdown().await;
        let [listen]: [String; 1] = free_ports();
        // It knows itself, and of the others what it has always known.
        let node = launch(dir.path(), n, &listen, &names[n]).await;
        tokio::time::timeout(LIMIT, node.ready()).await.expect("it is ready though nobody knows its name");
        nodes.insert(n - 1, node);
        goes_on().await;
    }
    stop.store(true, Ordering::Relaxed);
    let failed = load.await.expect("it ended");
    assert!(failed.is_empty(), "{} of {} failed: {failed:?}", failed.len(), calls.load(Ordering::Relaxed));
}
