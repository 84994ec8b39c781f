//! The addresses that pages and tools use. `page` answers at the base port. The others forward each connection to the
//! next node in turn.
//!
//! While the nodes are replaced, new connections wait here. A client that was refused would back off for a random
//! time, which soon exceeds the restart itself.

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    layout::{Layout, Port},
    page, say,
};

/// A connection that has waited this long for nodes is closed.
const HOLD: Duration = Duration::from_secs(30);
/// For each port. Further ones are closed; a load test should use the nodes' own ports.
const MAX_CONNECTIONS: usize = 1024;
/// After a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(500);

/// Dropping it closes its ports and connections.
pub struct Proxy {
    is_open: watch::Sender<bool>,
    page_folder: watch::Sender<Option<PathBuf>>,
    _listeners: JoinSet<()>,
}

impl Proxy {
    /// It holds connections until [`Proxy::open`]. `manifest` is for the test player.
    pub async fn bind(layout: Layout, manifest: PathBuf) -> Result<Self, String> {
        let (is_open, mut listeners) = (watch::Sender::new(false), JoinSet::new());
        let is_reported = Arc::new(AtomicBool::new(false));
        for port in [Port::Api, Port::Admin, Port::Client] {
            let mut nodes: Vec<_> = layout.numbers().map(|number| layout.node(number, port)).collect();
            let (listener, is_open) = (listen(layout.proxy(port)).await?, is_open.subscribe());
            let is_reported = is_reported.clone();
            listeners.spawn(accept(listener, move |client| {
                let in_order = nodes.clone();
                nodes.rotate_left(1);
                forward(client, in_order, is_open.clone(), is_reported.clone())
            }));
        }
        let listener = listen(layout.page()).await?;
        let (page_folder, folder) = watch::channel(None);
        listeners.spawn(accept(listener, move |client| {
            page::serve(client, layout, folder.clone(), manifest.clone())
        }));
        Ok(Self { is_open, page_folder, _listeners: listeners })
    }

    pub fn serve_page(&self, folder: Option<PathBuf>) {
        self.page_folder.send_replace(folder);
    }

    pub fn open(&self) {
        self.is_open.send_replace(true);
    }

    pub fn hold(&self) {
        self.is_open.send_replace(false);
    }
}

async fn listen(address: SocketAddr) -> Result<TcpListener, String> {
    TcpListener::bind(address).await.map_err(|e| format!("cannot listen on {address}: {e}"))
}

async fn accept<F>(listener: TcpListener, mut serve: impl FnMut(TcpStream) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((client, _)) if connections.len() < MAX_CONNECTIONS => {
                connections.spawn(serve(client));
            }
            Ok(_) => say(format!("over {MAX_CONNECTIONS} connections; for load, use a node's own ports")),
            Err(e) => {
                say(format!("cannot accept a connection: {e}"));
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// An outage is reported once, however often clients retry.
async fn forward(
    mut client: TcpStream,
    nodes: Vec<SocketAddr>,
    mut is_open: watch::Receiver<bool>,
    is_reported: Arc<AtomicBool>,
) {
    let has_opened = matches!(timeout(HOLD, is_open.wait_for(|is_open| *is_open)).await, Ok(Ok(_)));
    // `connect` takes the first address that accepts.
    if has_opened && let Ok(mut node) = TcpStream::connect(&nodes[..]).await {
        is_reported.store(false, Relaxed);
        let _only_slower = client.set_nodelay(true).and(node.set_nodelay(true));
        let _both_ends_see_it = tokio::io::copy_bidirectional(&mut client, &mut node).await;
    } else if !is_reported.swap(true, Relaxed) {
        say("connections are closed, because no node runs");
    }
}
