//! Answers probes on the admin port while a node opens its stores. A member that fetches a copy can take hours for that,
//! and a supervisor that restarted it would begin the copy again.

use std::{
    convert::Infallible,
    future::ready,
    io,
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use millet_ports::listen::{Port, serve_service};
use millet_world::{Listener, Stream, World};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// A usual start takes less. Its first requests wait in the listener's queue, and get their real answers.
const QUIET: Duration = Duration::from_secs(2);
/// For the answers that are on their way when the stores are open.
const GRACE: Duration = Duration::from_millis(100);

/// A listener that two servers use, one after the other.
#[derive(Clone)]
struct Shared(Arc<Mutex<Box<dyn Listener>>>);

/// Serves the port until `opening` has ended, and leaves its listener for the next server.
pub(super) async fn answering_probes<T>(
    world: &World,
    (port, listener): (Port, &mut Option<Box<dyn Listener>>),
    opening: impl Future<Output = T>,
) -> T {
    let mut opening = std::pin::pin!(opening);
    if let Ok(opened) = tokio::time::timeout(QUIET, &mut opening).await {
        return opened;
    }
    let Some(shared) = listener.take().map(|own| Shared(Arc::new(Mutex::new(own)))) else {
        return opening.await;
    };
    *listener = Some(Box::new(shared.clone()));
    let ((stop, stopped), (end, ended)) = (oneshot::channel::<()>(), oneshot::channel::<()>());
    let service =
        tower::service_fn(|request| ready(Ok::<_, Infallible>(millet_admin::http::while_opening(&request))));
    let serving = async move {
        serve_service(port, service, Box::new(shared), async { drop(stopped.await) }, GRACE).await;
        drop(end);
    };
    world.io.spawn("probes", Box::pin(serving));
    let opened = opening.await;
    drop(stop);
    // A listener wakes only the server that has polled it last.
    _ = ended.await;
    opened
}

impl Listener for Shared {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.lock().local_addr()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>> {
        self.0.lock().poll_accept(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use millet_world::config::ports::PortId;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
    };

    use super::*;

    async fn status_line(address: SocketAddr, path: &str) -> String {
        let (mut stream, mut heard) = (TcpStream::connect(address).await.unwrap(), String::new());
        stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: node\r\n\r\n").as_bytes()).await.unwrap();
        stream.read_to_string(&mut heard).await.unwrap();
        heard.lines().next().unwrap().to_owned()
    }

    #[tokio::test]
    async fn a_slow_start_is_alive_and_not_started_and_hands_its_listener_on() {
        let world = World::here();
        let (listener, address) =
            millet_ports::listen::bind(&*world.net, "test", "127.0.0.1:0").await.unwrap();
        let mut listener = Some(listener);
        let probes =
            async { [status_line(address, "/livez").await, status_line(address, "/startupz").await] };
        let heard = answering_probes(&world, (Port::of(PortId::Admin), &mut listener), probes).await;
        assert_eq!(heard, ["HTTP/1.1 200 OK", "HTTP/1.1 503 Service Unavailable"]);

        let (client, mut listener) = (TcpStream::connect(address).await.unwrap(), listener.unwrap());
        assert_eq!(poll_fn(|cx| listener.poll_accept(cx)).await.unwrap().1, client.local_addr().unwrap());
    }
}
